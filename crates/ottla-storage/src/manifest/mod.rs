//! The *manifest*: what a log directory knows about itself and its partitions, beyond their own files.
//!
//! The metadata vouches for the log directories, each manifest for its partitions' directories, and those for their segments.
//!
//! - `content.rs`: [`Manifest`], a header and a row for each partition. `runs.rs`: a part of the header.
//! - `copies.rs`: its two files. `store.rs`: reads them at a start, and changes them.
//! - `fence.rs`: keeps older releases out. `legacy.rs`: imports and exports the files that they have in its place.

mod content;
mod copies;
pub(crate) mod fence;
pub(crate) mod legacy;
mod runs;
pub(crate) mod store;
#[cfg(test)]
mod tests;

pub use content::{Checkpoint, Departure, EpochJump, Header, Manifest, Notes, Revision, Row, Rows, Sibling};
pub use copies::{MANIFEST_FILES, ManifestError};
pub use runs::Runs;
