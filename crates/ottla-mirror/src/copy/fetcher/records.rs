//! The part of a round that moves records: Fetch, then the checks, then the appends.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use ottla_admin::mirrors::{Problem, ProblemKind};
use ottla_base::{Lane, Offset, Timestamp};
use ottla_client::BrokerClient;
use ottla_metadata::{CopyEvent, CopyFailure, CopyStart};
use ottla_net::offload;
use ottla_net::timer::{self, Instant};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::FetchResponse;
use ottla_protocol::messages::fetch_response::PartitionData;
use ottla_records::{EndTxnMarker, Malformed};

use super::{Fetcher, on_error};
use crate::copy::cursor::{Cursor, Step};
use crate::copy::link::RESPONSE_BYTES_MAX;
use crate::copy::scan::{Scan, headers};
use crate::copy::session::{self, Key, Naming, Session, Wanted};
use crate::copy::tombstones;
use crate::problem;
use crate::sources::CLIENT_ID;

/// The time for which the source holds a Fetch that finds no records, and the least if other partitions have work.
const WAIT_MAX: Duration = Duration::from_millis(500);
const WAIT_MIN: Duration = Duration::from_millis(20);

/// The time for a response. It may be large, and the link slow. A broker that hangs is given up sooner.
const FETCH_TIMEOUT: Duration = Duration::from_secs(120);

/// The time for which a round waits for our followers before it goes on without their partitions.
const REPLICATION_WAIT: Duration = Duration::from_millis(100);

/// The shortest round of a fetcher that has caught up, so that a trickle of records shares requests and syncs.
const ROUND_MIN: Duration = Duration::from_millis(10);

/// The size of a probe, which needs one header. The first partition in a response gets a whole batch of any size.
const PROBE_BYTES: usize = 64 << 10;

/// The complete batches that were fetched for a cursor.
struct Fetched {
    cursor: usize,
    records: Bytes,
    scan: Option<Scan>,
}

impl Fetcher {
    pub(super) async fn copy(&mut self, broker: &BrokerClient, bytes_max: usize) -> Result<(), Problem> {
        let bytes_max = bytes_max.min(self.pace.wait_for_turn().await);
        self.await_followers().await;
        let (began, asked_at) = (timer::now(), self.link.context.clock.wall());
        let naming = Naming::choose(broker, &self.cursors);
        let (indexes, wanted): (Vec<usize>, Vec<(Key, Wanted)>) = (self.cursors.iter().enumerate())
            .filter_map(|(index, cursor)| Some((index, (naming.key(cursor), wanted(cursor, began)?))))
            .unzip();
        let wait = self.wait(began);
        if wanted.is_empty() {
            self.pace.end_turn();
            timer::sleep(wait).await;
            return Ok(());
        }
        let Some(response) = self.fetch(broker, naming, &wanted, bytes_max, wait).await? else { return Ok(()) };
        // A throttled response has no partitions, whatever has changed.
        let is_complete = response.throttle_time_ms == 0;
        let throttled_until =
            timer::now() + Duration::from_millis(u64::try_from(response.throttle_time_ms).unwrap_or(0));
        let mut partitions = session::partitions_of(response);
        let bytes = partitions.values().filter_map(|data| data.records.as_ref()).map(Bytes::len).sum();
        self.note_quota(bytes, !is_complete && partitions.is_empty());
        let mut fetched = Vec::new();
        for (index, (key, _)) in indexes.into_iter().zip(&wanted) {
            match partitions.remove(key) {
                None if !is_complete => {}
                // The session has told its high watermark to a probe or an earlier cursor, and does not repeat it.
                None if self.cursors[index].observations.source_end().is_none() => self.session.restart(),
                data => fetched.extend(self.on_partition(index, data, asked_at)),
            }
        }
        self.check_tombstones(broker, &mut fetched, asked_at).await;
        self.store_news(&mut fetched).await;
        self.append(fetched).await;
        let paced_until = if bytes < bytes_max / 2 { began + ROUND_MIN } else { began };
        self.rest_until(self.link.throttle(bytes).max(throttled_until).max(paced_until)).await;
        Ok(())
    }

    fn note_quota(&mut self, bytes: usize, may_be_emptied: bool) {
        if !may_be_emptied {
            self.pace.on_served(bytes);
        } else if self.pace.on_emptied() {
            let problem = Problem::new(
                ProblemKind::Other,
                format!("the source's quota lets no records through: raise it for {CLIENT_ID}"),
            );
            self.cursors.iter().for_each(|cursor| cursor.show(Some(problem.clone())));
        }
    }

    async fn rest_until(&mut self, until: Instant) {
        let rest = until.saturating_duration_since(timer::now());
        if rest > WAIT_MAX {
            self.cursors.iter().for_each(|cursor| cursor.observations.on_throttled(rest));
        }
        if !rest.is_zero() {
            timer::sleep_until(until).await;
        }
    }

    /// Holds the copy to the pace of our followers and disks, with one append in flight behind the one that they have.
    async fn await_followers(&mut self) {
        let blocked = self.cursors.iter().filter(|it| matches!(it.step, Step::Copy(_)) && is_blocked(it));
        let waits = Vec::from_iter(blocked.map(|cursor| cursor.replica.wait_for_high_watermark(cursor.awaited)));
        if waits.is_empty() || timer::timeout(REPLICATION_WAIT, join_all(waits)).await.is_ok() {
            return;
        }
        for cursor in self.cursors.iter_mut().filter(|it| matches!(it.step, Step::Copy(_)) && is_blocked(it)) {
            if let Err(error) = cursor.replica.check_in_sync_replicas() {
                cursor.on_replica_error(&error);
            }
        }
    }

    /// The time until a partition that is not in the Fetch needs another round.
    fn wait(&self, now: Instant) -> Duration {
        let idle = self.cursors.iter().filter(|cursor| wanted(cursor, now).is_none());
        let next = idle.map(|cursor| cursor.delayed_until(now).unwrap_or(now)).min();
        next.map_or(WAIT_MAX, |next| next.duration_since(now).clamp(WAIT_MIN, WAIT_MAX))
    }

    /// Returns `None` if the source has dropped the session.
    async fn fetch(
        &mut self,
        broker: &BrokerClient,
        naming: Naming,
        wanted: &[(Key, Wanted)],
        bytes_max: usize,
        wait: Duration,
    ) -> Result<Option<FetchResponse>, Problem> {
        let request = self.session.request(naming, wanted).with_max_bytes(bytes_max as i32);
        let request = request.with_max_wait_ms(wait.as_millis() as i32);
        let response = broker.call_within(FETCH_TIMEOUT, naming.versions(), &request).await;
        let response = response.map_err(|error| problem::of_broker(&error))?;
        match ErrorCode::from_code(response.error_code) {
            Some(ErrorCode::None) => {
                self.session.on_response(&response);
                Ok(Some(response))
            }
            Some(ErrorCode::FetchSessionIdNotFound | ErrorCode::InvalidFetchSessionEpoch)
                if request.session_id != 0 =>
            {
                self.session = Session::default();
                Ok(None)
            }
            _ => Err(problem::of_code(response.error_code)),
        }
    }

    /// Takes a partition's part of the response, which has none if nothing has changed.
    fn on_partition(&mut self, index: usize, data: Option<PartitionData>, asked_at: Timestamp) -> Option<Fetched> {
        let cursor = &mut self.cursors[index];
        match (data.as_ref().map_or(0, |data| data.error_code), &cursor.step) {
            (0, _) => {}
            (code, Step::Copy(position)) if code == ErrorCode::OffsetOutOfRange.code() => {
                cursor.advance(Step::Diagnose(*position));
                return None;
            }
            (code, Step::Probe(_)) if code == ErrorCode::OffsetOutOfRange.code() => {
                cursor.advance(Step::Locate);
                return None;
            }
            (code, _) => {
                on_error(cursor, code, &mut self.has_stale_routes);
                return None;
            }
        }
        let source_end = data.as_ref().map(|data| Offset(data.high_watermark));
        // Without an id, that is the only sign of a topic that was created again.
        if cursor.source_topic_id.is_none() && source_end.is_some() && source_end < cursor.observations.source_end() {
            cursor.observations.forget_source_end();
            cursor.retry(None);
            return None;
        }
        if let Some(data) = &data {
            cursor.source_log_start = Offset(data.log_start_offset.max(0));
        }
        let records = data.and_then(|data| data.records).unwrap_or_default();
        let scan = scan(cursor, &records, source_end)?;
        match cursor.step {
            Step::Probe(offset) => {
                if let Some(scan) = scan {
                    cursor.begin(CopyStart { offset, base_offset: scan.base_offset.min(offset) }, asked_at);
                } else if source_end.is_some_and(|end| end <= offset) {
                    cursor.advance(Step::ConfirmEmpty(offset));
                }
                None
            }
            Step::Copy(position) if scan.is_some_and(|scan| scan.base_offset < position.offset) => {
                // A batch of the source spans the end of one of ours, so it is not the log that was copied.
                cursor.fail(CopyFailure::Truncated { end: position.offset });
                None
            }
            _ => {
                let is_caught_up = cursor.stored.start.zip(source_end).is_some_and(|(start, end)| end <= start.offset);
                cursor.is_untouched &= scan.is_none() && !is_caught_up;
                let (replica, now) = (&cursor.replica, timer::now());
                let is_empty = replica.log_start_offset() == replica.log().log_end_offset();
                cursor.observations.on_leader(cursor.source_leader_epoch, is_empty);
                let caught_up_at = cursor.observations.on_response(source_end, replica.high_watermark(), asked_at, now);
                cursor.intact_at = cursor.intact_at.max(if is_empty { Some(asked_at) } else { caught_up_at });
                Some(Fetched { cursor: index, records: records.slice(..scan.map_or(0, |scan| scan.len)), scan })
            }
        }
    }

    /// Drops the records of the partitions whose gaps may be tombstones that they need.
    async fn check_tombstones(&mut self, broker: &BrokerClient, all: &mut Vec<Fetched>, asked_at: Timestamp) {
        let now = self.link.context.clock.wall();
        for fetched in all.iter().filter(|fetched| fetched.scan.is_some_and(|scan| scan.has_gaps)) {
            let cursor = &mut self.cursors[fetched.cursor];
            if let Step::Copy(position) = cursor.step
                && tombstones::is_overdue(cursor, now)
            {
                match tombstones::source_has_all(&self.link, broker, cursor, position.offset).await {
                    Ok(true) => cursor.intact_at = Some(asked_at),
                    Ok(false) => cursor.fail(CopyFailure::TombstonesMissed),
                    Err(problem) => cursor.retry(Some(problem)),
                }
            }
        }
        all.retain(|fetched| matches!(self.cursors[fetched.cursor].step, Step::Copy(_)));
    }

    /// Stores new epochs and producer resets of the source in the metadata, and drops the records of those that are not there afterwards.
    async fn store_news(&mut self, all: &mut Vec<Fetched>) {
        let mut reports = Vec::new();
        for fetched in &*all {
            let cursor = &self.cursors[fetched.cursor];
            let events = fetched.news(cursor).into_iter().chain(tombstones::due_report(cursor));
            reports.extend(events.map(|event| cursor.report(event)));
        }
        self.report(reports).await;
        all.retain(|fetched| {
            let cursor = &mut self.cursors[fetched.cursor];
            if !fetched.news(cursor).is_empty() {
                cursor.retry(Some(Problem::new(ProblemKind::Other, "the controller of this cluster does not respond")));
            }
            matches!(cursor.step, Step::Copy(_))
        });
    }

    async fn append(&mut self, all: Vec<Fetched>) {
        let mut appends = Vec::new();
        let mut of_appends = Vec::new();
        let is_deletion_paused = self.link.context.cluster.image().is_deletion_paused();
        for Fetched { cursor: index, records, scan } in all {
            let cursor = &mut self.cursors[index];
            let Step::Copy(position) = cursor.step else { continue };
            let log_starts = cursor.log_starts_to_follow(is_deletion_paused);
            if records.is_empty() && log_starts.is_none() {
                cursor.on_appended(position, position);
                continue;
            }
            appends.push((cursor.replica.clone(), position, records, log_starts));
            of_appends.push((index, position, scan));
        }
        let Some(&(last, ..)) = of_appends.last() else { return };
        let now = self.link.context.clock.wall();
        let append = move || {
            Vec::from_iter(appends.into_iter().map(|(replica, position, records, log_starts)| {
                // The log start comes first, because it may free the disk space for the records.
                log_starts
                    .map_or(Ok(()), |(source, own)| replica.follow_log_start(position.leader_epoch, source, own))?;
                if records.is_empty() { Ok(position) } else { replica.append_mirrored(position, records, now) }
            }))
        };
        let results = offload(&*self.link.context.workers, Lane::Append, append).await;
        for ((index, before, scan), result) in of_appends.into_iter().zip(results) {
            let cursor = &mut self.cursors[index];
            match result {
                Ok(after) => {
                    scan.iter().for_each(|scan| cursor.observations.on_copied(scan.timestamp));
                    cursor.on_appended(before, after);
                }
                Err(error) => cursor.on_replica_error(&error),
            }
        }
        // A broker that keeps no session fills its response in the order of the request.
        self.cursors.rotate_left(last + 1);
    }
}

impl Fetched {
    /// The reports that must be stored before the records are appended.
    fn news(&self, cursor: &Cursor) -> Vec<CopyEvent> {
        let mut news = Vec::from_iter(self.new_epoch(cursor));
        let resets = headers(&self.records).filter(EndTxnMarker::is_producer_reset).map(|header| header.base_offset);
        news.extend(resets.filter(|offset| cursor.stored.is_new_reset(*offset)).map(CopyEvent::SawReset));
        if self.scan.is_some() && cursor.seam > cursor.stored.seam {
            news.extend(cursor.seam.map(CopyEvent::SawSeam));
        }
        news
    }

    /// The report of the records' epoch, unless that is stored.
    fn new_epoch(&self, cursor: &Cursor) -> Option<CopyEvent> {
        let seen = self.scan?.epoch?;
        cursor.stored.source_epoch.is_none_or(|stored| stored.epoch < seen.epoch).then_some(CopyEvent::SawEpoch(seen))
    }
}

fn is_blocked(cursor: &Cursor) -> bool {
    cursor.replica.high_watermark() < cursor.awaited
}

/// The cursor's part of a Fetch at `now`.
fn wanted(cursor: &Cursor, now: Instant) -> Option<Wanted> {
    let (offset, bytes_max) = match cursor.due_step(now)? {
        Step::Probe(offset) => (*offset, PROBE_BYTES),
        Step::Copy(position) if !is_blocked(cursor) => (cursor.fetch_offset(*position), RESPONSE_BYTES_MAX),
        _ => return None,
    };
    Some(Wanted { offset, leader_epoch: cursor.source_leader_epoch, bytes_max })
}

/// Scans the `records` of `cursor`. Returns `None` if they are unusable, and the cursor has been told.
fn scan(cursor: &mut Cursor, records: &[u8], source_end: Option<Offset>) -> Option<Option<Scan>> {
    let position = match cursor.step {
        Step::Probe(offset) => offset,
        Step::Copy(position) => cursor.fetch_offset(position),
        _ => return None,
    };
    let damage = match Scan::of(records, position) {
        // The CRC does not cover the base offset.
        Ok(Some(scan)) if source_end.is_some_and(|end| scan.last_base_offset >= end) => {
            format!("a batch begins at {}, beyond the high watermark", scan.last_base_offset)
        }
        Ok(scan) => return Some(scan),
        Err(Malformed::Magic(0 | 1)) => {
            cursor.fail(CopyFailure::OldFormat { position });
            return None;
        }
        Err(malformed) => malformed.to_string(),
    };
    let message = format!("the source's records from offset {position} on are damaged: {damage}");
    cursor.retry(Some(Problem::new(ProblemKind::Other, message)));
    None
}
