//! [`Window`]: the refusals of one minute. It bounds the lines that a flood causes, and keeps one client from using them all up.

use std::collections::BTreeMap;

use super::{Actor, Refusal};

/// The most different refusals of all clients that get a line.
const REFUSALS_MAX: usize = 1000;

/// The same for one client.
const REFUSALS_OF_ONE_MAX: usize = 100;

/// The refusals since the window began.
#[derive(Debug, Default)]
pub(super) struct Window {
    /// The refusals that have a line, each with the number of its repetitions.
    pub(super) repeated: BTreeMap<Actor, BTreeMap<Refusal, u64>>,
    /// The number of those that had no room.
    pub(super) left_out: u64,
    lines: usize,
}

impl Window {
    /// Counts a refusal. Returns true if it gets a line now.
    pub(super) fn admit(&mut self, actor: &Actor, refusal: &Refusal) -> bool {
        if let Some(count) = self.repeated.get_mut(actor).and_then(|refusals| refusals.get_mut(refusal)) {
            *count += 1;
            return false;
        }
        if self.lines >= REFUSALS_MAX || self.repeated.get(actor).is_some_and(|it| it.len() >= REFUSALS_OF_ONE_MAX) {
            self.left_out += 1;
            return false;
        }
        self.lines += 1;
        self.repeated.entry(actor.clone()).or_default().insert(refusal.clone(), 0);
        true
    }
}
