//! [`Activity`]: the deadlines of a connection. They are checked once a second, so that a request sets no timer.

use std::time::Duration;

use ottla_net::timer;
use parking_lot::Mutex;

/// The seconds in which the head of a request must arrive, from its first byte on.
const HEAD_SECONDS_MAX: u32 = 5;

/// The seconds for which a connection without a request stays open. Proxies close theirs after 60.
const IDLE_SECONDS_MAX: u32 = 75;

/// The seconds for which a client may take nothing of a response.
const WRITE_SECONDS_MAX: u32 = 30;

/// The deadline that has passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Overdue {
    Head,
    Idle,
    Write,
}

/// The thing that a connection waits for, and for how long it has.
#[derive(Debug)]
pub(super) struct Activity(Mutex<State>);

#[derive(Debug)]
struct State {
    phase: Phase,
    seconds: u32,
    /// The seconds since the socket has become full.
    blocked_seconds: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Idle,
    Head,
    /// The handler has deadlines of its own.
    Handling,
}

impl Activity {
    pub(super) fn new() -> Activity {
        Activity(Mutex::new(State { phase: Phase::Head, seconds: 0, blocked_seconds: None }))
    }

    /// The time for the first head begins after the TLS handshake.
    pub(super) fn on_handshake(&self) {
        self.0.lock().seconds = 0;
    }

    pub(super) fn on_received(&self) {
        let mut state = self.0.lock();
        if state.phase == Phase::Idle {
            (state.phase, state.seconds) = (Phase::Head, 0);
        }
    }

    pub(super) fn on_write(&self, is_blocked: bool) {
        let mut state = self.0.lock();
        state.blocked_seconds = is_blocked.then(|| state.blocked_seconds.unwrap_or(0));
        if !is_blocked && state.phase == Phase::Idle {
            state.seconds = 0;
        }
    }

    /// True if the socket has not taken the last write.
    pub(super) fn is_blocked(&self) -> bool {
        self.0.lock().blocked_seconds.is_some()
    }

    pub(super) fn on_request(&self) {
        self.0.lock().phase = Phase::Handling;
    }

    pub(super) fn on_idle(&self) {
        let mut state = self.0.lock();
        (state.phase, state.seconds) = (Phase::Idle, 0);
    }

    /// Resolves when a deadline has passed.
    pub(super) async fn overdue(&self) -> Overdue {
        loop {
            timer::sleep(Duration::from_secs(1)).await;
            if let Some(overdue) = self.0.lock().tick() {
                return overdue;
            }
        }
    }
}

impl State {
    fn tick(&mut self) -> Option<Overdue> {
        self.seconds = self.seconds.saturating_add(1);
        self.blocked_seconds = self.blocked_seconds.map(|seconds| seconds + 1);
        match self.phase {
            _ if self.blocked_seconds > Some(WRITE_SECONDS_MAX) => Some(Overdue::Write),
            Phase::Head if self.seconds > HEAD_SECONDS_MAX && self.blocked_seconds.is_none() => Some(Overdue::Head),
            Phase::Idle if self.seconds > IDLE_SECONDS_MAX => Some(Overdue::Idle),
            Phase::Head | Phase::Idle | Phase::Handling => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn end_of(prepare: impl FnOnce(&Activity)) -> Option<(Overdue, u64)> {
        let (activity, start) = (Activity::new(), timer::now());
        prepare(&activity);
        let overdue = timer::timeout(Duration::from_secs(3600), activity.overdue()).await.ok()?;
        Some((overdue, (timer::now() - start).as_secs()))
    }

    #[tokio::test(start_paused = true)]
    async fn each_wait_but_the_handlers_has_a_deadline() {
        assert_eq!(end_of(|_| ()).await, Some((Overdue::Head, 6)));
        assert_eq!(end_of(Activity::on_idle).await, Some((Overdue::Idle, 76)));
        assert_eq!(end_of(Activity::on_request).await, None);
        let unread = |activity: &Activity| {
            activity.on_request();
            activity.on_write(true);
        };
        assert_eq!(end_of(unread).await, Some((Overdue::Write, 31)));
    }
}
