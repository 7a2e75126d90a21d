//! A leader that has crashed hands over to a follower with a longer log, instead of having it truncate.
//!
//! Some losses leave no trace on the broker: a disk that is restored from a recent snapshot, or corruption in the last
//! write, which looks like a torn one. The broker then leads in good faith. Only a follower's Fetch shows the loss,
//! and not whether the records were acknowledged, so the longer log wins while this leader has committed nothing.
//!
//! The handover is a change of the ISR that names a successor. Like any proposed member, the successor holds the high
//! watermark from then on.

use std::time::Duration;

use ottla_base::{BrokerEpoch, BrokerId, Instant, LeaderEpoch, Offset, PartitionEpoch};

use super::follower_state::{FollowerState, LogProgress};
use super::{IsrChange, Leader};
use crate::{AckLevel, FetchPosition};

/// The longest wait of a successor, and the longest time whose records with `acks=1` a handover gives up.
const HANDOVER_MAX: Duration = Duration::from_secs(15);

/// The most changes of the partition from the first proposal on. It ends a handover whose proposals the
/// controller accepts without electing the successor.
const CHANGES_MAX: i32 = 4;

/// The time after its last Fetch at which a successor counts as gone. It retries at least once a second.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// The state of a leader whose log may be outdated.
#[derive(Debug)]
pub(super) struct Handover {
    /// The first leader epoch since the restart. The crash cannot have lost records of later ones.
    first_epoch: LeaderEpoch,
    leads_since: Instant,
    /// True once a record with `acks=0` or `acks=1` was appended.
    has_leader_acks: bool,
    first_proposed_in: Option<PartitionEpoch>,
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
    /// Notes that the log may be outdated.
    pub(crate) fn allow_handover(&mut self, first_epoch: LeaderEpoch, now: Instant) {
        let handover = Handover {
            first_epoch,
            leads_since: now,
            has_leader_acks: false,
            first_proposed_in: None,
            successor: None,
        };
        self.handover = Some(Box::new(handover));
    }

    /// Notes an append that was acknowledged without the followers.
    pub(crate) fn on_leader_acknowledgement(&mut self) {
        if let Some(handover) = &mut self.handover {
            handover.has_leader_acks = true;
        }
    }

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
        let is_newer = position.last_epoch > last_epoch
            && position.last_epoch < Some(handover.first_epoch)
            && self.assignment.may_lead(sender.0);
        if !is_longer && !is_newer {
            return false;
        }
        if current.is_none_or(|it| it.sender == sender || !(it.has_all || self.assignment.may_lead(it.sender.0))) {
            let progress = LogProgress { end: position.offset, durable: position.durable_offset };
            let deleted = self.low_watermark.get().max(self.first_log_start);
            let has_all = is_longer
                && progress.counted(self.assignment.ack_level) >= self.epoch_start
                && position.durable_log_start.is_none_or(|start| start >= deleted);
            let first_fetch_at = handover
                .successor
                .filter(|it| it.sender == sender || current.is_some())
                .map_or(now, |it| it.first_fetch_at);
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
        self.handover.as_mut()?.first_proposed_in.get_or_insert(self.assignment.partition_epoch);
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
        let Handover { successor, leads_since, has_leader_acks, first_proposed_in, .. } = **self.handover.as_ref()?;
        let is_in_use = has_leader_acks && now.since(leads_since) > HANDOVER_MAX;
        let is_ignored =
            first_proposed_in.is_some_and(|first| self.assignment.partition_epoch.0 - first.0 > CHANGES_MAX);
        let is_overdue = successor.is_some_and(|it| it.last_fetch_at.since(it.first_fetch_at) > HANDOVER_MAX);
        if is_overdue || is_in_use || is_ignored || high_watermark > self.epoch_start {
            self.handover = None;
            return None;
        }
        successor.filter(|successor| now.since(successor.last_fetch_at) <= SILENCE_MAX)
    }
}
