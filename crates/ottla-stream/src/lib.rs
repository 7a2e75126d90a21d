//! Redis Streams on a partition's log. A *stream* is one partition, and an *entry* is one of its records.
//!
//! - `command/`: [`parse`] turns arguments into [`Command`]s. `writer.rs`, `error.rs`: replies. `keys.rs`: keys and topics.
//! - `stream.rs`: [`Stream`], which runs commands on a [`Log`].
//! - `entries/`: finding, adding, deleting and trimming entries. `format/`: the mapping between entries and records.
//! - `group/`: consumer groups and their pending entries. `info.rs`: XINFO.
//! - `stored/`: the keys and values in `__queue_state`. `limits.rs`: all limits.
//!
//! An ID depends on its record alone, so all replicas agree on it:
//!
//! | record | ID |
//! |---|---|
//! | with `CreateTime` | `0-(offset+1)` |
//! | with `LogAppendTime` | `time-offset` |
//! | added by XADD with an [`ID_HEADER`] that names its offset | the ID in that header |
//!
//! Replies and error texts are those of Redis 7.2.
//!
//! **Architecture invariant:** this crate knows no file and no socket, reads no clock and waits for nothing. Its caller sends no reply
//! before the appended batches, and then the result of [`Stream::take_changes`], are durable.

mod command;
mod entries;
mod error;
mod format;
mod group;
mod id;
mod info;
mod keys;
mod limits;
mod log;
mod ranges;
mod stored;
mod stream;
#[cfg(test)]
mod tests;
mod writer;

pub use command::{COMMANDS, Command, CommandInfo, Kind, Outcome, Parsed, parse};
pub use error::Error;
pub use format::ID_HEADER;
pub use id::EntryId;
pub use keys::{key_of, topic_of};
pub use log::{AppendError, Appended, Explicit, IdKind, Log, Read, Tail, Window};
pub use stored::{Change, GROUP_KEY_PREFIX, LoadError, copy, reached_offset};
pub use stream::{Job, Stream, Turn};
pub use writer::{Protocol, Writer};
