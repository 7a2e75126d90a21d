//! The continuous backup in a bucket, restores from it, and tiered storage in the same objects.
//!
//! The *coordinator*, which is the running broker with the lowest id, makes a restore point in each *round*:
//!
//! ```text
//!   check the newest root ► cut all partitions at one instant ► leaders upload ► announce ► write the root ► confirm ► sweep
//! ```
//!
//! - `service.rs`: [`Backups`], a broker's part in all of this. `context.rs`: what its tasks share.
//! - `store/`: the seam to the object store. `bucket.rs`: deadlines, retries and checksums above it. `format/`: the objects.
//! - `points/`: the coordinator's rounds, and the upkeep of the bucket.
//! - `upload/`: a leader's part in a round. `restore/`: the way back. `scan.rs`: reads archives in order.
//! - `tier/`: serves, evicts and expires the records of tiered partitions.
//! - `calls.rs`: the calls of operators. `steps.rs`: those between brokers. `jobs.rs`: runs the long ones.
//! - `status.rs`: health problems and metrics.
//!
//! **Architecture invariant:** no object is ever overwritten, nothing is deleted except by a confirmed root, and only a read of
//! evicted records ever waits for the store.

mod bucket;
mod calls;
mod context;
mod error;
mod format;
mod jobs;
mod points;
mod restore;
mod scan;
mod service;
mod status;
mod steps;
pub mod store;
mod tier;
mod upload;

pub use context::Parts;
pub use service::Backups;
pub use status::BackupMetrics;
