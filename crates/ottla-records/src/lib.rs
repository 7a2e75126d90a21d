//! Record batches (Kafka's message format v2, magic 2). The same bytes are sent by producers, stored in the log and read by consumers.
//!
//! - [`Header`], [`Attributes`]: the 61 bytes before the records, decoded. [`Batch`], [`batches`]: whole batches over `Bytes`.
//! - [`Records`], [`Record`]: decoded records, for callers that need them. The hot path of Produce and Fetch does not.
//! - [`excerpts`]: the records of a batch of any size in bounded memory, for showing and searching them.
//! - [`validate`]: everything that a leader checks before it appends a batch, and the rewrites that it may have to make.
//! - [`scan_records`]: keys, values and headers as slices, for further checks of a produced batch.
//! - [`read_queue_headers`], [`check_queue_headers`]: the record headers that queues obey.
//! - [`BatchBuilder`], [`EndTxnMarker`]: new batches. [`compress`], [`decompress`]: the four codecs.
//! - [`DecodedBatch`]: batches with only some of their records, for compaction and for queues.
//! - [`increment_sequence`]: the arithmetic of idempotent producers (KIP-98).
//!
//! ```text
//!  0            8        12       16  17    21   23       27        35       43      51     53       57      61
//!  | baseOffset | length | leader |mag| crc |attr| last   | base    | max     | producer | base   | record | records ..
//!  |            |        | epoch  |ic |     |    | offset | timestp | timestp | id|epoch | sequence | count|
//!  |<-- set by the broker, outside the CRC ->|    |<---------------- covered by the CRC (CRC-32C) ------------------->
//! ```
//!
//! **Architecture invariant:** this crate works on bytes. It does not know wire messages, files, partitions or the clock. Bytes from a
//! client or a disk may cause errors but never panics, and the size of decoded data is limited while it is decoded.

mod attributes;
mod builder;
mod compression;
mod control;
mod excerpt;
mod filter;
mod header;
mod queue_headers;
mod record;
mod sequence;
mod validate;
mod varint;
mod view;
mod walk;

pub use attributes::{Attributes, TimestampType};
pub use builder::BatchBuilder;
pub use compression::{Compression, DecompressError, UnknownCompression, compress, decompress};
pub use control::{ControlRecordType, EndTxnMarker, InvalidControlRecord, TransactionResult};
pub use excerpt::{Excerpt, Field, decoded_range, excerpts};
pub use filter::{DecodedBatch, KeyedRecord};
pub use header::{CRC_COVERED_FROM, HEADER_LEN, Header, Malformed};
pub use queue_headers::{QueueHeaderFault, QueueHeaders, check_queue_headers, read_queue_headers, retry_overrides};
pub use record::{Record, RecordHeader, Records, RecordsError};
pub use sequence::{NO_SEQUENCE, increment_sequence};
pub use validate::{
    Origin, RecordError, RecordErrorCause, RecordRef, Rules, Validated, ValidationError, scan_records, validate,
};
pub use view::{Batch, Batches, batches};
pub use walk::RecordFault;
