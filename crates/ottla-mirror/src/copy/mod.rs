//! Copies the records of the mirrored partitions that this broker leads.
//!
//! ```text
//!   image ──► Copier ──► Fetcher: one connection to a source broker ──► Partition::append_mirrored
//!               ▲  ▲        │ a round at a time
//!      Routes ──┘  └────────┘
//! ```
//!
//! Each partition has one [`Cursor`], which the copier or one fetcher owns, so two fetches of it never race.
//!
//! - `cursor.rs`: the steps of one partition. `routes.rs`: its leader in the source.
//! - `fetcher/`: one round of all steps. `session.rs`, `peek.rs` and `scan.rs`: its requests, and their records.
//! - `tombstones.rs`: the check that the source's compaction has not overtaken the copy. `first_copy.rs`: the same
//!   for a first copy from several of its replicas.
//! - `last_batch.rs`: the check that the source has not written other records at the offsets of the copy.
//! - `link.rs`: the parts that all fetchers share. `progress.rs`: the progress, for operators.
//! - `quota.rs`: a fetcher under the source's quota.
//! - `ending.rs`: a leader's part in a promotion.

mod cursor;
mod ending;
mod fetcher;
mod first_copy;
mod last_batch;
mod link;
mod peek;
mod progress;
mod quota;
mod routes;
mod scan;
mod session;
mod tombstones;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, OptionFuture};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use ottla_admin::mirrors::Problem;
use ottla_base::{PartitionIndex, TopicId};
use ottla_metadata::{Image, Mirror, TopicState};
use ottla_net::timer::{self, Instant};
use ottla_replica::Partition;

use self::cursor::Cursor;
pub(crate) use self::ending::promote_partitions;
use self::fetcher::{Fetcher, FetcherId};
pub(crate) use self::last_batch::contradicts;
use self::link::Link;
pub(crate) use self::progress::ProgressTable;
use self::routes::Routes;
use crate::context::Context;
use crate::health::Subject;
use crate::selection::Matcher;
use crate::topics::confirm_policies;

/// The interval between look-ups of the source's leaders while all is well, and its minimum.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);
const REFRESH_INTERVAL_MIN: Duration = Duration::from_millis(500);

/// A partition of this cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct PartitionId {
    topic_id: TopicId,
    partition: PartitionIndex,
}

impl PartitionId {
    fn of(replica: &Partition) -> PartitionId {
        PartitionId { topic_id: replica.topic_id(), partition: replica.topic_partition().partition }
    }
}

/// Copies the partitions of `mirror` for as long as the future lives.
pub(crate) async fn run(context: Arc<Context>, mirror: Arc<Mirror>) {
    let source = loop {
        match context.sources.client(&mirror.spec.source) {
            Ok(source) => break source,
            Err(problem) => context.health.set_problems(mirror.mirror_id, Subject::Records, vec![problem]),
        }
        timer::sleep(REFRESH_INTERVAL).await;
    };
    context.health.set_problems(mirror.mirror_id, Subject::Records, Vec::new());

    let _policies = context.scope.spawn_owned(confirm_policies(context.clone(), mirror.clone()));
    let link = Arc::new(Link::new(context, mirror, source));
    let _checks = link.context.scope.spawn_owned(first_copy::check_all(link.clone()));
    Copier::new(link).run().await;
}

/// Hands each partition to the fetcher of its leader in the source.
struct Copier {
    link: Arc<Link>,
    /// The selected topics. An alteration may have left others behind.
    selected: Option<Matcher>,
    /// The names of the topics of the partitions that have a cursor.
    adopted: BTreeMap<PartitionId, String>,
    routes: Routes,
    /// The number of look-ups that have changed `routes`.
    routes_version: u64,
    /// The cursors that have no leader in `routes`.
    unrouted: Vec<Cursor>,
    /// The cursors that wait for the next round of each fetcher.
    arrivals: BTreeMap<FetcherId, Vec<Cursor>>,
    /// The fetchers that are in a round, with the `routes_version` at its start.
    busy: BTreeMap<FetcherId, u64>,
    rounds: FuturesUnordered<BoxFuture<'static, Fetcher>>,
    refresh_at: Instant,
    refreshed_at: Option<Instant>,
}

impl Copier {
    fn new(link: Arc<Link>) -> Copier {
        Copier {
            selected: Matcher::new(&link.mirror.spec.topics).ok(),
            link,
            adopted: BTreeMap::new(),
            routes: Routes::default(),
            routes_version: 0,
            unrouted: Vec::new(),
            arrivals: BTreeMap::new(),
            busy: BTreeMap::new(),
            rounds: FuturesUnordered::new(),
            refresh_at: timer::now(),
            refreshed_at: None,
        }
    }

    async fn run(mut self) {
        let mut images = self.link.context.cluster.published().clone();
        let mut refresh = None;
        self.adopt();
        loop {
            self.start_fetchers();
            tokio::select! {
                biased;
                is_running = images.changed() => match is_running {
                    true => self.adopt(),
                    false => return,
                },
                Some(routes) = OptionFuture::from(refresh.as_mut()) => {
                    refresh = None;
                    self.on_refreshed(routes);
                }
                () = timer::sleep_until(self.refresh_at), if refresh.is_none() => refresh = self.begin_refresh(),
                Some(fetcher) = self.rounds.next() => self.on_round(fetcher),
            }
        }
    }

    /// Makes a cursor for each partition that needs one.
    fn adopt(&mut self) {
        let image = self.link.context.cluster.image();
        for mut gone in std::mem::take(&mut self.unrouted) {
            match gone.follow(&image) {
                true => self.unrouted.push(gone),
                false => drop(self.adopted.remove(&gone.id())),
            }
        }
        for cursor in self.new_cursors(&image) {
            self.adopted.insert(cursor.id(), cursor.topic().to_owned());
            self.place(cursor);
        }
    }

    fn new_cursors(&self, image: &Image) -> Vec<Cursor> {
        let context = &self.link.context;
        let mut cursors = Vec::new();
        for (topic, copy) in image.topics_of_mirror(self.link.mirror.mirror_id) {
            for (index, partition) in topic.indexed_partitions() {
                if copy.topic.state == TopicState::Mirroring
                    && partition.leader == Some(context.cluster.broker_id())
                    && copy.partition(index).failure.is_none()
                    && !self.adopted.contains_key(&PartitionId { topic_id: topic.topic_id, partition: index })
                    && self.selected.as_ref().is_none_or(|selected| selected.matches(topic.name.as_str()))
                    && let Ok(replica) = context.partitions.get_by_id(topic.topic_id, index)
                {
                    cursors.push(Cursor::new(replica, partition.leader_epoch, copy, &context.progress));
                }
            }
        }
        cursors
    }

    fn place(&mut self, mut cursor: Cursor) {
        match self.routes.assign(&mut cursor) {
            Some(leader) => {
                let id = FetcherId::of(leader, cursor.id(), self.link.mirror.spec.connections);
                self.arrivals.entry(id).or_default().push(cursor);
            }
            None => {
                self.unrouted.push(cursor);
                self.refresh_soon();
            }
        }
    }

    /// Starts the fetchers that have arrivals and do not exist yet.
    fn start_fetchers(&mut self) {
        for id in Vec::from_iter(self.arrivals.keys().filter(|id| !self.busy.contains_key(id)).cloned()) {
            self.begin_round(Fetcher::new(id, self.link.clone()));
        }
    }

    fn begin_round(&mut self, mut fetcher: Fetcher) {
        if let Some(arrivals) = self.arrivals.remove(&fetcher.id) {
            fetcher.take(arrivals);
        }
        if !fetcher.cursors.is_empty() {
            self.busy.insert(fetcher.id.clone(), self.routes_version);
            let bytes_max = self.link.response_bytes_max(self.busy.len() + self.arrivals.len());
            self.rounds.push(fetcher.round(bytes_max).boxed());
        }
    }

    fn on_round(&mut self, mut fetcher: Fetcher) {
        let adopted_before = self.adopted.len();
        for gone in fetcher.cursors.extract_if(.., |cursor| cursor.is_gone()) {
            self.adopted.remove(&gone.id());
        }
        if self.busy.remove(&fetcher.id) != Some(self.routes_version) {
            std::mem::take(&mut fetcher.cursors).into_iter().for_each(|cursor| self.place(cursor));
        }
        if std::mem::take(&mut fetcher.has_stale_routes) {
            self.refresh_soon();
        }
        if self.adopted.len() < adopted_before {
            // This broker may lead them again, in a later epoch.
            self.adopt();
        }
        self.begin_round(fetcher);
    }

    fn refresh_soon(&mut self) {
        let earliest = self.refreshed_at.map_or_else(timer::now, |last| last + REFRESH_INTERVAL_MIN);
        self.refresh_at = self.refresh_at.min(earliest);
    }

    /// Returns the look-up of the source's leaders, unless this broker leads nothing.
    fn begin_refresh(&mut self) -> Option<BoxFuture<'static, Result<Routes, Problem>>> {
        // A replica that could not be opened at first appears without a new image.
        self.adopt();
        self.refreshed_at = Some(timer::now());
        self.refresh_at = timer::now() + REFRESH_INTERVAL;
        let topics = BTreeSet::from_iter(self.adopted.values().cloned());
        if topics.is_empty() {
            self.note(None);
            return None;
        }
        let reports = Vec::from_iter(self.unrouted.iter().filter_map(Cursor::pending_report));
        let link = self.link.clone();
        Some(Box::pin(async move {
            link.report(reports).await;
            Routes::look_up(&link, topics).await
        }))
    }

    fn on_refreshed(&mut self, routes: Result<Routes, Problem>) {
        match routes {
            Ok(routes) => {
                self.note(routes.problem());
                self.routes_version += u64::from(routes != self.routes);
                self.routes = routes;
                let waiting = std::mem::take(&mut self.arrivals).into_values().flatten();
                let unplaced = Vec::from_iter(waiting.chain(std::mem::take(&mut self.unrouted)));
                unplaced.into_iter().for_each(|cursor| self.place(cursor));
            }
            Err(problem) => {
                self.unrouted.iter().for_each(|cursor| cursor.show(Some(problem.clone())));
                self.note(Some(problem));
                self.refreshed_at = Some(timer::now());
                self.refresh_soon();
            }
        }
    }

    fn note(&self, problem: Option<Problem>) {
        self.link.context.health.set_problems(self.link.mirror.mirror_id, Subject::Records, Vec::from_iter(problem));
    }
}
