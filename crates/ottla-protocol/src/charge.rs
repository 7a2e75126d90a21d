//! An upper bound for the memory that a request takes, computed before its frame is read.
//!
//! Record data stays in the frame, but array elements grow when they are decoded: a Metadata topic of 2 bytes becomes 72 in memory. So
//! everything but record data is charged at [`DECODED_PER_BYTE`] times its size. In a Produce request it is not known beforehand which
//! bytes are record data: each byte is charged once, and decoding fails if more than [`PRODUCE_OVERHEAD_MAX`] bytes are something else.

use crate::ApiKey;

/// The most bytes that frame and decoded message take together for one byte that is not record data. `tests/protocol/hostile.rs` measures
/// the messages that grow most.
const DECODED_PER_BYTE: usize = 42;

/// The same for ShareAcknowledge, whose smallest element has six bytes. Brokers send one another the state of queues in this request, which
/// must not take more of the budget than it has to.
const ACKNOWLEDGED_PER_BYTE: usize = 12;

/// The most bytes of a Produce request that may be other than record data and strings, which limits it to some 32,000 partitions. The
/// memory that these bytes decode to (10 MiB at the most) is not charged: it lives for one synchronous call, so each thread has it once.
pub const PRODUCE_OVERHEAD_MAX: usize = 256 * 1024;

/// The bytes of memory to charge for a request frame of `frame_size_in_bytes` whose header begins with `api_key`: frame and decoded
/// message together. An unknown key is charged like the others, as its frame is read before it is refused.
pub fn memory_charge(api_key: i16, frame_size_in_bytes: usize) -> usize {
    match ApiKey::try_from(api_key) {
        Ok(api) if api.carries_records() => frame_size_in_bytes,
        Ok(ApiKey::ShareAcknowledge) => frame_size_in_bytes.saturating_mul(ACKNOWLEDGED_PER_BYTE),
        _ => frame_size_in_bytes.saturating_mul(DECODED_PER_BYTE),
    }
}
