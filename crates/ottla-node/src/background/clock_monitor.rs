//! [`ClockMonitor`]: gives the [`ClusterClock`] the traces of the last run, and the times of other brokers.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{BrokerId, Clock, Lane, Timestamp};
use ottla_broker::PublishedImage;
use ottla_metadata::Image;
use ottla_net::transport::{Endpoint, Transport};
use ottla_net::{Client, ClientOptions, TaskScope, offload, timer};
use ottla_protocol::BrokerClock;
use ottla_protocol::messages::{DescribeClusterRequest, StrBytes};

use crate::clock::{ClusterClock, DOWNTIME_MAX, Reading, stored_jumps};
use crate::context::NodeContext;
use crate::logs::{DirectoryLogs, Storage};
use crate::replication::ReplicationService;

/// The most brokers whose clocks are read.
const BROKERS_MAX: usize = 6;

/// The interval between two comparisons, and the same while the clocks differ or a broker does not respond.
const INTERVAL: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The timeout for connecting, and again for the response.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The most that a record may be dated ahead, and still show when the node was active, in milliseconds.
const DATED_AHEAD_MAX_MS: i64 = 3_600_000;

/// The time between two warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(600);

/// The task that reads the clocks of other brokers.
pub(crate) struct ClockMonitor {
    clock: Arc<ClusterClock>,
    broker_id: BrokerId,
    published: PublishedImage,
    /// The name of the inter-broker listener; `None` on a controller-only node.
    listener: Option<String>,
    transport: Arc<dyn Transport>,
    scope: TaskScope,
}

impl ClockMonitor {
    /// Compares the clock with the traces from before the restart, before the node writes any records by this clock.
    pub(crate) async fn compare_with_logs(context: &NodeContext, storage: &Storage) {
        let logs = storage.logs.clone();
        let wall = context.environment.clock.wall();

        let read = move || {
            let stored = logs.all().iter().map(|logs| stored_jumps::read(logs.directory())).max_by_key(Vec::len);
            (last_active_at(logs.all(), wall), stored.unwrap_or_default())
        };
        let (active_at, stored) = offload(&*context.environment.workers, Lane::Background, read).await;
        context.cluster_clock.on_started(stored, active_at);
    }

    /// Compares the clocks from now on, and warns if they differ.
    pub(crate) fn start(context: &NodeContext, replication: &ReplicationService, published: &PublishedImage) {
        let settings = &context.settings;
        let listener = settings.inter_broker_listener().filter(|_| settings.node.process_roles.broker);
        let monitor = ClockMonitor {
            clock: context.cluster_clock.clone(),
            broker_id: context.node_id,
            published: published.clone(),
            listener: listener.map(|own| own.listener.clone()),
            transport: replication.transport.clone(),
            scope: replication.scope.clone(),
        };
        let stopping = replication.scope.stopping();
        replication.scope.spawn(async move {
            tokio::select! {
                biased;
                () = stopping => (),
                () = monitor.run() => (),
            }
        });
    }

    async fn run(mut self) {
        let mut warned_at: Option<timer::Instant> = None;
        loop {
            let others = self.others(&self.published.get());
            let readings: Vec<_> =
                join_all(others.iter().map(|other| self.read_clock(other))).await.into_iter().flatten().collect();
            let has_responses = readings.len() == others.len();
            self.clock.update(readings);
            // This warns of a jump before any deletion is due.
            self.clock.pending_jump();
            let is_trusted = self.clock.is_own_trusted();
            if is_trusted && warned_at.take().is_some() {
                tracing::info!("clock skew resolved; resumed time-based retention and compaction");
            } else if !is_trusted && warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
                warned_at = Some(timer::now());
                self.warn();
            }

            let interval = if is_trusted && has_responses { INTERVAL } else { RETRY_INTERVAL };
            tokio::select! {
                biased;
                is_running = self.wait_for_other_brokers(&others) => if !is_running {
                    return;
                },
                () = timer::sleep(interval), if !others.is_empty() => (),
            }
        }
    }

    /// Waits for a broker that is not among the `known` ones, and may make a majority. Returns false if the node stops.
    async fn wait_for_other_brokers(&mut self, known: &[Endpoint]) -> bool {
        while self.others(&self.published.get()).iter().all(|other| known.contains(other)) {
            if !self.published.changed().await {
                return false;
            }
        }
        true
    }

    fn warn(&self) {
        let times = self.clock.times().unwrap_or_default();
        let seconds_ahead_of_others: Vec<_> =
            times.iter().skip(1).map(|other| times[0].0.saturating_sub(other.0) / 1000).collect();
        tracing::warn!(
            code = "clock-skew",
            ?seconds_ahead_of_others,
            "clock skew detected; suspended time-based retention and compaction: synchronize the clocks (`ottla cluster describe` \
             compares them)"
        );
    }

    fn others(&self, image: &Image) -> Vec<Endpoint> {
        let others = image.brokers.unfenced().filter(|broker| broker.broker_id != self.broker_id);
        let listeners = others.filter_map(|broker| broker.listener(self.listener.as_ref()?));
        listeners.take(BROKERS_MAX).map(|listener| Endpoint::new(&listener.host, listener.port)).collect()
    }

    async fn read_clock(&self, endpoint: &Endpoint) -> Option<Reading> {
        let client_id = StrBytes::from_string(format!("broker-{}-clock", self.broker_id));
        let options = ClientOptions { client_id, ..ClientOptions::default() };
        let client = Client::connect(&*self.transport, endpoint, options, TIMEOUT, &self.scope).await.ok()?;

        let sent_at = self.clock.boot_time();
        let response = client.call(0, &DescribeClusterRequest::default(), TIMEOUT).await.ok()?;
        let BrokerClock(wall) = BrokerClock::of(&response)?;
        let at = self.clock.boot_time();

        // The timeout does not count a sleep, and a response from before one is outdated.
        (at - sent_at <= TIMEOUT).then_some(Reading { wall, at })
    }
}

/// The last time at which the node is known to have run, or any that is recent. Blocks.
fn last_active_at(logs: &[Arc<DirectoryLogs>], now: Timestamp) -> Option<Timestamp> {
    let recent_from = Timestamp(now.0.saturating_sub(DOWNTIME_MAX.as_millis() as i64));
    let recent = recent_from..Timestamp(now.0.saturating_add(DATED_AHEAD_MAX_MS));

    // An idle node has no recent record, and the files of a directory cost less to check than its logs.
    let of_directories = logs.iter().filter_map(|logs| logs.directory().last_active_at());
    let of_directories = of_directories.filter(|time| *time < recent.end).max();
    if of_directories >= Some(recent.start) {
        return of_directories;
    }
    logs.iter().filter_map(|logs| logs.newest_timestamp(&recent)).chain(of_directories).max()
}
