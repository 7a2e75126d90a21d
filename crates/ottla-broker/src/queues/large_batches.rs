//! Makes small batches of large ones. A producer may put thousands of jobs into a batch, of which a worker claims a few at a time.

use ottla_base::Offset;
use ottla_records::{Batch, Compression, DecodedBatch};

/// The size below which a batch is always sent whole.
const CUT_BYTES_MIN: usize = 8 << 10;

/// The largest uncompressed batch that a connection's thread cuts down.
const LIGHT_BYTES_MAX: usize = 16 << 10;

/// The most bytes to which a batch is decompressed. A larger one is sent whole.
const DECODED_BYTES_MAX: usize = 16 << 20;

/// The size of a piece. It is small, because a claim gets the whole of each piece that has one of its records.
const PIECE_BYTES: usize = 2 << 10;

/// A batch that was cut down to the records of one claim.
pub(super) struct Cut {
    pub(super) batch: Batch,
    /// An estimate of their size without compression.
    decoded_bytes: usize,
}

/// Returns true if a connection's thread can afford to serve claims from `batch`.
pub(super) fn is_light(batch: &Batch) -> bool {
    let is_plain = batch.header().attributes.compression() == Ok(Compression::None);
    batch.size_in_bytes() < CUT_BYTES_MIN || (is_plain && batch.size_in_bytes() <= LIGHT_BYTES_MAX)
}

/// Returns true if `batch` is large, and `claimed` records are at most a quarter of it.
pub(super) fn is_worth_cutting(batch: &Batch, claimed: i64) -> bool {
    batch.size_in_bytes() >= CUT_BYTES_MIN && claimed * 4 <= batch.header().record_count.into()
}

/// `batch` with the claimed records only; `None` if it cannot be decoded here, or has none of them.
pub(super) fn cut_down(batch: &Batch, is_claimed: impl Fn(Offset) -> bool) -> Option<Cut> {
    let decoded = DecodedBatch::new(batch, DECODED_BYTES_MAX).ok()?;
    let is_kept = decoded.records().map(|record| record.map(|it| is_claimed(it.offset)));
    let is_kept: Vec<_> = is_kept.collect::<Result<_, _>>().ok()?;

    let cut = decoded.filtered(&is_kept, batch.header().delete_horizon()).ok()?;
    let kept = usize::try_from(cut.header().record_count).ok().filter(|kept| *kept > 0)?;
    Some(Cut { batch: cut, decoded_bytes: decoded.size_in_bytes() * kept / is_kept.len() })
}

/// The bytes that a claim's part of `batch` would take in a read-ahead. A large batch that is sent whole fits into none.
pub(super) fn read_ahead_bytes(batch: &Batch, cut: Option<&Cut>) -> usize {
    match cut {
        Some(cut) => cut.decoded_bytes,
        None if is_light(batch) => batch.size_in_bytes(),
        None => usize::MAX,
    }
}

/// The records of `batch` from the offset `from` on, in small batches of at most `bytes_max` in all. They end before the first record
/// that cannot be decoded here.
pub(super) fn split(batch: &Batch, from: Offset, bytes_max: usize) -> Vec<Batch> {
    let Ok(decoded) = DecodedBatch::new(batch, DECODED_BYTES_MAX) else { return Vec::new() };

    let mut bytes = 0;
    let fits = |piece: &Batch| {
        bytes += piece.size_in_bytes();
        bytes <= bytes_max
    };
    decoded.pieces(from, PIECE_BYTES).map_while(Result::ok).take_while(fits).collect()
}
