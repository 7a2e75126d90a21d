//! Retention: the expiry of committed offsets, and of groups that have none left.
//!
//! An offset with an expiry time of its own expires then. Any other expires `offsets.retention.minutes` after
//!
//! - it was committed, in a group that only commits;
//! - the group became empty, in one that had members;
//! - it was committed, in a stable consumer group that does not subscribe to the topic.
//!
//! Nothing expires while a group rebalances or its members are not consumers, nor an offset that an open transaction is about to replace.
//! The decision depends on recorded facts only, so that a coordinator that has just loaded the group decides as its predecessor did.
//! Source: Kafka `ClassicGroup.offsetExpirationCondition`, `OffsetMetadataManager.cleanupExpiredOffsets`.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Timestamp, TopicPartition};

use crate::group::{Group, Kind};
use crate::record::{CommittedOffset, Record};

/// The time from which an offset's retention counts.
enum Retention {
    /// From its commit.
    OfCommit,
    /// From the time at which the group became empty.
    Since(Timestamp),
    /// From the time at which the group became empty, or from its commit if that is later.
    OfCommitOr(Timestamp),
    /// No offset expires.
    Forever,
}

impl Group {
    /// The tombstones of the expired offsets, and of the group itself if it is empty and has no offsets left. A share group stays.
    pub(crate) fn expire(&self, group_id: &Arc<str>, retention: Duration, now: Timestamp) -> Vec<Record> {
        let counts_from = self.retention();
        let is_subscribed = self.subscriptions();
        let is_in_use = |partition: &TopicPartition| is_subscribed(partition) || self.offsets.is_pending(partition);
        let (expired, kept): (Vec<_>, Vec<_>) = self
            .offsets
            .iter()
            .partition(|(partition, offset)| !is_in_use(partition) && counts_from.is_over(offset, retention, now));
        let is_over = kept.is_empty() && !self.offsets.has_pending() && self.is_empty() && self.share.is_none();
        let own = if is_over { self.own_tombstones(group_id) } else { Vec::new() };
        expired.iter().map(|(partition, _)| Record::offset_tombstone(group_id, partition)).chain(own).collect()
    }

    fn retention(&self) -> Retention {
        let once_empty = |since: Option<Timestamp>| since.map_or(Retention::OfCommit, Retention::OfCommitOr);
        let classic = match self.kind() {
            Kind::Consumer(group) => return once_empty(group.empty_since()),
            Kind::Streams(group) => return once_empty(group.empty_since()),
            Kind::Classic(_) | Kind::Share(_) => &self.classic,
        };
        if classic.is_simple() {
            Retention::OfCommit
        } else if classic.is_empty() {
            // Old records have no state timestamp.
            classic.state_timestamp().map_or(Retention::OfCommit, Retention::Since)
        } else if classic.is_settled() && classic.subscribed_topics().is_some() {
            Retention::OfCommit
        } else {
            Retention::Forever
        }
    }
}

impl Retention {
    fn is_over(&self, offset: &CommittedOffset, retention: Duration, now: Timestamp) -> bool {
        let since = match self {
            Retention::OfCommit => offset.commit_timestamp,
            Retention::Since(timestamp) => *timestamp,
            Retention::OfCommitOr(timestamp) => offset.commit_timestamp.max(*timestamp),
            Retention::Forever => return false,
        };
        match offset.expire_timestamp {
            Some(expire_timestamp) => now >= expire_timestamp,
            None => i128::from(now.0) - i128::from(since.0) >= retention.as_millis() as i128,
        }
    }
}
