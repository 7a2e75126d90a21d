//! The conversation between the nodes of a cluster.
//!
//! - `handshake/`: the identity of a node, and the decision whether two nodes belong to one cluster.
//! - `connections/`: the connections to other nodes, one for each purpose, opened on demand.
//! - `service.rs`: serves the requests of other nodes. `messages.rs`: their encoding.
//! - `quorum/`: the calls between voters, the bootstrap of a quorum, and requests to the active controller.
//! - `broker/`: a broker's heartbeats, the probe for a dead broker, and the metadata of a node that has no controller.
//! - `replication/`: fetches the partitions that this node follows, reports their durable offsets, and repairs corrupt batches.
//!
//! A controller starts in this order: [`Connections`], the quorum over them (`ottla_controller::Handle::start_voter`), [`LocalNode`], which
//! [`Connections::introduce`] takes, an acceptor with [`PeerService`] and [`limits`], and [`join_quorum`].
//!
//! **Architecture invariant:** no other message passes between two nodes before their handshake. What is wrong between them is said there,
//! once, in words for the operators of both.

mod broker;
mod connections;
mod handshake;
mod messages;
mod quorum;
mod replication;
mod service;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

pub use broker::feed::{MetadataFeed, Unreadable};
pub use broker::heartbeats::{Heartbeats, LastHeartbeat};
pub use connections::dial::DialError;
pub use connections::route::Route;
pub use connections::{CallError, Connections};
pub use handshake::identity::{ControllerIdentity, Identity, KnownNode, KnownStart, Lineage};
pub use handshake::local_node::LocalNode;
pub use handshake::rollback::ROLLBACK_REMEDY;
pub use handshake::{HandshakeParty, HandshakeRejection, HandshakeRequest, Purpose, check};
pub use messages::{OWN_VERSION, VERSIONS};
pub use quorum::bootstrap::{ConfiguredVoter, join_quorum, meet_voters};
pub use quorum::diagnosis::report_lost_quorum;
pub use quorum::registration::keep_registered;
pub use quorum::submissions::Submissions;
pub use replication::progress::ProgressReports;
pub use replication::repair::Repairs;
pub use replication::{FetchSettings, Follower, LeaderAddress, Replication};
pub use service::{PeerService, limits};
