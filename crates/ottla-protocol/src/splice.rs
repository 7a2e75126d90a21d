//! [`Splicer`]: an encoding buffer that takes record data by reference.
//!
//! The codec would copy the record data of a Fetch response (and of a Produce request) into its output, which takes some 15 µs per MiB.
//! The splicer is given the expected slices beforehand. When the codec writes exactly the next of them, recognised by address and length,
//! the splicer notes the position and keeps the slice instead of copying it.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::buf::UninitSlice;
use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::protocol::buf::ByteBufMut;

use crate::Encoded;

/// Record data below this many bytes is copied: that is cheaper than one more slice in a vectored write.
pub(crate) const SPLICE_MIN: usize = 1024;

/// The initial size of the buffer, in bytes: enough for most messages without record data.
const HEAD_CAPACITY: usize = 256;

/// The additional bytes for the fields of each partition with record data.
const PARTITION_CAPACITY: usize = 48;

pub(crate) struct Splicer {
    /// The encoded message without the record data.
    head: BytesMut,
    /// The record data written so far, each slice with the position in `head` before which it belongs.
    spliced: Vec<(usize, Bytes)>,
    /// The record data that the codec has still to write, in encoding order.
    expected: VecDeque<Bytes>,
}

impl Splicer {
    /// A buffer for a message whose record data, in encoding order, is `records`.
    pub(crate) fn new<'a>(records: impl Iterator<Item = &'a Bytes>) -> Splicer {
        let mut expected = VecDeque::new();
        let mut capacity = HEAD_CAPACITY;
        for slice in records {
            capacity += PARTITION_CAPACITY;
            if slice.len() >= SPLICE_MIN {
                expected.push_back(slice.clone());
            } else {
                capacity += slice.len();
            }
        }
        Splicer { head: BytesMut::with_capacity(capacity), spliced: Vec::with_capacity(expected.len()), expected }
    }

    /// The encoded message. Panics if an expected slice was not written.
    pub(crate) fn finish(mut self) -> Encoded {
        assert!(self.expected.is_empty(), "the codec put every record slice, and in the order of the message");
        let mut chunks = Vec::with_capacity(2 * self.spliced.len());
        let mut split_at = 0;
        for (position, records) in self.spliced {
            assert!(position > split_at, "a length at least comes before each record slice");
            chunks.push(self.head.split_to(position - split_at).freeze());
            split_at = position;
            chunks.push(records);
        }
        if chunks.is_empty() {
            return Encoded::from(self.head.freeze());
        }
        if !self.head.is_empty() {
            chunks.push(self.head.freeze());
        }
        let first = chunks.remove(0);
        Encoded::new(first, chunks)
    }
}

#[expect(unsafe_code, reason = "the trait is unsafe to implement; every method is one of BytesMut's own")]
// SAFETY: `remaining_mut`, `advance_mut` and `chunk_mut` are those of `head`, which fulfils the contract.
unsafe impl BufMut for Splicer {
    fn remaining_mut(&self) -> usize {
        self.head.remaining_mut()
    }

    unsafe fn advance_mut(&mut self, count: usize) {
        // SAFETY: the caller's promise, that `count` bytes of `chunk_mut` are initialised, is passed on.
        unsafe { self.head.advance_mut(count) }
    }

    fn chunk_mut(&mut self) -> &mut UninitSlice {
        self.head.chunk_mut()
    }

    #[inline]
    fn put_slice(&mut self, slice: &[u8]) {
        // The length of an integer is a constant, so that writing one compiles to a store.
        if slice.len() < SPLICE_MIN {
            return self.head.extend_from_slice(slice);
        }
        match self.expected.pop_front_if(|next| next.as_ptr() == slice.as_ptr() && next.len() == slice.len()) {
            Some(records) => self.spliced.push((self.head.len(), records)),
            None => self.head.extend_from_slice(slice),
        }
    }
}

/// Offsets count the bytes of `head` only. That is enough, as the codec goes back only to fill in sizes of structures, never past record
/// data.
impl ByteBufMut for Splicer {
    fn offset(&self) -> usize {
        self.head.len()
    }

    fn seek(&mut self, offset: usize) {
        self.head.resize(offset, 0);
    }

    fn range(&mut self, range: Range<usize>) -> &mut [u8] {
        &mut self.head[range]
    }
}
