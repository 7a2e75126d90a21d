//! [`Deadlines`]: the time at which the timeouts of each group or transactional id have to be checked next.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_base::Instant;

/// The deadline of each key that has one. It may be too early, because a heartbeat does not move it, but is never too late.
#[derive(Debug, Default)]
pub(crate) struct Deadlines {
    by_key: BTreeMap<Arc<str>, Instant>,
    by_time: BTreeSet<(Instant, Arc<str>)>,
}

impl Deadlines {
    /// Replaces the key's deadline.
    pub(crate) fn set(&mut self, key: &Arc<str>, deadline: Option<Instant>) {
        let earlier = match deadline {
            Some(deadline) => self.by_key.insert(key.clone(), deadline),
            None => self.by_key.remove(key),
        };
        if earlier == deadline {
            return;
        }
        if let Some(earlier) = earlier {
            self.by_time.remove(&(earlier, key.clone()));
        }
        if let Some(deadline) = deadline {
            self.by_time.insert((deadline, key.clone()));
        }
    }

    /// The earliest deadline of all keys.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.by_time.first().map(|(deadline, _)| *deadline)
    }

    /// True if the key has a deadline.
    pub(crate) fn has(&self, key: &str) -> bool {
        self.by_key.contains_key(key)
    }

    /// The keys whose deadlines have passed, the earliest first.
    pub(crate) fn due(&self, now: Instant) -> impl Iterator<Item = &Arc<str>> {
        self.by_time.iter().take_while(move |(deadline, _)| *deadline <= now).map(|(_, key)| key)
    }

    /// Removes and returns the key with the earliest deadline, if that has passed.
    pub(crate) fn pop_due(&mut self, now: Instant) -> Option<Arc<str>> {
        let (_, key) = self.by_time.first().filter(|(deadline, _)| *deadline <= now)?.clone();
        self.set(&key, None);
        Some(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn at(seconds: u64) -> Instant {
        Instant(Duration::from_secs(seconds))
    }

    #[test]
    fn keys_come_due_once_in_the_order_of_their_last_deadlines() {
        let [a, b, c] = ["a", "b", "c"].map(Arc::<str>::from);
        let mut deadlines = Deadlines::default();
        deadlines.set(&a, Some(at(1)));
        deadlines.set(&b, Some(at(2)));
        deadlines.set(&c, Some(at(1)));
        deadlines.set(&a, Some(at(3)));
        deadlines.set(&c, None);
        assert_eq!(deadlines.next(), Some(at(2)));
        assert_eq!(deadlines.pop_due(at(1)), None);
        assert_eq!(deadlines.pop_due(at(3)), Some(b));
        assert_eq!(deadlines.pop_due(at(3)), Some(a));
        assert_eq!((deadlines.pop_due(at(3)), deadlines.next()), (None, None));
    }
}
