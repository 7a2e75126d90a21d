//! What holds retention and compaction back. The broker role sets it up, and the units that delete ask it.
//!
//! - `pause.rs`: tells if deletion is paused. `lease.rs`: [`MetadataLease`], which tells if the broker's metadata is current.
//! - `stored_defaults.rs`: keeps a broker's retention defaults on its disks until the metadata can hold them.

mod lease;
mod pause;
pub(crate) mod stored_defaults;

pub(crate) use lease::MetadataLease;
pub(crate) use pause::is_deletion_paused;
