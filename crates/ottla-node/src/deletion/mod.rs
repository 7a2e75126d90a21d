//! What holds retention and compaction back. The broker role sets it up, and the units that delete ask it.
//!
//! - `pause.rs`: tells if deletion is paused. `lease.rs`: [`MetadataLease`], which tells if the broker's metadata is current.

mod lease;
mod pause;

pub(crate) use lease::MetadataLease;
pub(crate) use pause::is_deletion_paused;
