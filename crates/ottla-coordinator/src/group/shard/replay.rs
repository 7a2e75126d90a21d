//! The check of the crate's invariant: a shard that is loaded from the log equals the live one in everything that is recorded.

use std::sync::Arc;

use ottla_base::{LeaderEpoch, SeededEntropy, Timestamp};

use super::GroupShard;
use crate::Now;
use crate::group::Group;
use crate::testing::{MemoryLog, RETENTION, config};

impl GroupShard<MemoryLog> {
    pub(crate) fn writer(&self) -> &MemoryLog {
        &self.journal.writer
    }

    pub(crate) fn writer_mut(&mut self) -> &mut MemoryLog {
        &mut self.journal.writer
    }

    /// Compares a group with that of a shard that was loaded from a compacted log.
    pub(crate) fn assert_same_group(&self, loaded: &GroupShard<MemoryLog>, group_id: &str, now: Now) {
        match (self.groups.get(group_id), loaded.groups.get(group_id)) {
            (Some(live), Some(loaded)) => assert_same(&group_id.into(), live, loaded, now.wall),
            (live, loaded) => assert_eq!(live.is_some(), loaded.is_some(), "{group_id}"),
        }
    }

    /// Loads a second shard from the log and compares it with this one.
    pub(crate) fn assert_replays(&self, now: Now) {
        let entropy = Arc::new(SeededEntropy::new(1));
        let (loaded, report) =
            GroupShard::load(self.writer().clone(), LeaderEpoch(0), config(), entropy, || now).unwrap();
        assert_eq!(report.skipped, []);
        assert_eq!(loaded.outcome((), Vec::new()).wait_for, self.outcome((), Vec::new()).wait_for);
        for (group_id, _) in loaded.groups.iter() {
            assert!(self.groups.get(group_id).is_some(), "{group_id} is on disk only");
        }
        for (group_id, live) in self.groups.iter() {
            match loaded.groups.get(group_id) {
                Some(replayed) => assert_same(group_id, live, replayed, now.wall),
                None => {
                    let is_recorded = live.is_recorded || !live.offsets.is_empty() || live.classic.is_empty();
                    assert!(!is_recorded, "{group_id} is in memory only");
                }
            }
        }
    }
}

fn assert_same(group_id: &Arc<str>, live: &Group, replayed: &Group, wall: Timestamp) {
    assert_eq!(live.offsets, replayed.offsets, "{group_id}");
    assert_eq!(live.is_recorded, replayed.is_recorded, "{group_id}");
    assert_eq!(live.consumer.is_some(), replayed.consumer.is_some(), "{group_id}");
    if let (Some(consumer), Some(replayed)) = (&live.consumer, &replayed.consumer) {
        assert!(!live.is_recorded && live.classic.is_empty(), "{group_id} is of one type");
        consumer.assert_same(replayed);
    }
    assert_eq!(live.share.is_some(), replayed.share.is_some(), "{group_id}");
    if let (Some(share), Some(replayed)) = (&live.share, &replayed.share) {
        assert!(!live.is_recorded && live.consumer.is_none() && live.offsets.is_empty(), "{group_id} is of one type");
        share.assert_same(replayed);
    }
    assert_eq!(live.streams.is_some(), replayed.streams.is_some(), "{group_id}");
    if let (Some(streams), Some(replayed)) = (&live.streams, &replayed.streams) {
        assert!(!live.is_recorded && live.consumer.is_none() && live.share.is_none(), "{group_id} is of one type");
        streams.assert_same(replayed);
    }
    let expired_after =
        |group: &Group, after_ms: i64| group.expire(group_id, RETENTION, Timestamp(wall.0.saturating_add(after_ms)));
    let retention_ms = RETENTION.as_millis() as i64;
    let spans = [-1, 0, 1].map(|half| half * retention_ms / 2).into_iter().chain([
        retention_ms - 1,
        retention_ms,
        2 * retention_ms,
    ]);
    if live.classic.is_settled() {
        assert!(replayed.classic.is_settled(), "{group_id}");
        assert_eq!(live.classic.metadata(), replayed.classic.metadata(), "{group_id}");
        for after_ms in spans {
            assert_eq!(
                expired_after(live, after_ms),
                expired_after(replayed, after_ms),
                "{group_id} {after_ms} ms from now"
            );
        }
    } else {
        // While a group rebalances, memory is ahead of the records, and no offset expires.
        for after_ms in spans {
            assert_eq!(expired_after(live, after_ms), [], "{group_id} {after_ms} ms from now");
        }
    }
}
