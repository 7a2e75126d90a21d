//! [`Fetcher`]: one connection to a broker of the source, and the partitions that are copied over it.
//!
//! A round takes each cursor as far as it gets, with one request for each kind of step. This file has the steps that
//! prepare a copy, and `records.rs` the Fetch and its appends.

mod records;

use std::sync::Arc;
use std::time::Duration;

use ottla_admin::mirrors::Problem;
use ottla_base::{Lane, LeaderEpoch, Offset};
use ottla_client::BrokerClient;
use ottla_metadata::{CopyFailure, CopyReport, CopyStart, SourceEpoch};
use ottla_net::transport::Endpoint;
use ottla_net::{Backoff, offload, timer};
use ottla_replica::MirrorPosition;

use super::PartitionId;
use super::cursor::{Cursor, Step};
use super::link::Link;
use super::quota::Pace;
use super::session::{Naming, Session};
use super::{last_batch, peek};
use crate::problem;
use crate::queries::{self, LogEnd, Target};

/// Names a fetcher of a mirror.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FetcherId {
    broker: Endpoint,
    number: u32,
}

/// A connection and its partitions.
pub(super) struct Fetcher {
    pub(super) id: FetcherId,
    pub(super) cursors: Vec<Cursor>,
    /// True after an error that a new leader or a new topic would explain.
    pub(super) has_stale_routes: bool,
    link: Arc<Link>,
    connection: Option<BrokerClient>,
    session: Session,
    pace: Pace,
    /// The metadata offset that the cursors have followed; `None` if some may not have.
    followed: Option<Offset>,
    backoff: Backoff,
}

impl FetcherId {
    /// The fetcher for a partition whose leader is `broker`. The partitions of a topic take turns.
    pub(super) fn of(broker: Endpoint, id: PartitionId, connections: u16) -> FetcherId {
        let first = u32::from(id.topic_id.0.0[15]);
        FetcherId { broker, number: first.wrapping_add(id.partition.0.cast_unsigned()) % u32::from(connections) }
    }
}

impl Fetcher {
    pub(super) fn new(id: FetcherId, link: Arc<Link>) -> Fetcher {
        Fetcher {
            pace: link.pace(&id.broker),
            id,
            cursors: Vec::new(),
            has_stale_routes: false,
            link,
            connection: None,
            session: Session::default(),
            followed: None,
            backoff: new_backoff(),
        }
    }

    pub(super) fn take(&mut self, cursors: Vec<Cursor>) {
        self.cursors.extend(cursors);
        self.followed = None;
    }

    /// Runs one round, with a response of about `bytes_max` at most.
    pub(super) async fn round(mut self, bytes_max: usize) -> Fetcher {
        match self.try_round(bytes_max).await {
            Ok(()) => self.backoff = new_backoff(),
            Err(problem) => {
                (self.connection, self.session, self.has_stale_routes) = (None, Session::default(), true);
                self.cursors.iter_mut().for_each(|cursor| cursor.retry(Some(problem.clone())));
                self.pace.end_turn();
                self.backoff.wait().await;
            }
        }
        self
    }

    async fn try_round(&mut self, bytes_max: usize) -> Result<(), Problem> {
        self.follow_image();
        let broker = self.connect().await?;
        self.locate(&broker).await?;
        self.confirm_empty(&broker).await?;
        self.diagnose(&broker).await?;
        self.report_steps().await;
        self.align().await;
        self.verify(&broker).await?;
        self.compare(&broker).await?;
        self.copy(&broker, bytes_max).await
    }

    async fn connect(&mut self) -> Result<BrokerClient, Problem> {
        if let Some(broker) = &self.connection {
            return Ok(broker.clone());
        }
        let opened = self.link.source.dedicated_connection(&self.id.broker).await;
        Ok(self.connection.insert(opened.map_err(|error| problem::of_broker(&error))?).clone())
    }

    fn follow_image(&mut self) {
        let image = self.link.context.cluster.image();
        if self.followed.replace(image.metadata_offset) != Some(image.metadata_offset) {
            for cursor in &mut self.cursors {
                cursor.follow(&image);
            }
        }
    }

    async fn locate(&mut self, broker: &BrokerClient) -> Result<(), Problem> {
        let cursors = due(&mut self.cursors, |step| *step == Step::Locate);
        if cursors.is_empty() {
            return Ok(());
        }
        let starts = queries::offsets(broker, &targets(&cursors), LogEnd::Start).await?;
        let now = self.link.context.clock.wall();
        for (cursor, start) in cursors.into_iter().zip(starts) {
            match start {
                Ok(Offset::ZERO) => cursor.begin(CopyStart { offset: Offset::ZERO, base_offset: Offset::ZERO }, now),
                Ok(offset) => cursor.advance(Step::Probe(offset)),
                Err(error_code) => on_error(cursor, error_code, &mut self.has_stale_routes),
            }
        }
        Ok(())
    }

    async fn confirm_empty(&mut self, broker: &BrokerClient) -> Result<(), Problem> {
        let cursors = due(&mut self.cursors, |step| matches!(step, Step::ConfirmEmpty(_)));
        if cursors.is_empty() {
            return Ok(());
        }

        let now = self.link.context.clock.wall();
        let ends = queries::offsets(broker, &targets(&cursors), LogEnd::HighWatermark).await?;
        for (cursor, end) in cursors.into_iter().zip(ends) {
            let Step::ConfirmEmpty(offset) = cursor.step else { continue };
            match end {
                Ok(end) if end == offset => cursor.begin(CopyStart { offset, base_offset: offset }, now),
                Ok(_) => cursor.advance(Step::Probe(offset)),
                Err(error_code) => on_error(cursor, error_code, &mut self.has_stale_routes),
            }
        }
        Ok(())
    }

    async fn diagnose(&mut self, broker: &BrokerClient) -> Result<(), Problem> {
        let cursors = due(&mut self.cursors, |step| matches!(step, Step::Diagnose(_)));
        if cursors.is_empty() {
            return Ok(());
        }
        let starts = queries::offsets(broker, &targets(&cursors), LogEnd::Start).await?;
        let ends = queries::offsets(broker, &targets(&cursors), LogEnd::HighWatermark).await?;
        let image = self.link.context.cluster.image();
        for (cursor, offsets) in cursors.into_iter().zip(starts.into_iter().zip(ends)) {
            let Step::Diagnose(local) = cursor.step else { continue };
            let position = cursor.fetch_offset(local);
            match offsets {
                (Ok(log_start), _) if log_start > position && cursor.is_untouched => {
                    cursor.advance(Step::Probe(log_start))
                }
                (Ok(log_start), _) if log_start > position => cursor.on_overtaken(position, log_start, &image),
                (_, Ok(end)) if end < position => cursor.fail(CopyFailure::Truncated { end }),
                (Err(code), _) | (_, Err(code)) => on_error(cursor, code, &mut self.has_stale_routes),
                (Ok(_), Ok(_)) => cursor.retry(None),
            }
        }
        Ok(())
    }

    async fn report_steps(&mut self) {
        let mut reports = Vec::new();
        for cursor in due(&mut self.cursors, |step| matches!(step, Step::Report(_))) {
            reports.extend(cursor.pending_report());
            cursor.retry(None);
        }
        self.report(reports).await;
    }

    async fn report(&mut self, reports: Vec<CopyReport>) {
        if !reports.is_empty() {
            self.link.report(reports).await;
            self.follow_image();
        }
    }

    async fn align(&mut self) {
        let cursors = due(&mut self.cursors, |step| *step == Step::Align);
        if cursors.is_empty() {
            return;
        }
        let base_offset = |cursor: &Cursor| cursor.stored.start.map_or(Offset::ZERO, |start| start.base_offset);
        let logs = Vec::from_iter(cursors.iter().map(|it| (it.replica.clone(), it.leader_epoch, base_offset(it))));
        let now = self.link.context.clock.wall();
        let find =
            move || Vec::from_iter(logs.iter().map(|(log, epoch, base)| log.mirror_position(*epoch, *base, now)));
        let positions = offload(&*self.link.context.workers, Lane::Append, find).await;
        for (cursor, position) in cursors.into_iter().zip(positions) {
            match position {
                Ok(position) => cursor.advance(Step::Verify(position)),
                Err(error) => cursor.on_replica_error(&error),
            }
        }
    }

    async fn verify(&mut self, broker: &BrokerClient) -> Result<(), Problem> {
        let mut cursors = due(&mut self.cursors, |step| matches!(step, Step::Verify(_)));
        for unused in cursors.extract_if(.., |cursor| cursor.stored.source_epoch.is_none()) {
            if let Step::Verify(position) = unused.step {
                unused.on_verified(position);
            }
        }
        if cursors.is_empty() {
            return Ok(());
        }
        let epochs = cursors.iter().map(|it| it.stored.source_epoch.map_or(LeaderEpoch::NONE, |seen| seen.epoch));
        let asked = Vec::from_iter(targets(&cursors).into_iter().zip(epochs));
        let ends = queries::epoch_ends(broker, &asked).await?;
        for (cursor, end) in cursors.into_iter().zip(ends) {
            let (Step::Verify(position), Some(seen)) = (cursor.step.clone(), cursor.stored.source_epoch) else {
                continue;
            };
            let offset = cursor.fetch_offset(position);
            match end {
                // Kafka drops the epochs of a topic whose message format is lowered.
                Ok(found)
                    if found.epoch == LeaderEpoch::NONE
                        && peek::has_old_format(&self.link, broker, cursor, offset).await =>
                {
                    cursor.fail(CopyFailure::OldFormat { position: offset })
                }
                Ok(found) if is_compacted_away(&self.link, broker, cursor, position, found).await => {
                    cursor.on_verified(position)
                }
                Ok(found) => cursor.on_epoch_end(position, seen, found),
                Err(error_code) => cursor.retry(Some(problem::of_code(error_code))),
            }
            self.has_stale_routes |= !matches!(cursor.step, Step::Compare(_));
        }
        Ok(())
    }

    async fn compare(&mut self, broker: &BrokerClient) -> Result<(), Problem> {
        let naming = Naming::choose(broker, &self.cursors);
        let cursors = due(&mut self.cursors, |step| matches!(step, Step::Compare(_)));
        if cursors.is_empty() {
            return Ok(());
        }
        last_batch::compare(&self.link, broker, naming, cursors).await
    }
}

/// True if the source's leader does not know the stored epoch only because no record of it is left. Kafka's replicas
/// learn the epochs from the batches that they copy, and its compaction may remove all of an epoch.
async fn is_compacted_away(
    link: &Link,
    broker: &BrokerClient,
    cursor: &Cursor,
    position: MirrorPosition,
    found: SourceEpoch,
) -> bool {
    let is_compacted = cursor.replica.config().rules.is_compacted;
    let Some(seen) = cursor.stored.source_epoch.filter(|seen| is_compacted && found.epoch < seen.epoch) else {
        return false;
    };
    let next = peek::batches(link, broker, cursor, seen.offset, 1).await.unwrap_or_default();
    next.first().is_some_and(|it| it.leader_epoch > seen.epoch && it.base_offset >= cursor.fetch_offset(position))
}

fn new_backoff() -> Backoff {
    Backoff::new(Duration::from_millis(50), Duration::from_secs(1))
}

/// The cursors whose step is due and `is_wanted`.
fn due(cursors: &mut [Cursor], is_wanted: impl Fn(&Step) -> bool) -> Vec<&mut Cursor> {
    let now = timer::now();
    cursors.iter_mut().filter(|cursor| cursor.due_step(now).is_some_and(&is_wanted)).collect()
}

fn targets<'a>(cursors: &'a [&mut Cursor]) -> Vec<Target<'a>> {
    cursors.iter().map(|cursor| cursor.target()).collect()
}

fn on_error(cursor: &mut Cursor, error_code: i16, has_stale_routes: &mut bool) {
    cursor.retry(Some(problem::of_code(error_code)));
    *has_stale_routes = true;
}
