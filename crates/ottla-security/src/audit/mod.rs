//! [`Audit`]: turns refusals and changes into JSON lines, which wait in memory until the node writes them.
//!
//! Anybody can cause refusals. So they are limited (`window.rs`), and have a [`Stream`] of their own from here to the disk, in which they
//! push out no change.

mod event;
mod window;

use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_base::{BrokerId, Clock, Timestamp, memory};
use ottla_net::timer;
use parking_lot::Mutex;
use serde::Serialize;
use serde_json::Value;
use tokio::sync::{Notify, watch};

pub use event::{Actor, Change, Refusal};
use window::Window;

/// The time for which repetitions of a refusal are counted before they get a line.
const WINDOW: Duration = Duration::from_secs(60);

/// The longest time that a response waits for its lines. Changes must stay possible without the log: one of them may repair it.
const WRITE_WAIT_MAX: Duration = Duration::from_secs(2);

/// The most bytes of lines that wait in one stream.
const QUEUE_BYTES_MAX: usize = 16 << 20;

/// The longest line, in bytes. It fits in a batch of a topic with default settings.
const LINE_BYTES_MAX: usize = 512 << 10;

/// The bytes that are kept of each text in a line that would be longer.
const CUT_TEXT_BYTES: usize = 8 << 10;

/// The audit log of a node. Clones share it. The default is switched off, and costs nothing.
#[derive(Clone, Debug, Default)]
pub struct Audit(Option<Arc<Shared>>);

/// One of the two parts of the audit log. Its number is that of its partition in a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stream {
    /// Each [`Change`].
    Changes = 0,
    /// Each [`Refusal`].
    Refusals = 1,
}

#[derive(Debug)]
struct Shared {
    node_id: BrokerId,
    clock: Arc<dyn Clock>,
    window: Mutex<Window>,
    /// Notified when the window has something.
    refused: Notify,
    /// The queue of each stream, and the signal that it has lines.
    queues: [(Mutex<Queue>, Notify); 2],
    lost: AtomicU64,
}

#[derive(Debug, Default)]
struct Queue {
    lines: Vec<String>,
    bytes: usize,
    /// The lines after `lines` that had no room.
    lost: u64,
    /// Dropped when `lines` are written.
    unwritten: watch::Sender<()>,
}

#[derive(Serialize)]
struct Line<'a, E> {
    time: String,
    node_id: i32,
    #[serde(flatten)]
    actor: Option<&'a Actor>,
    #[serde(flatten)]
    event: E,
    #[serde(flatten)]
    end: End,
}

/// The last field of a line.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum End {
    Count(u64),
    Outcome(&'static str),
}

/// Events that have no lines of their own.
#[derive(Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
enum Gap {
    RefusalsLeftOut,
    LinesLost,
}

impl Audit {
    /// An audit log that is switched on. The node [writes](Audit::write) its lines, and runs [`Audit::sum_up_each_minute`].
    pub fn new(node_id: BrokerId, clock: Arc<dyn Clock>) -> Audit {
        let (window, refused, queues, lost) = Default::default();
        Audit(Some(Arc::new(Shared { node_id, clock, window, refused, queues, lost })))
    }

    /// Reports a refusal.
    pub fn refused(&self, actor: &Actor, mut refusal: Refusal) {
        let Some(shared) = &self.0 else { return };
        refusal.shorten();
        if shared.window.lock().admit(actor, &refusal) {
            shared.push(Stream::Refusals, Some(actor), refusal, End::Count(1));
            shared.refused.notify_one();
        }
    }

    /// Reports a change before it is submitted.
    pub fn attempt(&self, actor: &Actor, change: Change) -> Attempt {
        Attempt((self.0.is_some() || change.is_destructive()).then(|| (self.clone(), actor.clone(), change)))
    }

    /// Waits until the changes that were reported so far are on disk, but at most two seconds. Handlers call it before they respond.
    pub async fn written(&self) {
        let Some(shared) = &self.0 else { return };
        let (queue, has_lines) = &shared.queues[Stream::Changes as usize];
        let mut unwritten = queue.lock().unwritten.subscribe();
        // The queue may be empty because its lines are being written. It gets its turn after them.
        has_lines.notify_one();
        let _ = timer::timeout(WRITE_WAIT_MAX, unwritten.changed()).await;
    }

    /// Waits until `stream` may have lines.
    pub async fn has_lines(&self, stream: Stream) {
        let Some(shared) = &self.0 else { return std::future::pending().await };
        shared.queues[stream as usize].1.notified().await;
    }

    /// Hands the lines that wait in `stream` to `write`, which returns when they are on disk. A stream has one write at a time.
    pub async fn write<F: Future<Output = ()>>(&self, stream: Stream, write: impl FnOnce(Vec<String>) -> F) {
        let Some(shared) = &self.0 else { return };
        let (lines, _unwritten) = shared.take(stream);
        write(lines).await;
    }

    /// Takes the lines that wait in `stream`, for tests. They have no line ends.
    pub fn take(&self, stream: Stream) -> Vec<String> {
        self.0.as_ref().map(|shared| shared.take(stream).0).unwrap_or_default()
    }

    /// The number of lines that were not taken in time.
    pub fn lines_lost(&self) -> u64 {
        self.0.as_ref().map_or(0, |shared| shared.lost.load(Ordering::Relaxed))
    }

    /// Calls [`Audit::sum_up`] a minute after a refusal, again and again.
    pub async fn sum_up_each_minute(self) {
        let Some(shared) = &self.0 else { return };
        loop {
            shared.refused.notified().await;
            timer::sleep(WINDOW).await;
            self.sum_up();
        }
    }

    /// Makes lines of the refusals that were only counted, and begins a new window.
    pub fn sum_up(&self) {
        let Some(shared) = &self.0 else { return };
        let Window { repeated, left_out, .. } = mem::take(&mut *shared.window.lock());
        for (actor, refusals) in repeated {
            for (refusal, count) in refusals.into_iter().filter(|(_, count)| *count > 0) {
                shared.push(Stream::Refusals, Some(&actor), refusal, End::Count(count));
            }
        }
        if left_out > 0 {
            shared.push(Stream::Refusals, None, Gap::RefusalsLeftOut, End::Count(left_out));
        }
    }
}

impl Shared {
    fn take(&self, stream: Stream) -> (Vec<String>, watch::Sender<()>) {
        let Queue { mut lines, lost, unwritten, .. } = mem::take(&mut *self.queues[stream as usize].0.lock());
        lines.extend((lost > 0).then(|| self.line(None, Gap::LinesLost, End::Count(lost))));
        (lines, unwritten)
    }

    fn push(&self, stream: Stream, actor: Option<&Actor>, event: impl Serialize, end: End) {
        let (line, (queue, has_lines)) = (self.line(actor, event, end), &self.queues[stream as usize]);
        let mut queue = queue.lock();
        if queue.bytes + line.len() <= memory::scaled(QUEUE_BYTES_MAX) {
            queue.bytes += line.len();
            queue.lines.push(line);
        } else {
            queue.lost += 1;
            self.lost.fetch_add(1, Ordering::Relaxed);
        }
        has_lines.notify_one();
    }

    fn line(&self, actor: Option<&Actor>, event: impl Serialize, end: End) -> String {
        let line = Line { time: rfc_3339(self.clock.wall()), node_id: self.node_id.0, actor, event, end };
        let mut text = serde_json::to_string(&line).expect("all keys are strings");
        if text.len() > LINE_BYTES_MAX {
            let mut fields = serde_json::to_value(&line).expect("all keys are strings");
            cut_texts(&mut fields);
            text = fields.to_string();
        }
        text.shrink_to_fit();
        text
    }
}

fn cut_texts(value: &mut Value) {
    match value {
        Value::String(text) if text.len() > CUT_TEXT_BYTES => {
            text.replace_range(text.floor_char_boundary(CUT_TEXT_BYTES).., "...")
        }
        Value::Object(fields) => fields.values_mut().for_each(cut_texts),
        _ => {}
    }
}

fn rfc_3339(Timestamp(millis): Timestamp) -> String {
    let time = time::OffsetDateTime::UNIX_EPOCH.saturating_add(time::Duration::milliseconds(millis));
    let (hour, minute, second, milli) = time.to_hms_milli();
    format!("{}T{hour:02}:{minute:02}:{second:02}.{milli:03}Z", time.date())
}

/// A change that is under way. If it is dropped, its line has the outcome `unknown`: a client cannot hide a change by hanging up.
#[derive(Debug)]
#[must_use]
pub struct Attempt(Option<(Audit, Actor, Change)>);

impl Attempt {
    /// Reports that the change is made.
    pub fn done(mut self) {
        self.report("done");
    }

    /// Takes the report back, because nothing has changed.
    pub fn withdraw(mut self) {
        self.0 = None;
    }

    fn report(&mut self, outcome: &'static str) {
        let Some((audit, actor, change)) = self.0.take() else { return };
        if change.is_destructive() {
            let json = serde_json::to_string(&change).expect("all keys are strings or numbers");
            let change = &json[..json.floor_char_boundary(CUT_TEXT_BYTES)];
            tracing::info!(principal = actor.principal(), %change, outcome, "changed on request");
        }
        if let Some(shared) = audit.0 {
            shared.push(Stream::Changes, Some(&actor), change, End::Outcome(outcome));
        }
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        self.report("unknown");
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::SystemClock;

    use super::*;

    fn audit() -> Audit {
        Audit::new(BrokerId(1), Arc::new(SystemClock::new()))
    }

    fn client(number: u8) -> Actor {
        Actor::stranger("L", ([10, 0, 0, number], 1).into())
    }

    fn login(user: impl ToString) -> Refusal {
        Refusal::AuthenticationFailed { mechanism: "PLAIN".into(), user: Some(user.to_string()), reason: "no".into() }
    }

    fn change(user: &str) -> Change {
        Change::UserDeleted { user: user.into(), mechanism: "SCRAM-SHA-256" }
    }

    /// Takes the lines of `stream`, and returns one field of each.
    fn take(audit: &Audit, stream: Stream, field: &str) -> Vec<Value> {
        audit.take(stream).iter().map(|line| line.parse::<Value>().unwrap()[field].take()).collect()
    }

    #[test]
    fn a_refusal_is_one_short_line_whatever_the_client_sends() {
        let audit = audit();
        audit.refused(&client(1), login("\"\n€".repeat(10_000)));
        let lines = audit.take(Stream::Refusals);
        assert!(matches!(&*lines, [line] if line.len() < 1000 && !line.contains('\n')), "{lines:?}");
        assert_eq!(rfc_3339(Timestamp(951_786_061_007)), "2000-02-29T01:01:01.007Z");
    }

    #[tokio::test(start_paused = true)]
    async fn repetitions_get_one_line_after_a_minute() {
        let audit = audit();
        (0..500).for_each(|_| audit.refused(&client(1), login("a")));
        assert_eq!(take(&audit, Stream::Refusals, "count"), [1]);
        timer::timeout(WINDOW * 3, audit.clone().sum_up_each_minute()).await.unwrap_err();
        assert_eq!(take(&audit, Stream::Refusals, "count"), [499]);
    }

    #[test]
    fn a_flood_is_counted_and_hides_neither_another_client_nor_a_change() {
        let audit = audit();
        let flood = |number| (0..1000).for_each(|user| audit.refused(&client(number), login(user)));
        flood(0);
        assert_eq!(audit.take(Stream::Refusals).len(), 100);
        (1..20).for_each(flood);
        assert_eq!(audit.take(Stream::Refusals).len(), 900);
        audit.attempt(&client(0), change("a")).done();
        audit.sum_up();
        assert_eq!(take(&audit, Stream::Refusals, "count"), [19_000]);
        assert_eq!(take(&audit, Stream::Changes, "event"), ["user_deleted"]);
    }

    #[test]
    fn a_change_has_a_line_unless_it_is_known_to_have_failed() {
        let audit = audit();
        for end in [Attempt::done, Attempt::withdraw, drop] {
            end(audit.attempt(&client(1), change("a")));
        }
        assert_eq!(take(&audit, Stream::Changes, "outcome"), ["done", "unknown"]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_waits_for_the_write_that_has_its_line_but_not_for_ever() {
        for write_time in [WRITE_WAIT_MAX / 4, WINDOW] {
            let (audit, began_at) = (audit(), timer::now());
            audit.attempt(&client(1), change("a")).done();
            let writer = async {
                loop {
                    audit.has_lines(Stream::Changes).await;
                    let write =
                        |lines: Vec<_>| timer::sleep(if lines.is_empty() { Duration::ZERO } else { write_time });
                    audit.write(Stream::Changes, write).await;
                }
            };
            tokio::select! {
                biased;
                () = writer => (),
                () = audit.written() => (),
            }
            assert_eq!(began_at.elapsed(), write_time.min(WRITE_WAIT_MAX));
        }
    }

    #[test]
    fn lines_without_room_leave_a_trace() {
        let audit = audit();
        let long = change(&"a".repeat(LINE_BYTES_MAX - 1000));
        (0..=QUEUE_BYTES_MAX / LINE_BYTES_MAX).for_each(|_| audit.attempt(&client(1), long.clone()).done());
        assert_eq!(take(&audit, Stream::Changes, "event").last().unwrap(), "lines_lost");
        assert_eq!(audit.lines_lost(), 1);
    }

    #[test]
    fn a_huge_change_is_cut() {
        let audit = audit();
        audit.attempt(&client(1), change(&"a".repeat(LINE_BYTES_MAX))).done();
        assert_eq!(take(&audit, Stream::Changes, "user"), ["a".repeat(CUT_TEXT_BYTES) + "..."]);
    }
}
