//! The empty field that marks a log directory whose disk is full, in the response to DescribeLogDirs.

use bytes::Bytes;

use crate::messages::describe_log_dirs_response::DescribeLogDirsResult;
use crate::tags;

/// Adds the field to `directory`. Version 1 has no tagged fields, and leaves it out.
pub fn mark_full_disk(directory: DescribeLogDirsResult) -> DescribeLogDirsResult {
    directory.with_unknown_tagged_field(tags::FULL_DISK, Bytes::new())
}

/// True if `directory` has the field.
pub fn has_full_disk(directory: &DescribeLogDirsResult) -> bool {
    directory.unknown_tagged_fields.contains_key(&tags::FULL_DISK)
}
