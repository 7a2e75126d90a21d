//! [`Watcher`]: finds the events of a long life in the node's files and metrics.
//!
//! It knows only that an event has happened between two of its looks, so the times of events are up to a second too wide.

use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::Window;
use super::side_topics::SideTopics;
use super::timeline::{Event, Kind};
use crate::cluster::Server;
use crate::load::backup::Metrics;
use crate::topic::Topic;

const LOOK_INTERVAL: Duration = Duration::from_millis(250);
const LOOKS_PER_SCRAPE: u32 = 4;

const FIRST_SEGMENT: &str = "00000000000000000000.log";
/// The number of partitions in which the beginning of a [`Sweep`] is looked for.
const SAMPLED_PARTITIONS: usize = 10;

/// A log that has shrunk by this much was compacted.
const COMPACTED_BYTES_MIN: u64 = 1 << 20;
/// A sync of the cached topic makes at least so many records durable, which is its load of a second.
const SYNCED_RECORDS_MIN: u64 = 5_000;

pub(super) struct Watcher<'a> {
    topic: &'a Topic<'a>,
    sides: &'a SideTopics<'a>,
    sweeps: [Sweep; 3],
    /// The events other than the sweeps.
    events: Vec<Event>,

    looked_at: Instant,
    compacted_bytes: u64,
    newest_snapshot: Option<String>,

    scraped_at: Instant,
    backup_age_seconds: f64,
    /// The durable records of the cached topic after its last sync.
    synced_records: u64,
}

/// An event that passes over all partitions of the workload.
struct Sweep {
    kind: Kind,
    /// Tells from the names of a partition's files whether it has had the event.
    has_passed: fn(&[String]) -> bool,
    /// The number of partitions, from the first on, that have had it.
    passed: usize,
    during: Option<Range<Instant>>,
}

impl<'a> Watcher<'a> {
    /// Each partition of `topic` must have a record.
    pub(super) fn new(topic: &'a Topic<'a>, sides: &'a SideTopics<'a>) -> Watcher<'a> {
        let sweeps = [
            Sweep::new(Kind::Roll, |files| files.iter().any(|name| name.ends_with(".log") && name != FIRST_SEGMENT)),
            Sweep::new(Kind::Retention, |files| !files.iter().any(|name| name == FIRST_SEGMENT)),
            Sweep::new(Kind::Removal, |files| !files.iter().any(|name| name.starts_with(FIRST_SEGMENT))),
        ];
        Watcher {
            topic,
            sides,
            sweeps,
            events: Vec::new(),
            looked_at: Instant::now(),
            compacted_bytes: 0,
            newest_snapshot: newest_snapshot(&sides.bulk),
            scraped_at: Instant::now(),
            backup_age_seconds: 0.0,
            synced_records: 0,
        }
    }

    /// Returns once the window is over.
    pub(super) fn watch(&mut self, window: &Window) -> Result<()> {
        window.repeat(LOOK_INTERVAL, |number| {
            self.look_at_files();
            if number.is_multiple_of(LOOKS_PER_SCRAPE) { self.scrape() } else { Ok(()) }
        })?;

        self.look_at_files();
        self.scrape()
    }

    pub(super) fn events(&self) -> Vec<Event> {
        let sweeps = self.sweeps.iter().filter_map(Sweep::event);
        sweeps.chain(self.events.iter().cloned()).collect()
    }

    /// Errors: an event has not happened.
    pub(super) fn check(&self) -> Result<()> {
        let partitions = self.topic.partitions;
        for Sweep { kind, passed, .. } in &self.sweeps {
            // A disk that discards freed blocks may still be removing files at the end of a short window.
            let required = if *kind == Kind::Removal { 1 } else { partitions };
            ensure!(*passed >= required, "{kind}: it has reached only {passed} of {partitions} partitions");
        }

        let mut required = vec![Kind::Compaction];
        if self.is_ottla() {
            required.extend([Kind::Snapshot, Kind::CachedSync, Kind::RestorePoint]);
        }
        for kind in required {
            ensure!(self.events.iter().any(|event| event.kind == kind), "{kind}: the window has none");
        }
        Ok(())
    }

    fn is_ottla(&self) -> bool {
        matches!(self.topic.cluster.server, Server::Ottla { .. })
    }

    fn look_at_files(&mut self) {
        let since = std::mem::replace(&mut self.looked_at, Instant::now());
        for sweep in &mut self.sweeps {
            sweep.follow(self.topic, since);
        }

        let compacted_bytes = log_bytes(&self.sides.compacted);
        if compacted_bytes + COMPACTED_BYTES_MIN < self.compacted_bytes {
            self.events.push(Event::since(since, Kind::Compaction));
        }
        self.compacted_bytes = compacted_bytes;

        let snapshot = newest_snapshot(&self.sides.bulk);
        if snapshot > self.newest_snapshot {
            self.events.push(Event::since(since, Kind::Snapshot));
            self.newest_snapshot = snapshot;
        }
    }

    fn scrape(&mut self) -> Result<()> {
        if !self.is_ottla() {
            return Ok(());
        }

        // Read first, so that later records cannot pass for durable ones.
        let cached_records = self.sides.cached_records();
        let since = std::mem::replace(&mut self.scraped_at, Instant::now());
        let metrics = Metrics::read(self.topic.cluster)?;

        let synced_records = cached_records.saturating_sub(metrics.value("ottla_records_not_durable")? as u64);
        if synced_records >= self.synced_records + SYNCED_RECORDS_MIN {
            self.events.push(Event::since(since, Kind::CachedSync));
            self.synced_records = synced_records;
        }

        // The age falls when a point is complete, and counts from its beginning.
        let age_seconds = metrics.value("ottla_backup_age_seconds")?;
        if age_seconds < self.backup_age_seconds {
            let began_at = Instant::now() - Duration::from_secs_f64(age_seconds);
            self.events.push(Event::since(began_at, Kind::RestorePoint));
        }
        self.backup_age_seconds = age_seconds;
        Ok(())
    }
}

impl Sweep {
    fn new(kind: Kind, has_passed: fn(&[String]) -> bool) -> Sweep {
        Sweep { kind, has_passed, passed: 0, during: None }
    }

    /// Notes the progress `since` the last look. It lists each directory about once, to leave the cores to the node.
    fn follow(&mut self, topic: &Topic<'_>, since: Instant) {
        let has_passed = |partition| (self.has_passed)(&file_names(&topic.partition_directory(0, partition)));
        let has_begun = || self.during.is_some() || (0..SAMPLED_PARTITIONS).any(has_passed);
        if self.passed == topic.partitions || !has_begun() {
            return;
        }

        let further = (self.passed..topic.partitions).take_while(|partition| has_passed(*partition)).count();
        self.passed += further;

        let began_at = self.during.as_ref().map_or(since, |during| during.start);
        self.during = Some(began_at..Instant::now());
    }

    fn event(&self) -> Option<Event> {
        Some(Event { kind: self.kind, during: self.during.clone()? })
    }
}

fn file_names(directory: &Path) -> Vec<String> {
    let entries = directory.read_dir().into_iter().flatten().flatten();
    entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

/// The size of partition 0.
fn log_bytes(topic: &Topic<'_>) -> u64 {
    topic.segments(0).iter().filter_map(|path| path.metadata().ok()).map(|metadata| metadata.len()).sum()
}

/// The producer snapshot of partition 0 that has the highest offset.
fn newest_snapshot(topic: &Topic<'_>) -> Option<String> {
    let names = file_names(&topic.directory(0)).into_iter();
    names.filter(|name| name.ends_with(".snapshot")).max()
}
