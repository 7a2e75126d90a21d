//! A long life: the standard workload on one node, while the events of a week pass within the window.
//!
//! The workload's segments all roll in the middle of the window, and retention deletes them soon after. The [`side_topics`] cause the
//! other events, the [`watcher`] confirms each of them, and the [`timeline`] relates them to the slowest acknowledgements.
//!
//! Every interval that has a setting is a share of the window. That of the syncs of cached topics has none, hence [`SECONDS_MIN`].

mod side_topics;
mod timeline;
mod watcher;

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use self::side_topics::SideTopics;
use self::timeline::{Event, Timeline};
use self::watcher::Watcher;
use super::consumer::Consumed;
use super::join;
use super::keyed::{Workload, add_latencies};
use super::producer::Produced;
use crate::case::{Acks, STANDARD};
use crate::cluster::Cluster;
use crate::data::DataDirectory;
use crate::meter::Meter;
use crate::metric::{Metric, Round, milliseconds};
use crate::options::Turn;
use crate::topic::Topic;

/// The shortest window. A node syncs its cached topics a minute after its start, and the warm-up moves that into the window.
pub(crate) const SECONDS_MIN: f64 = 60.0;
const WARM_UP: Duration = Duration::from_secs(5);

/// The longest that a thread sleeps beyond the end of the window.
const SLEEP_MAX: Duration = Duration::from_millis(100);

/// The time in which the workload runs.
struct Window {
    start: Instant,
    length: Duration,
    is_over: AtomicBool,
}

/// The outcome of a window.
struct Life {
    start: Instant,
    produced: Produced,
    consumed: Consumed,
    /// The creations and deletions of topics.
    churn: Vec<Event>,
}

/// The settings with which Ottla and Kafka look for work often enough in a window of `seconds`.
pub(crate) fn settings(seconds: f64) -> Vec<String> {
    let length = Duration::from_secs_f64(seconds);
    vec![
        format!("log.retention.check.interval.ms={}", (length / 30).as_millis()),
        format!("log.cleaner.backoff.ms={}", (length / 40).as_millis()),
    ]
}

/// Takes the turn of a build of Ottla. Its bucket is in memory, since a real one does not share the node's disk.
pub(crate) fn take(turn: Turn<'_>, binary: &Path, parent: &DataDirectory, meter: &Meter) -> Result<Round> {
    let length = Duration::from_secs_f64(turn.seconds);
    let store = tempfile::tempdir_in("/dev/shm").context("create a directory for the bucket")?;

    let mut settings = settings(turn.seconds);
    settings.push(format!("log.segment.delete.delay.ms={}", (length / 30).as_millis()));
    settings.push(format!("backup.interval.ms={}", (length / 10).as_millis()));
    settings.push(format!("bucket.url=file://{}/bucket", store.path().display()));

    let cluster = Cluster::ottla(binary, turn.case, &settings, parent)?;
    measure(turn, &cluster, meter)
}

/// `cluster` must have the [`settings`]. Errors: an event did not happen.
pub(crate) fn measure(turn: Turn<'_>, cluster: &Cluster, meter: &Meter) -> Result<Round> {
    let length = Duration::from_secs_f64(turn.seconds);
    let sides = SideTopics::create(cluster, length)?;
    let topic = create_topic(cluster, turn.case.partitions, length)?;
    let mut workload = Workload::new(&topic, STANDARD)?;
    workload.drive(WARM_UP.as_secs_f64())?;

    let mut watcher = Watcher::new(&topic, &sides);
    let (life, mut usage) = meter.measure(&cluster.pids(), || live(&mut workload, &sides, &mut watcher, length))?;

    let mut events = watcher.events();
    events.extend(life.churn);
    let timeline = Timeline::new(life.start, &life.produced.waits, &usage.stalls, events);
    eprint!("{timeline}");
    watcher.check()?;

    usage.add(Metric::RecordsPerS, life.produced.latency.len() as f64 / usage.seconds);
    usage.add(Metric::LongestMs, milliseconds(timeline.longest()));
    usage.add(Metric::BeyondProbeMs, milliseconds(timeline.longest_beyond_probe()));
    add_latencies(&mut usage, &life.produced, &life.consumed);
    Ok(usage.round)
}

/// Creates the workload's topic. Its segments age from the warm-up on, and roll once within the window.
fn create_topic(cluster: &Cluster, partitions: usize, length: Duration) -> Result<Topic<'_>> {
    let segment_ms = (WARM_UP + length / 2).as_millis().to_string();
    let retention_ms = (length / 6).as_millis().to_string();
    let configs = [("segment.ms", segment_ms.as_str()), ("retention.ms", retention_ms.as_str())];
    Topic::create_with(cluster, partitions, 1, Acks::Defaults, &configs)
}

fn live(
    workload: &mut Workload<'_>,
    sides: &SideTopics<'_>,
    watcher: &mut Watcher<'_>,
    length: Duration,
) -> Result<Life> {
    let window = Window { start: Instant::now(), length, is_over: AtomicBool::new(false) };
    thread::scope(|scope| {
        let cached = scope.spawn(|| sides.feed_cached(&window));
        let bulk = scope.spawn(|| sides.feed_bulk(&window));
        let compacted = scope.spawn(|| sides.feed_compacted(&window));
        let churn = scope.spawn(|| sides.come_and_go(&window));
        let watching = scope.spawn(|| watcher.watch(&window));

        let driven = workload.drive(length.as_secs_f64());
        window.is_over.store(true, Ordering::Relaxed);
        let (produced, consumed) = driven?;

        join(cached).context("write to the cached topic")?;
        join(bulk).context("write to the bulk topic")?;
        join(compacted).context("write to the compacted topic")?;
        join(watching).context("watch for events")?;
        let churn = join(churn).context("create and delete topics")?;
        Ok(Life { start: window.start, produced, consumed, churn })
    })
}

impl Window {
    /// Calls `step` with its number in the middle of each `interval`, until the window is over. Late steps catch up.
    fn repeat(&self, interval: Duration, mut step: impl FnMut(u32) -> Result<()>) -> Result<()> {
        let mut number = 0;
        while !self.is_over.load(Ordering::Relaxed) {
            let due = self.start + interval * number + interval / 2;
            let pause = due.saturating_duration_since(Instant::now());
            if pause.is_zero() {
                step(number)?;
                number += 1;
            } else {
                thread::sleep(pause.min(SLEEP_MAX));
            }
        }
        Ok(())
    }
}
