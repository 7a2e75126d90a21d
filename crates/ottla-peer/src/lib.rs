//! The conversation between the nodes of a cluster.
//!
//! - `identity.rs`: the facts by which a node introduces itself. `handshake.rs`: decides if two nodes may talk.
//! - `local_node.rs`: this node, with the facts that it has about the others.
//! - `connections.rs`: the connections to other nodes, one for each purpose, opened when they are needed. `dial.rs`: opens one.
//!   `dial_timeouts.rs`: the time that it may take. `addresses.rs`: the addresses that they lead to.
//! - `service.rs`: answers the other nodes. `messages.rs`: the bytes of both sides.
//! - `quorum.rs`: the calls between voters. `founding.rs`: the founding of a quorum by its voters.
//!   `registration.rs`: makes this controller known to the others. `reminders.rs`: logs why there is no quorum.
//! - `submissions.rs`: requests to the active controller, from any node.
//! - `replication/`: fetches the partitions that this node follows.
//! - `progress.rs`: tells leaders at once what has become durable on a follower.
//! - `feed.rs`: the metadata, on a node that has no controller.
//! - `heartbeats.rs`: the signs of life of a broker. `reach.rs`: finds out if a broker is gone.
//!
//! A controller starts in this order: [`Connections`], the quorum over them (`ottla_controller::Handle::start_voter`), [`LocalNode`], which
//! [`Connections::introduce`] takes, an acceptor with [`PeerService`] and [`limits`], and [`join_quorum`].
//!
//! **Architecture invariant:** no other message passes between two nodes before their handshake. What is wrong between them is said there,
//! once, in words for the operators of both.

mod addresses;
#[cfg(test)]
mod authorization_test;
mod connections;
mod dial;
mod dial_timeouts;
mod feed;
#[cfg(test)]
mod feed_test;
mod founding;
mod handshake;
mod heartbeats;
#[cfg(test)]
mod heartbeats_test;
mod identity;
mod local_node;
#[cfg(test)]
mod membership_test;
mod messages;
mod progress;
mod quorum;
#[cfg(test)]
mod quorum_test;
mod reach;
mod registration;
#[cfg(test)]
mod released_test;
mod reminders;
mod replication;
mod route;
mod service;
mod submissions;
#[cfg(test)]
mod testing;

pub use connections::{CallError, Connections};
pub use dial::DialError;
pub use feed::{MetadataFeed, Unreadable};
pub use founding::{ConfiguredVoter, join_quorum};
pub use handshake::{Greeting, Introduction, Purpose, Refusal, check};
pub use heartbeats::{Heartbeats, LastAnswer};
pub use identity::{ControllerIdentity, Identity, KnownNode, KnownStart, Lineage};
pub use local_node::LocalNode;
pub use messages::VERSIONS;
pub use progress::ProgressReports;
pub use registration::keep_registered;
pub use reminders::report_lost_quorum;
pub use replication::{Follower, LeaderAddress, Replication};
pub use route::Route;
pub use service::{PeerService, limits};
pub use submissions::Submissions;
