//! The metadata quorum: openraft behind one handle.
//!
//! - `handle.rs`: the quorum as the rest of the node uses it: submit a request, watch the image. `submit.rs`: the same for a node that may
//!   not be the active controller. `options.rs`: the settings of a controller.
//! - `start.rs`: opens the files, starts Raft, founds a new cluster.
//! - `propose.rs`: decides requests in batches, one proposal in flight. `upkeep.rs`: snapshots, timers, the report of a failure.
//!   `transfer.rs`: hands the active role to another voter.
//! - `membership.rs`: the members of the quorum. `describe.rs`: their progress.
//!   `recover.rs`: goes on from one survivor. `start_over.rs`: lets those follow that come back later.
//!   `repair.rs`: a voter whose files are damaged. `successors.rs`: one whose disk was emptied.
//! - `registrations.rs`: rejects a node while another process runs with its id.
//! - `active.rs`: what the active controller does by itself. `heartbeat.rs`, `sessions.rs`: brokers that are alive, and those that stop.
//!   `elections.rs`: leaders that nobody asks for.
//! - `feed.rs`: the metadata, for nodes that have no controller of their own.
//! - `peers.rs`: the seam to other voters. `raft/`: the adapter to openraft: entries as bytes, log store, state machine, network.
//!
//! **Architecture invariant:** brokers do what the image says, and get no orders beside it. The controller holds no decision of its own
//! (those are `ottla_metadata`'s), and nothing of openraft is written to disk as it is.

mod active;
#[cfg(test)]
mod brokers_test;
#[cfg(test)]
mod controller_test;
mod describe;
mod elections;
mod error;
mod feed;
mod handle;
mod heartbeat;
mod membership;
#[cfg(test)]
mod membership_test;
mod options;
#[cfg(test)]
mod os_disk_test;
mod peers;
mod propose;
#[cfg(test)]
mod quorum_test;
mod raft;
mod recover;
#[cfg(test)]
mod recover_test;
mod registrations;
mod repair;
mod sessions;
mod start;
mod start_over;
mod submit;
mod successors;
#[cfg(test)]
mod testing;
mod transfer;
mod upkeep;

pub use active::{Contact, Dial};
pub use describe::{QuorumDescription, QuorumMember};
pub use error::{Error, Failure, StartError};
pub use feed::{FeedRequest, Position, Update, UpdatePiece};
pub use handle::Handle;
pub use heartbeat::{Heartbeat, HeartbeatAnswer, Standing};
pub use membership::{MembershipError, QuorumRequest, QuorumResponse};
pub use options::{Options, Seams};
pub use peers::{Call, CallError, MalformedMessage, NoPeers, Peers, Reply, ReplyFuture, Target, Urgency};
pub use recover::{RecoverError, Recovered, recover};
pub use submit::{Answer, AnswerFuture, QuorumFuture, Submit};
