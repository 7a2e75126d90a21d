//! The continuous backup in a bucket, restores from it, and tiered storage in the same objects.
//!
//! The *coordinator*, which is the running broker with the lowest id, makes a restore point in each *round*:
//!
//! ```text
//!   check the newest root ► cut all partitions at one instant ► leaders upload ► announce ► write the root ► confirm ► sweep
//! ```
//!
//! Each layer knows only those below it:
//!
//! 1. `service.rs`: [`Backups`], a broker's part in all of this. `dispatch.rs`: the calls of brokers. `calls.rs`: those of operators.
//!    `status.rs`: the status and the metrics. `first_start.rs`: the restore that a new cluster begins by itself.
//! 2. `restore/`: the way back. `points/`: the coordinator's rounds, and the upkeep of the bucket. `tier/`: serves, evicts and expires
//!    the records of tiered partitions. `upload/`: a leader's part in a round.
//! 3. `ownership.rs`: the right to change the bucket. `steps.rs`: calls a broker. `scan.rs`: reads archives in order.
//! 4. `context.rs`: what all tasks share. `state/`: the data of each service in it. `jobs.rs`: runs long calls.
//! 5. `messages.rs`: what brokers send each other. `problem.rs`: health problems. `listing.rs`: finds points.
//! 6. `bucket.rs`: reads and writes objects. `retry.rs`: its patience. `store/`: the seam below that. `format/`: the objects.
//!
//! **Architecture invariant:** no object is ever overwritten, only the owner of the bucket deletes or evicts, and only a read of
//! evicted records ever waits for the store.

mod bucket;
mod calls;
mod context;
mod dispatch;
mod error;
mod first_start;
mod format;
mod jobs;
mod listing;
mod messages;
mod ownership;
mod points;
mod problem;
mod restore;
mod retry;
mod scan;
mod service;
mod state;
mod status;
mod steps;
pub mod store;
mod tier;
mod upload;

pub use context::Parts;
pub use points::last::LAST_POINT_MAX;
pub use service::Backups;
pub use status::BackupMetrics;
