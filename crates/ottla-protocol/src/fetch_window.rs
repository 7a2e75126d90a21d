//! [`FetchWindow`]: the field of Fetch that limits the record data of the response strictly. Without it a response has at least one whole
//! batch, however large that is (KIP-74).

use bytes::{Buf, Bytes};

use crate::messages::FetchRequest;
use crate::tags;

/// The part of each partition's record data that a response is to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchWindow {
    /// The number of bytes to leave out at the start.
    pub skip: usize,
    /// The most bytes to return.
    pub len: usize,
}

impl FetchWindow {
    /// Adds the field to `request`, which needs version 12 or later.
    pub fn add_to(self, request: FetchRequest) -> FetchRequest {
        let encode = |bytes: usize| u32::try_from(bytes).unwrap_or(u32::MAX).to_be_bytes();
        request.with_unknown_tagged_field(tags::FETCH_WINDOW, [encode(self.skip), encode(self.len)].concat().into())
    }

    /// The window that `request` asks for.
    pub fn of(request: &FetchRequest) -> Option<FetchWindow> {
        let mut field = &request.unknown_tagged_fields.get(&tags::FETCH_WINDOW)?[..];
        Some(FetchWindow { skip: field.try_get_u32().ok()? as usize, len: field.try_get_u32().ok()? as usize })
    }

    /// The part of `records` in the window. This reads none of it.
    pub fn slice(self, records: &Bytes) -> Bytes {
        let start = self.skip.min(records.len());
        records.slice(start..start.saturating_add(self.len).min(records.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_survives_the_request_and_never_exceeds_the_records() {
        let slice = |skip, len| {
            let request = FetchWindow { skip, len }.add_to(FetchRequest::default());
            FetchWindow::of(&request).unwrap().slice(&Bytes::from_static(b"abcdef"))
        };
        assert_eq!([slice(0, 0), slice(1, 2), slice(4, usize::MAX), slice(9, 1)], ["", "bc", "ef", ""]);
    }
}
