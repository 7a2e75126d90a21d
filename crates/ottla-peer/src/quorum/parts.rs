//! A request to the active controller that is too long for one message, in parts. **This shapes bytes between nodes.**
//!
//! ```text
//! part:  length of the request u64, its CRC-32C u32, position of the bytes u64, bytes
//! ```
//!
//! The last part is answered like the request. The others get `Received`, or `NotActive` if the request has to begin anew.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use parking_lot::Mutex;

/// The most bytes of a request in one message.
pub(crate) const PART_BYTES: usize = 4 << 20;

/// The messages that carry `request`.
pub(crate) fn cut(request: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let crc = crc32c::crc32c(request);
    request.chunks(PART_BYTES).enumerate().map(move |(index, bytes)| {
        let mut part = Vec::new();
        part.put_u64(request.len() as u64);
        part.put_u32(crc);
        part.put_u64((index * PART_BYTES) as u64);
        part.put_slice(bytes);
        part
    })
}

/// The beginning of the one request that a connection is receiving. Only a node of the cluster can send parts.
#[derive(Debug, Default)]
pub(crate) struct Incoming(Mutex<BytesMut>);

/// The outcome of a received part.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// More parts follow.
    Received,
    /// The request.
    Complete(Bytes),
    /// The part does not continue the earlier ones, as after a new connection.
    Broken,
}

impl Incoming {
    pub(crate) fn take(&self, mut part: Bytes) -> Progress {
        let (Ok(length), Ok(crc), Ok(position)) = (part.try_get_u64(), part.try_get_u32(), part.try_get_u64()) else {
            return Progress::Broken;
        };
        let mut received = self.0.lock();
        if position == 0 {
            received.clear();
        }
        if position != received.len() as u64 {
            return Progress::Broken;
        }

        received.extend_from_slice(&part);
        if (received.len() as u64) < length {
            return Progress::Received;
        }
        let request = std::mem::take(&mut *received).freeze();
        if crc32c::crc32c(&request) == crc { Progress::Complete(request) } else { Progress::Broken }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_all_parts_of_one_request_in_their_order_complete_it() {
        let [one, other] = [1, 2].map(|fill| vec![fill; 2 * PART_BYTES + 5]);
        let parts = Vec::from_iter(cut(&one).chain(cut(&other)).map(Bytes::from));
        let last = |order: &[usize]| {
            let incoming = Incoming::default();
            Vec::from_iter(order.iter().map(|index| incoming.take(parts[*index].clone()))).pop().unwrap()
        };
        assert_eq!(last(&[0, 1]), Progress::Received);
        assert!(last(&[3, 4, 0, 1, 2]) == Progress::Complete(one.into()));
        for order in [&[1][..], &[0, 2], &[0, 4, 2]] {
            assert!(last(order) == Progress::Broken, "{order:?}");
        }
    }
}
