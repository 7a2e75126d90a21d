//! [`Context`]: the state that a consumer shares with its tasks and its acknowledgers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_net::TaskScope;
use ottla_protocol::messages::{BrokerId, GroupId, StrBytes};
use parking_lot::Mutex;
use tokio::runtime::Handle;

use super::leader::Leader;
use super::routes::Routes;
use crate::{ClusterClient, Result, group_id};

/// The default of `share.record.lock.duration.ms`, which stands in until a leader has sent the group's.
const LOCK_DURATION: Duration = Duration::from_secs(30);

/// The bounds of a request's timeout: a third of the shortest and of the longest lock that brokers allow by default.
const REQUEST_TIMEOUT_MIN: Duration = Duration::from_secs(5);
const REQUEST_TIMEOUT_MAX: Duration = Duration::from_secs(20);

/// The shared state of one consumer.
#[derive(Debug)]
pub(super) struct Context {
    pub(super) cluster: Arc<ClusterClient>,
    pub(super) identity: Identity,
    pub(super) routes: Arc<Routes>,
    /// The consumer's tasks, which end when it is dropped.
    pub(super) scope: TaskScope,
    leaders: Mutex<BTreeMap<BrokerId, Leader>>,
    lock_duration: Mutex<Duration>,
}

/// The ids that every request carries.
#[derive(Debug, Clone)]
pub(super) struct Identity {
    pub(super) group_id: GroupId,
    pub(super) member_id: StrBytes,
}

impl Context {
    /// Loads the metadata of `topics`, and starts the task that refreshes it.
    pub(super) async fn start(cluster: Arc<ClusterClient>, group: &str, topics: &[&str]) -> Result<Arc<Context>> {
        let routes = Arc::new(Routes::load(cluster.clone(), topics).await?);
        let scope = cluster.scope().child("share consumer", Handle::current());
        scope.spawn(routes.clone().maintain());
        let member_id = StrBytes::from_string(cluster.random_id().to_string());
        let identity = Identity { group_id: group_id(group), member_id };
        let lock_duration = Mutex::new(LOCK_DURATION);
        Ok(Arc::new(Context { cluster, identity, routes, scope, leaders: Mutex::default(), lock_duration }))
    }

    /// The task for a broker, which starts on first use.
    pub(super) fn leader(self: &Arc<Self>, broker_id: BrokerId) -> Leader {
        self.leaders.lock().entry(broker_id).or_insert_with(|| Leader::start(self, broker_id)).clone()
    }

    /// The tasks of the brokers that are still in the cluster.
    pub(super) fn live_leaders(&self) -> Vec<Leader> {
        let leaders = self.leaders.lock();
        leaders.iter().filter(|(id, _)| self.cluster.endpoint(**id).is_some()).map(|(_, it)| it.clone()).collect()
    }

    pub(super) fn lock_duration(&self) -> Duration {
        *self.lock_duration.lock()
    }

    pub(super) fn note_lock_duration(&self, millis: i32) {
        if millis > 0 {
            *self.lock_duration.lock() = Duration::from_millis(millis.unsigned_abs().into());
        }
    }

    /// A renewal is due after a third of its lock. If it times out, another third is left for a new connection.
    pub(super) fn request_timeout(&self) -> Duration {
        (self.lock_duration() / 3).clamp(REQUEST_TIMEOUT_MIN, REQUEST_TIMEOUT_MAX)
    }
}
