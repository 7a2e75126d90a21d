//! The steps on disk by which set-aside records are served again. The stray itself is only read until the last step, so
//! a crash loses nothing.
//!
//! 1. `source.rs` reads the intact batches of a stray. `traces.rs` tells which ones it lacks.
//! 2. `staging.rs` copies them into a new log, at their offsets. That is a stray directory too, with a file `adoption`.
//! 3. `staged.rs`: once the metadata has the adoption, that copy becomes the partition's directory.
//! 4. `release.rs` deletes the stray if the replica has every batch.
//!
//! The work is done in short steps, each of which blocks.

mod release;
mod source;
mod staged;
mod staging;
mod traces;

pub use source::{StrayContent, StraySource};
pub use staging::Staging;

/// The bytes of one step.
const STEP_BYTES: u64 = 8 << 20;
