//! Simulation of whole nodes with faults, in one thread and from one seed.
//!
//! - `world.rs`: the nodes, the network and the clients' hosts. `node.rs`: a real node on simulated seams, whose power can be cut.
//!   `clock.rs`, `workers.rs`: the simulated clock and workers. `climate.rs`: slow disks and distance. `names.rs`: host names.
//! - `options.rs`: settings, workload and faults, as the seed chooses them. `client/`: the clients. `nemesis/`: fault injection.
//! - `group_options.rs`, `group_run.rs`, `group_finale.rs`, `group_ledger.rs`: the same for groups: their options and clients, the
//!   behaviour that they must show after the last fault, and their history.
//! - `transaction_options.rs`, `transaction_run.rs`: the same for transactions. `queue_options.rs`, `queue_run.rs`: for queues.
//!   `stream_options.rs`, `stream_run.rs`: for Redis streams. `registry_options.rs`, `registry_run.rs`: for schemas.
//! - `power_cut.rs`: the options and the fault of worlds in which all nodes lose their power at once.
//! - `storage/`: the faults and the verdict of worlds whose files are corrupted, lost and replaced by older copies.
//! - `accidents/`: worlds in which an operator restores older metadata, removes files and forgets settings.
//! - `mirror/`: worlds of two clusters, one of which mirrors the other. `backup/`: worlds with a bucket, whose points are restored.
//! - `journal.rs`: the recorded events. `invariants/`: the properties that must hold. `verdict.rs`: the history for the checker of
//!   `tests/history`. `stored.rs`: reads the replicas from the disks after the end.
//! - `run.rs`: the run of one seed. `seeds.rs`: the runs of many seeds, each with a limit of real time.
//!
//! To see the events of a seed: `cargo run -p sim -- --seed N --trace`, with `--kind groups` for a world of groups.

mod accidents;
mod backup;
mod balancing_run;
mod client;
mod climate;
mod clock;
mod group_finale;
mod group_ledger;
mod group_options;
mod group_run;
mod invariants;
mod journal;
mod mirror;
mod names;
mod nemesis;
mod node;
mod options;
mod power_cut;
mod queue_options;
mod queue_run;
mod registry_options;
mod registry_run;
mod run;
mod seeds;
mod storage;
mod store;
mod stored;
mod stream_options;
mod stream_run;
mod tiering;
mod transaction_options;
mod transaction_run;
mod verdict;
mod workers;
mod world;

pub use client::group::messages::Versions;
pub use client::transaction::{Protocol, Session};
pub use client::{BatchView, Connection, View, views};
pub use climate::Climate;
pub use clock::SimClock;
pub use group_options::{GroupPlan, GroupsPlan, MemberPlan};
pub use invariants::PartitionContents;
pub use journal::{ClockSetting, Entry, Event, Journal, PartitionId, PolledRecord, RunLog, SentRecord, trace_hash};
pub use nemesis::Fault;
pub use node::{CONTROLLER_PORT, NodeEvent, NodeOptions, PORT, SimNode};
pub use options::{Options, ProducerPlan, Promise, TopicPlan};
pub use queue_options::{JobProducerPlan, QueuesPlan, ShareGroupPlan, WorkerPlan};
pub use registry_options::RegistryPlan;
pub use run::{Kind, Outcome, Workload, record_panics, run};
pub use seeds::{Summary, first_difference, run_guarded, run_seeds};
pub use storage::{Reach, StoragePlan};
pub use stored::read_replica;
pub use stream_options::StreamPlan;
pub use transaction_options::{ApplicationPlan, TransactionsPlan};
pub use workers::SimWorkers;
pub use world::{World, simulate};

/// The allocator that a real node uses.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;
