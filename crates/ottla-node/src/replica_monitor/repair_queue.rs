//! [`RepairQueue`]: the corrupt replicas of this broker, in the order in which they get a repair in place, and the time that each has
//! for it before it leaves the ISR.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_base::CollectMap as _;
use ottla_net::timer::Instant;

/// The time for which a corrupt replica stays in the ISR while its repair is waiting or under way.
const GRACE: Duration = Duration::from_secs(10);

/// The pause after a failed repair, for a replica that stays corrupt because no other one can take over.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// The corrupt replicas, by their keys.
#[derive(Debug)]
pub(super) struct RepairQueue<K> {
    corrupt: BTreeMap<K, Deadlines>,
}

#[derive(Clone, Copy, Debug)]
struct Deadlines {
    repair_at: Instant,
    resign_at: Instant,
}

impl<K: Copy + Ord> RepairQueue<K> {
    pub(super) fn new() -> RepairQueue<K> {
        RepairQueue { corrupt: BTreeMap::new() }
    }

    /// Sets the replicas that are corrupt now. Returns those that are to leave the ISR.
    pub(super) fn update(&mut self, corrupt: impl IntoIterator<Item = K>, now: Instant) -> Vec<K> {
        let new = Deadlines { repair_at: now, resign_at: now + GRACE };
        self.corrupt = corrupt.into_iter().map(|key| (key, *self.corrupt.get(&key).unwrap_or(&new))).collect_map();
        self.corrupt.iter().filter(|(_, deadlines)| deadlines.resign_at <= now).map(|(key, _)| *key).collect()
    }

    /// The replica whose repair has been due for the longest time.
    pub(super) fn next(&self, now: Instant) -> Option<K> {
        let due = self.corrupt.iter().filter(|(_, deadlines)| deadlines.repair_at <= now);
        due.min_by_key(|(_, deadlines)| deadlines.repair_at).map(|(key, _)| *key)
    }

    pub(super) fn on_attempt(&mut self, key: K, is_repaired: bool, now: Instant) {
        if is_repaired {
            self.corrupt.remove(&key);
        } else if let Some(deadlines) = self.corrupt.get_mut(&key) {
            *deadlines = Deadlines { repair_at: now + RETRY_PAUSE, resign_at: now };
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_net::timer;

    use super::*;

    #[test]
    fn a_replica_leaves_the_isr_when_its_repair_fails_or_takes_too_long() {
        let (mut queue, now) = (RepairQueue::new(), timer::now());
        assert!(queue.update([1, 2, 3], now).is_empty());
        queue.on_attempt(1, true, now);
        queue.on_attempt(2, false, now);
        assert_eq!(queue.update([2, 3], now), [2]);
        assert_eq!(queue.update([1, 2, 3], now + GRACE), [2, 3], "new corruption gets a new attempt");
    }

    #[test]
    fn replicas_that_stay_corrupt_keep_no_other_from_its_repair() {
        let (mut queue, now) = (RepairQueue::new(), timer::now());
        queue.update([1, 2], now);
        queue.on_attempt(1, false, now);
        assert_eq!(queue.next(now + RETRY_PAUSE), Some(2));
        queue.on_attempt(2, false, now);
        assert_eq!((queue.next(now), queue.next(now + RETRY_PAUSE)), (None, Some(1)));
    }
}
