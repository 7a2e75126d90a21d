//! [`Size`]: the memory that the parts of a streams group take, with what is derived from them.

use std::sync::Arc;

use super::ChangelogOffsets;
use crate::record::{CurrentTasks, StreamsMember, Topology};
use crate::tasks::Tasks;

/// The memory of an entry in a map by member id, besides the id and the value's own parts.
const ENTRY_BYTES: usize = 256;

/// The memory of a text, besides its characters.
const TEXT_BYTES: usize = 48;

/// The memory of a task in a member's target, in its current assignment, and in the indexes.
const TASK_BYTES: usize = 512;

/// The memory of a topology and its layout for each byte of its record. Short names take the most.
const TOPOLOGY_BYTES_PER_BYTE: usize = 32;

/// A part of a group that counts against [`MemberMemory`](crate::MemberMemory).
pub(super) trait Size {
    /// An estimate that is not too low.
    fn bytes(&self) -> usize;
}

/// The memory of `value` in a map by member id.
pub(super) fn entry_bytes(member_id: &str, value: &impl Size) -> usize {
    ENTRY_BYTES + member_id.len() + value.bytes()
}

impl<T: Size> Size for Option<T> {
    fn bytes(&self) -> usize {
        self.as_ref().map_or(0, Size::bytes)
    }
}

impl Size for Arc<Topology> {
    fn bytes(&self) -> usize {
        self.encoded_len() * TOPOLOGY_BYTES_PER_BYTE
    }
}

impl Size for Arc<StreamsMember> {
    fn bytes(&self) -> usize {
        let optional = self.instance_id.iter().chain(&self.rack_id).chain(self.endpoint.as_ref().map(|it| &it.host));
        let tags = self.client_tags.iter().flat_map(|(name, value)| [name, value]);
        let texts = optional.chain(tags).chain([&self.client_id, &self.client_host, &self.process_id]);
        texts.map(|text| TEXT_BYTES + text.len()).sum()
    }
}

impl Size for Tasks {
    fn bytes(&self) -> usize {
        self.len() * TASK_BYTES
    }
}

/// Its tasks are charged with the target, where a lack of memory can still hold the assignment back.
impl Size for CurrentTasks {
    fn bytes(&self) -> usize {
        0
    }
}

impl Size for ChangelogOffsets {
    fn bytes(&self) -> usize {
        self.offsets.keys().chain(self.end_offsets.keys()).map(|task| 2 * TEXT_BYTES + task.subtopology.len()).sum()
    }
}
