//! The size of a group's stored state. A page of pending entries counts as it was last stored, plus the most that it can have grown since.

use super::Group;
use crate::Error;
use crate::limits::state_full;

/// What a key and its value take beyond names and pending entries.
const KEY_BYTES: usize = 64;

/// The most that a pending entry adds to its page, beyond the name of its owner.
pub(super) const PENDING_BYTES_MAX: usize = 52;

/// The parts of [`Group::stored_bytes`] that are summed up as they change.
#[derive(Debug, Default)]
pub(super) struct Size {
    pub(super) group_name: usize,
    pub(super) consumer_names: usize,
    pub(super) pages: usize,
    pub(super) page_growth: usize,
}

impl Group {
    pub(crate) fn stored_bytes(&self) -> usize {
        let keys = 1 + self.consumers.len() + self.pages.len();
        keys * self.key_bytes() + self.size.consumer_names + self.size.pages + self.size.page_growth
    }

    /// Notes the size of the value that is stored for `page`.
    pub(crate) fn set_page_bytes(&mut self, page: i64, bytes: usize) {
        if let Some(page) = self.pages.get_mut(&page) {
            self.size.pages = self.size.pages - page.stored_bytes + bytes;
            page.stored_bytes = bytes;
        }
    }

    /// The number of entries that can surely become pending for `owner` before the stream's groups exceed `bytes_max`. The other groups
    /// take `others_bytes`. Fails if there is room for none.
    pub(super) fn room_for_pending(&self, owner: &[u8], others_bytes: usize, bytes_max: usize) -> Result<usize, Error> {
        let room = bytes_max.saturating_sub(others_bytes + self.stored_bytes());
        let count = room / (self.key_bytes() + owner.len() + PENDING_BYTES_MAX);
        if count == 0 { Err(state_full()) } else { Ok(count) }
    }

    /// Every key has the group's name.
    pub(super) fn key_bytes(&self) -> usize {
        KEY_BYTES + self.size.group_name
    }
}
