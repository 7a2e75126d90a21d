//! The field by which a broker says, in the response to DescribeLogDirs, that a directory takes no records because its disk is full.

use bytes::Bytes;

use crate::messages::describe_log_dirs_response::DescribeLogDirsResult;

/// The tag of the field, which has no content. Kafka has no such field, and its clients skip it.
const TAG: i32 = 10_000;

/// Adds the field to `directory`. Version 1 has no tagged fields, and leaves it out.
pub fn mark_full_disk(directory: DescribeLogDirsResult) -> DescribeLogDirsResult {
    directory.with_unknown_tagged_field(TAG, Bytes::new())
}

/// True if `directory` has the field.
pub fn has_full_disk(directory: &DescribeLogDirsResult) -> bool {
    directory.unknown_tagged_fields.contains_key(&TAG)
}
