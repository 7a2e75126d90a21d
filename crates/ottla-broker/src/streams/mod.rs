//! [`Streams`]: the Redis streams whose partitions this broker leads, and the way to all others. The rules are in
//! `ottla-stream`.
//!
//! ```text
//!   StreamClient ──► route ──┬────────────────────► LeaderStream ──► its task: run, commit, write the state, reply
//!   rights, quotas           └─► another broker ──►
//! ```
//!
//! - `client.rs`: [`StreamClient`], the commands of one Redis connection. `rights.rs`: the ACLs that they need.
//! - `keys.rs`: finds, creates and deletes the topic of a key. `route.rs`: reaches its leader, through elections.
//! - `remote.rs`: both ends of a call to another broker.
//! - `leader.rs`: [`LeaderStream`], the inbox of one stream. `driver.rs`: its task. `watchers.rs`: the blocked reads
//!   that the task wakes. `tiered_trim.rs`: moves the log start of a tiered stream.
//! - `partition_log.rs`: the partition as the rules see it. `errors.rs`: Redis' errors for Kafka's.
//! - `groups.rs`: the groups of a stream, for reports. `schemas.rs`: the schema validation of XADD.

mod client;
mod deletions;
mod driver;
mod errors;
pub(crate) mod groups;
mod keys;
mod leader;
mod partition_log;
mod remote;
mod rights;
mod route;
mod schemas;
mod tiered_trim;
mod watchers;

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{Clock, Workers};
use ottla_coordinator::PartitionId;
use parking_lot::Mutex;

pub use client::{StreamClient, UnknownOutcome};
pub(crate) use driver::state_id;
pub use keys::is_marked;
pub use leader::await_load;
pub use remote::serve_call;

use self::leader::LeaderStream;
use crate::cluster::inter_broker::InterBroker;
use crate::registry::Registry;
use crate::state_store::StateStore;
use crate::topics::creation::TopicCreator;
use crate::{
    Authorization, BackupService, BrokerConfig, BrokerParts, ClusterView, ControllerChannel, Hook, Partitions, Quotas,
};

/// The Redis streams of a broker.
pub struct Streams {
    config: BrokerConfig,
    cluster: ClusterView,
    inter_broker: InterBroker,
    partitions: Partitions,
    store: Arc<StateStore>,
    controller: ControllerChannel,
    topic_creator: Arc<TopicCreator>,
    authorization: Arc<Authorization>,
    quotas: Arc<Quotas>,
    registry: Arc<Registry>,
    backup: Hook<dyn BackupService>,
    clock: Arc<dyn Clock>,
    workers: Arc<dyn Workers>,
    /// The loaded streams. Empty until one is used.
    leaders: Mutex<BTreeMap<PartitionId, Arc<LeaderStream>>>,
}

impl Streams {
    pub(crate) fn new(
        parts: &BrokerParts,
        inter_broker: &InterBroker,
        store: Arc<StateStore>,
        topic_creator: Arc<TopicCreator>,
        quotas: Arc<Quotas>,
        registry: Arc<Registry>,
        backup: Hook<dyn BackupService>,
    ) -> Streams {
        Streams {
            config: parts.config.clone(),
            cluster: parts.cluster.clone(),
            partitions: parts.partitions.clone(),
            controller: parts.controller.clone(),
            authorization: parts.authorization.clone(),
            clock: parts.clock.clone(),
            workers: parts.workers.clone(),
            inter_broker: inter_broker.clone(),
            store,
            topic_creator,
            quotas,
            registry,
            backup,
            leaders: Mutex::default(),
        }
    }
}

/// Has the leader of a stream load it, and store what that has changed. Returns false if the leader is unavailable.
pub(crate) async fn settle(streams: &Arc<Streams>, id: PartitionId) -> bool {
    route::run(streams, id, leader::Work::none()).await.is_ok()
}
