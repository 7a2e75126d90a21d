//! A leader that has crashed hands over to a follower with a longer log, instead of having it truncate.
//!
//! Some losses leave no trace on the broker: a disk that is restored from a recent snapshot, or corruption in the last
//! write, which looks like a torn one. The broker then leads in good faith. Only a follower's Fetch shows the loss,
//! and not whether the records were acknowledged, so the longer log wins while this leader has acknowledged nothing.
//!
//! The handover is a change of the ISR that names a successor. Like any proposed member, the successor holds the high
//! watermark from then on.

use std::time::Duration;

use ottla_base::{BrokerEpoch, BrokerId, Instant, LeaderEpoch, Offset};

use super::follower_state::{FollowerState, LogProgress};
use super::{IsrChange, Leader};
use crate::{AckLevel, FetchPosition};

/// The time after which the follower truncates after all. A controller of an older version ignores the successor.
const HANDOVER_MAX: Duration = Duration::from_secs(15);

/// The time after its last Fetch at which a successor counts as gone. It retries at least once a second.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// The state of a leader whose log may be outdated.
#[derive(Debug, Default)]
pub(crate) struct Handover {
    successor: Option<Successor>,
}

#[derive(Clone, Copy, Debug)]
struct Successor {
    sender: (BrokerId, BrokerEpoch),
    /// True if its log has all records that the leader began with, so that it need not be in ISR or ELR.
    has_all: bool,
    first_fetch_at: Instant,
    last_fetch_at: Instant,
}

impl Leader {
    /// Takes a Fetch that diverges. Returns true if the follower is to keep its records, and retry. `last_epoch` is that
    /// of the last record before this leadership.
    pub(crate) fn defers_to(
        &mut self,
        sender: (BrokerId, BrokerEpoch),
        position: &FetchPosition,
        last_epoch: Option<LeaderEpoch>,
        high_watermark: Offset,
        now: Instant,
    ) -> bool {
        let current = self.successor(high_watermark, now);
        let Some(handover) = &mut self.handover else { return false };
        let is_longer =
            position.offset > self.epoch_start && last_epoch.is_none_or(|_| position.last_epoch == last_epoch);
        let is_newer = position.last_epoch > last_epoch && self.assignment.may_lead(sender.0);
        if !is_longer && !is_newer {
            return false;
        }
        if current.is_none_or(|current| current.sender == sender) {
            let progress = LogProgress { end: position.offset, durable: position.durable_offset };
            let deleted = self.low_watermark.get().max(self.first_log_start);
            let has_all = is_longer
                && progress.counted(self.assignment.ack_level) >= self.epoch_start
                && position.durable_log_start.is_none_or(|start| start >= deleted);
            let first_fetch_at =
                handover.successor.filter(|it| it.sender == sender).map_or(now, |it| it.first_fetch_at);
            handover.successor = Some(Successor { sender, has_all, first_fetch_at, last_fetch_at: now });
        }
        true
    }

    /// True if a follower that has not fetched yet may be about to take over.
    pub(super) fn may_hand_over(&self) -> bool {
        let is_unknown = |it: &FollowerState| it.replica().may_join && it.counted(AckLevel::Appended).is_none();
        self.handover.is_some() && self.followers.iter().any(is_unknown)
    }

    /// The change that makes the successor the leader, once it can lead.
    pub(super) fn propose_successor(&mut self, high_watermark: Offset, now: Instant) -> Option<IsrChange> {
        let Successor { sender, has_all, .. } = self.successor(high_watermark, now)?;
        let may_lead = has_all || self.assignment.may_lead(sender.0);
        self.follower(sender).filter(|follower| may_lead && follower.replica().may_join)?.set_proposed(true);
        self.proposed_at = Some(now);
        let members = self.assignment.replicas.iter().filter(|it| it.is_in_sync || it.broker_id == sender.0);
        Some(IsrChange {
            leader_epoch: self.assignment.leader_epoch,
            partition_epoch: self.assignment.partition_epoch,
            isr: members.map(|member| (member.broker_id, member.broker_epoch)).collect(),
            make_durable: false,
            successor: Some(sender.0),
        })
    }

    /// The follower that is waiting to take over. Ends the handover if it is too late for it.
    fn successor(&mut self, high_watermark: Offset, now: Instant) -> Option<Successor> {
        let successor = self.handover.as_ref()?.successor;
        let is_overdue = successor.is_some_and(|it| it.last_fetch_at.since(it.first_fetch_at) > HANDOVER_MAX);
        if is_overdue || high_watermark > self.epoch_start {
            self.handover = None;
            return None;
        }
        successor.filter(|successor| now.since(successor.last_fetch_at) <= SILENCE_MAX)
    }
}
