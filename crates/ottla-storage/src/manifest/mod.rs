//! The *manifest*: what a log directory knows about itself and its partitions, beyond their own files.
//!
//! The metadata vouches for the log directories, each manifest for its partitions' directories, and those for their segments.
//!
//! - `content.rs`: [`Manifest`], a header and a row for each partition. `runs.rs`: a part of the header.
//! - `copies.rs`: its two files. `store.rs`: reads them at a start, and changes them.
//! - `fence.rs`: keeps older releases out. `checkpoints.rs`: Kafka's files, which repeat some of its offsets.

pub(crate) mod checkpoints;
mod content;
pub(crate) mod copies;
pub(crate) mod fence;
mod runs;
pub(crate) mod store;
#[cfg(test)]
pub(crate) mod tests;

pub use content::{Checkpoint, Departure, EpochJump, Header, Manifest, Notes, Revision, Row, Rows, Sibling};
pub use copies::{MANIFEST_FILES, ManifestError};
pub use runs::Runs;
