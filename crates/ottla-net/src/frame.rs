//! [`FrameDecoder`]: cuts a stream of bytes into frames. It does no I/O: the caller reads bytes into it.
//!
//! A frame is a length (four bytes, signed, big-endian) and that many bytes. Small frames are slices of one receive buffer, which is reused
//! and may hold several complete frames at a time. A frame that does not fit there gets a buffer of its own, of exactly its size. The
//! decoder allocates it only when the caller says that it has the memory, never on the strength of the length on the wire alone.

use bytes::buf::Limit;
use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::Limits;

/// The full size of the receive buffer. Every connection may have one without charge: request memory is charged only when a frame is
/// complete in it or has filled it.
pub(crate) const BUFFER_BYTES: usize = 64 * 1024;

/// The size of the receive buffer until more than that arrives at once, and again after [`FrameDecoder::shrink`]. Most connections of a
/// large cluster send only small requests, or none.
const SMALL_BUFFER_BYTES: usize = 4 * 1024;

/// The least free space that a read gets while the length of the next frame is not known. If a large frame is expected, this is also the
/// most that is read into the receive buffer, which is enough to learn the frame's length.
const READ_MIN: usize = 4 * 1024;

const LENGTH_BYTES: usize = 4;

/// The allowed lengths of frames, in bytes without the length field.
#[derive(Clone, Copy, Debug)]
pub struct FrameSizes {
    /// The shortest frame; 2 or more.
    pub min: usize,
    /// The longest frame whose first two bytes are the key of an API that carries record data.
    pub records_max: usize,
    /// The longest other frame.
    pub plain_max: usize,
}

/// The beginning of a frame, which is known before the frame is complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameHead {
    /// The frame's length in bytes, without the length field.
    pub size: usize,
    /// The frame's first two bytes: the API key of a request, meaningless in a response.
    pub api_key: i16,
}

impl FrameHead {
    /// True if this request carries record data.
    pub(crate) fn carries_records(&self) -> bool {
        ottla_protocol::ApiKey::try_from(self.api_key).is_ok_and(|api| api.carries_records())
    }

    /// True if the reply to this request can be long though the request is short.
    pub(crate) fn has_long_reply(&self) -> bool {
        ottla_protocol::ApiKey::try_from(self.api_key).is_ok_and(|api| api.has_long_responses())
    }
}

/// An invalid length. The stream cannot be decoded from there on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// Shorter than [`FrameSizes::min`], or negative.
    #[error("invalid frame size of {length} bytes")]
    TooShort {
        /// The length on the wire.
        length: i32,
    },
    /// Longer than [`FrameSizes`] allows.
    #[error("frame size of {length} bytes exceeds the maximum of {max}")]
    TooLong {
        /// The length on the wire.
        length: i32,
        /// The limit for this frame.
        max: usize,
    },
}

/// Cuts a stream into frames.
#[derive(Debug)]
pub struct FrameDecoder {
    sizes: FrameSizes,
    buffer: BytesMut,
    /// True if `buffer` has its full size.
    is_grown: bool,
    /// The buffer and the size of a frame that has a buffer of its own. While there is one, `buffer` is empty.
    large: Option<(BytesMut, usize)>,
    /// The size of the frame that was taken last if it had a buffer of its own, else 0. The next frame is likely to be similar.
    last_large: usize,
}

impl FrameSizes {
    /// The request frames that `limits` allows. A request header has at least eight bytes.
    pub(crate) fn of_requests(limits: &Limits) -> FrameSizes {
        let Limits { record_frame_bytes_max: records_max, plain_frame_bytes_max: plain_max, .. } = *limits;
        FrameSizes { min: 8, records_max, plain_max }
    }

    /// Response frames of at most `max` bytes. A response has at least a correlation id.
    pub(crate) fn of_responses(max: usize) -> FrameSizes {
        FrameSizes { min: 4, records_max: max, plain_max: max }
    }

    /// The frames of an unauthenticated client: none is longer than `max`, and the shortest is a bare message of SASL, which has no header.
    pub(crate) fn up_to(self, max: usize) -> FrameSizes {
        FrameSizes { min: 4, records_max: self.records_max.min(max), plain_max: self.plain_max.min(max) }
    }

    fn max(&self, api_key: i16) -> usize {
        match ottla_protocol::ApiKey::try_from(api_key) {
            Ok(api) if api.carries_records() => self.records_max,
            _ => self.plain_max,
        }
    }

    /// Checks `length` against the minimum and `max`.
    fn checked(&self, length: i32, max: usize) -> Result<usize, FrameError> {
        match usize::try_from(length) {
            Ok(size) if size > max => Err(FrameError::TooLong { length, max }),
            Ok(size) if size >= self.min => Ok(size),
            _ => Err(FrameError::TooShort { length }),
        }
    }
}

impl FrameDecoder {
    /// A decoder at the beginning of a stream. It allocates its receive buffer with the first [`FrameDecoder::space`].
    pub fn new(sizes: FrameSizes) -> FrameDecoder {
        FrameDecoder { sizes, buffer: BytesMut::new(), is_grown: false, large: None, last_large: 0 }
    }

    /// Changes the allowed lengths, from the next frame on.
    pub(crate) fn set_sizes(&mut self, sizes: FrameSizes) {
        self.sizes = sizes;
    }

    /// The head of the next frame; `None` while it has not arrived.
    ///
    /// Errors: the frame's length is not allowed. That is reported as soon as the four bytes of the length decide it.
    pub fn head(&self) -> Result<Option<FrameHead>, FrameError> {
        if let Some((_, size)) = &self.large {
            // The limits were checked before the frame was begun.
            return Ok(Some(FrameHead { size: *size, api_key: self.large_key() }));
        }
        let Some((length, rest)) = self.buffer.split_first_chunk::<LENGTH_BYTES>() else { return Ok(None) };
        let length = i32::from_be_bytes(*length);
        self.sizes.checked(length, self.sizes.records_max.max(self.sizes.plain_max))?;
        let Some(key) = rest.first_chunk() else { return Ok(None) };
        let api_key = i16::from_be_bytes(*key);
        let size = self.sizes.checked(length, self.sizes.max(api_key))?;
        Ok(Some(FrameHead { size, api_key }))
    }

    /// Returns true if the frame of `head` needs a buffer of its own now, which [`FrameDecoder::begin_large`] gives it.
    ///
    /// A large frame needs one once the receive buffer is full. It needs one at once if the frame before it was large too and this one is
    /// at most twice as large: bytes that are received into the frame's own buffer need not be moved there.
    pub fn needs_large(&self, head: FrameHead) -> bool {
        let is_like_last = head.size <= 2 * self.last_large;
        let needs_one = LENGTH_BYTES + head.size > BUFFER_BYTES && (is_like_last || self.buffer.len() >= BUFFER_BYTES);
        self.large.is_none() && needs_one
    }

    /// Allocates a buffer for the frame of `head`, and moves there the bytes of it that have arrived.
    pub fn begin_large(&mut self, head: FrameHead) {
        assert!(self.large.is_none(), "one frame at a time");
        let mut large = BytesMut::with_capacity(head.size);
        self.buffer.advance(LENGTH_BYTES);
        large.extend_from_slice(&self.buffer);
        self.buffer.clear();
        self.large = Some((large, head.size));
    }

    /// The number of bytes received of a frame that has a buffer of its own; 0 if there is none.
    pub(crate) fn large_received_bytes(&self) -> usize {
        self.large.as_ref().map_or(0, |(large, _)| large.len())
    }

    /// Returns true if the frame of `head` has arrived completely.
    pub fn is_complete(&self, head: FrameHead) -> bool {
        match &self.large {
            Some((large, size)) => large.len() == *size,
            None => self.buffer.len() - LENGTH_BYTES >= head.size,
        }
    }

    /// Takes the frame of `head`, without its length field. It must be complete.
    pub fn take(&mut self, head: FrameHead) -> Bytes {
        assert!(self.is_complete(head), "only whole frames are taken");
        if let Some((large, size)) = self.large.take() {
            self.last_large = size;
            return large.freeze();
        }
        self.last_large = 0;
        self.buffer.advance(LENGTH_BYTES);
        self.buffer.split_to(head.size).freeze()
    }

    /// Takes the next frame if it has arrived completely, for callers without a memory budget. `None` means that more must be read.
    pub fn next_frame(&mut self) -> Result<Option<Bytes>, FrameError> {
        let Some(head) = self.head()? else { return Ok(None) };
        if self.needs_large(head) {
            self.begin_large(head);
        }
        Ok(self.is_complete(head).then(|| self.take(head)))
    }

    /// The space to read into: at least one byte, and no more than belongs into that buffer.
    pub fn space(&mut self) -> Limit<&mut BytesMut> {
        if self.large.is_none() {
            self.make_room();
        }
        match &mut self.large {
            Some((large, size)) => {
                let missing = *size - large.len();
                large.limit(missing)
            }
            None => {
                let free = self.buffer.capacity() - self.buffer.len();
                let expects_large = self.last_large > 0 && self.buffer.is_empty();
                (&mut self.buffer).limit(if expects_large { free.min(READ_MIN) } else { free })
            }
        }
    }

    /// True if the receive buffer can cheaply take more, although the frames in it have not been taken.
    pub(crate) fn can_read_ahead(&self) -> bool {
        let is_small = |head: FrameHead| LENGTH_BYTES + head.size <= BUFFER_BYTES;
        self.buffer.len() < (BUFFER_BYTES / 2).min(self.sizes.records_max)
            && self.head().is_ok_and(|head| head.is_none_or(is_small))
    }

    /// Returns true if the receive buffer has its full size.
    pub(crate) fn is_grown(&self) -> bool {
        self.is_grown
    }

    /// Frees the receive buffer if it is empty. The next one is small.
    pub(crate) fn shrink(&mut self) {
        if self.buffer.is_empty() {
            (self.buffer, self.is_grown) = (BytesMut::new(), false);
        }
    }

    fn large_key(&self) -> i16 {
        self.large.as_ref().and_then(|(large, _)| large.first_chunk()).map_or(0, |key| i16::from_be_bytes(*key))
    }

    /// Makes room in the receive buffer. It is reused if nobody holds a slice of it any more; otherwise a new one replaces it.
    fn make_room(&mut self) {
        let free = self.buffer.capacity() - self.buffer.len();
        let needed = match self.head() {
            Ok(Some(head)) => (LENGTH_BYTES + head.size).min(BUFFER_BYTES).saturating_sub(self.buffer.len()).max(1),
            _ => READ_MIN,
        };
        if !self.buffer.is_empty() && free >= needed {
            return;
        }
        self.is_grown |= !self.buffer.is_empty();
        // Where frames have to be short, as those of an unauthenticated client, so is the buffer.
        let longest = self.sizes.records_max.max(self.sizes.plain_max).saturating_add(LENGTH_BYTES);
        let full = longest.max(self.buffer.len() + needed).clamp(SMALL_BUFFER_BYTES, BUFFER_BYTES);
        let size = if self.is_grown { full } else { SMALL_BUFFER_BYTES };
        if !self.buffer.try_reclaim(size - self.buffer.len()) {
            let mut fresh = BytesMut::with_capacity(size);
            fresh.extend_from_slice(&self.buffer);
            self.buffer = fresh;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const SIZES: FrameSizes = FrameSizes { min: 8, records_max: 1_000_000, plain_max: 200_000 };

    fn frame(api_key: i16, size: usize) -> Vec<u8> {
        let body = api_key.to_be_bytes().into_iter().chain((2..size).map(|n| n as u8));
        i32::try_from(size).expect("small").to_be_bytes().into_iter().chain(body).collect()
    }

    /// Gives `decoder` as many bytes from the front of `chunk` as it has space for, and returns their number.
    fn feed(decoder: &mut FrameDecoder, chunk: &[u8]) -> usize {
        let mut space = decoder.space();
        let taken = space.remaining_mut().min(chunk.len());
        space.put_slice(&chunk[..taken]);
        taken
    }

    /// Feeds `chunk` and returns the frames that it completes.
    fn push(decoder: &mut FrameDecoder, mut chunk: &[u8]) -> Result<Vec<Bytes>, FrameError> {
        let mut frames = Vec::new();
        loop {
            while let Some(frame) = decoder.next_frame()? {
                frames.push(frame);
            }
            if chunk.is_empty() {
                return Ok(frames);
            }
            let taken = feed(decoder, chunk);
            assert!(taken > 0, "there is always space");
            chunk = &chunk[taken..];
        }
    }

    #[test]
    fn all_frames_of_one_read_come_out() {
        let mut decoder = FrameDecoder::new(SIZES);
        let bytes = [frame(0, 8), frame(1, 100), frame(3, 9)].concat();
        let frames = push(&mut decoder, &bytes).expect("legal");
        assert_eq!(frames.iter().map(Bytes::len).collect::<Vec<_>>(), [8, 100, 9]);
        assert_eq!(frames[1], frame(1, 100)[4..]);
    }

    #[test]
    fn the_receive_buffer_is_used_again_once_its_frames_are_dropped() {
        let mut decoder = FrameDecoder::new(SIZES);
        let first = push(&mut decoder, &frame(0, 100)).expect("legal")[0].as_ptr();
        for _ in 0..10_000 {
            let frames = push(&mut decoder, &frame(0, 100)).expect("legal");
            assert_eq!(frames[0].as_ptr(), first);
        }
    }

    #[test]
    fn the_receive_buffer_shrinks_only_when_it_is_empty() {
        let (mut decoder, bytes) = (FrameDecoder::new(SIZES), frame(0, 20_000));
        push(&mut decoder, &bytes[..10_000]).expect("legal");
        decoder.shrink();
        assert_eq!(push(&mut decoder, &bytes[10_000..]).expect("legal"), [&bytes[4..]]);
        assert_eq!(decoder.space().remaining_mut(), BUFFER_BYTES);
        decoder.shrink();
        assert_eq!(decoder.space().remaining_mut(), SMALL_BUFFER_BYTES);
    }

    #[test]
    fn a_frame_that_is_kept_keeps_its_bytes() {
        let mut decoder = FrameDecoder::new(SIZES);
        let kept = push(&mut decoder, &frame(0, 100)).expect("legal");
        for _ in 0..2_000 {
            push(&mut decoder, &[0, 0, 0, 8, 9, 9, 9, 9, 9, 9, 9, 9]).expect("legal");
        }
        assert_eq!(kept[0], frame(0, 100)[4..]);
    }

    #[test]
    fn nothing_is_reserved_for_a_large_frame_until_it_is_begun() {
        let mut decoder = FrameDecoder::new(SIZES);
        let bytes = frame(0, 900_000);
        assert_eq!(feed(&mut decoder, &bytes), SMALL_BUFFER_BYTES);
        assert_eq!(feed(&mut decoder, &bytes[SMALL_BUFFER_BYTES..]), BUFFER_BYTES - SMALL_BUFFER_BYTES);
        let head = decoder.head().expect("legal").expect("known");
        assert!(decoder.needs_large(head) && decoder.buffer.capacity() == BUFFER_BYTES);
        decoder.begin_large(head);
        // The next frame's bytes are not read into a large frame's buffer.
        assert_eq!(feed(&mut decoder, &[&bytes[BUFFER_BYTES..], &[1, 2, 3]].concat()), bytes.len() - BUFFER_BYTES);
        assert_eq!(decoder.take(head), bytes[4..]);
    }

    #[test]
    fn a_large_frame_after_another_is_received_into_its_own_buffer_at_once() {
        let mut decoder = FrameDecoder::new(SIZES);
        let large = frame(0, 300_000);
        assert_eq!(push(&mut decoder, &large).expect("legal").len(), 1);
        assert_eq!(feed(&mut decoder, &large), READ_MIN);
        let head = decoder.head().expect("legal").expect("known");
        assert!(decoder.needs_large(head));
        decoder.begin_large(head);
        assert_eq!(feed(&mut decoder, &large[READ_MIN..]), large.len() - READ_MIN);
        assert_eq!(decoder.take(head), large[4..]);

        // A frame that claims to be much larger gets no buffer for its length alone.
        assert_eq!(feed(&mut decoder, &frame(0, 900_000)), READ_MIN);
        assert!(!decoder.needs_large(decoder.head().expect("legal").expect("known")));
    }

    #[test]
    fn lengths_are_refused_as_soon_as_they_are_known() {
        let check = |bytes: &[u8], expected: FrameError| {
            let mut decoder = FrameDecoder::new(SIZES);
            feed(&mut decoder, bytes);
            assert_eq!(decoder.head(), Err(expected));
        };
        check(&[0xff, 0xff, 0xff, 0xff], FrameError::TooShort { length: -1 });
        check(&[0x80, 0, 0, 0], FrameError::TooShort { length: i32::MIN });
        check(&[0, 0, 0, 0], FrameError::TooShort { length: 0 });
        check(&[0, 0, 0, 7], FrameError::TooShort { length: 7 });
        check(&1_000_001_i32.to_be_bytes(), FrameError::TooLong { length: 1_000_001, max: 1_000_000 });
        check(&frame(3, 200_001)[..6], FrameError::TooLong { length: 200_001, max: 200_000 });
    }

    #[test]
    fn the_longest_and_shortest_frames_are_legal() {
        for (key, size) in [(0, 1_000_000), (3, 200_000), (0, 8), (0, BUFFER_BYTES - 4), (0, BUFFER_BYTES - 3)] {
            let frames = push(&mut FrameDecoder::new(SIZES), &frame(key, size)).expect("legal");
            assert_eq!(frames.len(), 1, "{size}");
            assert_eq!(frames[0], frame(key, size)[4..]);
        }
    }

    proptest! {
        #[test]
        fn frames_do_not_depend_on_how_the_stream_is_cut(
            sizes in prop::collection::vec(prop_oneof![8..200_usize, 60_000..70_000_usize], 1..12),
            cuts in prop::collection::vec(1..40_000_usize, 1..40),
            keep: bool,
        ) {
            let frames: Vec<_> = sizes.iter().map(|size| frame(0, *size)).collect();
            let bytes = frames.concat();
            let mut decoder = FrameDecoder::new(SIZES);
            let (mut rest, mut out, mut cuts) = (&bytes[..], Vec::new(), cuts.iter().cycle());
            let mut count = 0;
            while !rest.is_empty() {
                let (chunk, after) = rest.split_at(rest.len().min(*cuts.next().expect("endless")));
                for taken in push(&mut decoder, chunk).expect("legal") {
                    prop_assert_eq!(&taken[..], &frames[count][4..]);
                    count += 1;
                    if keep {
                        out.push(taken);
                    }
                }
                rest = after;
            }
            prop_assert_eq!(count, frames.len());
            prop_assert!(out.iter().zip(&frames).all(|(out, frame)| out[..] == frame[4..]));
        }

        #[test]
        fn any_stream_decodes_or_fails_as_if_it_came_in_one_piece(
            sizes in prop::collection::vec(8..100_usize, 0..4),
            rest: Vec<u8>,
            piece in 1..64_usize,
        ) {
            let mut bytes: Vec<u8> = sizes.iter().flat_map(|size| frame(0, *size)).collect();
            bytes.extend(rest);
            let frames = |piece: usize| {
                let mut decoder = FrameDecoder::new(SIZES);
                let pushed: Result<Vec<_>, _> = bytes.chunks(piece).map(|chunk| push(&mut decoder, chunk)).collect();
                pushed.map(|frames| frames.concat())
            };
            prop_assert_eq!(frames(piece), frames(bytes.len().max(1)));
        }
    }
}
