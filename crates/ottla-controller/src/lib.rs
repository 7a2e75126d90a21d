//! The metadata quorum: openraft behind one handle.
//!
//! - `handle.rs`: [`Handle`], the quorum as the rest of the node uses it: submit a request, watch the image. `submit.rs`: the same for a
//!   node that may not be the active controller. `options.rs`: the settings of a controller.
//! - `start.rs`: opens the files, starts Raft, bootstraps a new cluster.
//! - `propose.rs`: decides requests in batches, with one proposal in flight.
//! - `brokers/`: registration, heartbeats and fencing of brokers, and the leader elections that follow.
//! - `quorum/`: voters and observers, the seam to other voters, snapshots, and the transfer of leadership.
//! - `recovery/`: recovery from a lost majority, and from damaged files.
//! - `feed/`: serves the metadata to nodes that have no controller.
//! - `raft/`: the adapter to openraft: entries as bytes, log store, state machine, network.
//!
//! **Architecture invariant:** brokers do what the image says, and get no orders beside it. The controller holds no decision of its own
//! (those are `ottla_metadata`'s), and nothing of openraft is written to disk as it is.

mod brokers;
mod error;
mod feed;
mod handle;
mod options;
mod propose;
mod quorum;
mod raft;
mod recovery;
mod start;
mod submit;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

pub use brokers::active::{Contact, Dial};
pub use brokers::heartbeat::{Heartbeat, HeartbeatAnswer, RegistrationState};
pub use error::{Error, Failure, StartError};
pub use feed::{FeedPosition, FeedRequest, Update, UpdatePiece};
pub use handle::Handle;
pub use options::{Options, Seams};
pub use quorum::describe::{QuorumDescription, QuorumMember};
pub use quorum::membership::{MembershipError, QuorumRequest, QuorumResponse};
pub use quorum::peers::{Call, CallError, MalformedMessage, NoPeers, Peers, Reply, ReplyFuture, Target, Urgency};
pub use recovery::rebuild::Remains;
pub use recovery::recover::{RecoverError, Recovered, recover};
pub use submit::{Answer, AnswerFuture, QuorumFuture, Submit};
