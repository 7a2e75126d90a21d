//! ReportCopies. A report counts only in its sender's leader epoch, so the next leader finds all that counted in the
//! image that makes it the leader.

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId};
use serde::{Deserialize, Serialize};

use super::{partition_record, topic_record};
use crate::{
    Context, CopyEnd, CopyFailure, CopyStart, Decide, Decision, Image, MirroredPartition, Record, SourceEpoch,
    TopicState,
};

/// Stores what the leaders of mirrored partitions have learnt. A report that is late or out of place is ignored: its
/// sender reads the outcome from the image. A topic is promoted together with the end of its last partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportCopies {
    /// The reports, in order.
    pub reports: Vec<CopyReport>,
}

/// One report of [`ReportCopies`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyReport {
    /// The topic.
    pub topic_id: TopicId,
    /// The partition in it.
    pub partition: PartitionIndex,
    /// The epoch in which the sender leads it.
    pub leader_epoch: LeaderEpoch,
    /// The news.
    pub event: CopyEvent,
}

/// See [`CopyReport`]. Each sets a field of [`MirroredPartition`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CopyEvent {
    /// The copy begins, at this time. It may begin again at a higher offset, but with `--keep` only until it has fetched records.
    Began(CopyStart, Timestamp),
    /// Records of a newer epoch are about to be appended.
    SawEpoch(SourceEpoch),
    /// A producer reset at this offset is about to be appended.
    SawReset(Offset),
    /// Records are about to be appended at this [seam](MirroredPartition::seam).
    SawSeam(Offset),
    /// Below this offset, the copy has all records that the source had at this time.
    Synced(Timestamp, Offset),
    /// The copy cannot go on.
    Failed(CopyFailure),
    /// The markers of the promotion are below the high watermark.
    Ended(CopyEnd),
}

type Changes = BTreeMap<(TopicId, PartitionIndex), MirroredPartition>;

impl Decide for ReportCopies {
    type Response = ();

    fn decide(&self, context: &Context<'_>) -> Decision<()> {
        let mut changes = Changes::new();
        for report in &self.reports {
            if let Some(state) = report.outcome(context.image, &changes) {
                changes.insert((report.topic_id, report.partition), state);
            }
        }
        let topics = BTreeSet::from_iter(changes.keys().map(|(topic_id, _)| *topic_id));
        let promotions = Vec::from_iter(topics.into_iter().filter_map(|id| promotion(context.image, id, &changes)));
        let records = changes.into_iter().map(|((topic_id, index), state)| partition_record(topic_id, index, state));
        Decision { records: records.chain(promotions).collect(), response: () }
    }
}

impl CopyReport {
    /// The partition's state after the report; `None` if it is ignored.
    fn outcome(&self, image: &Image, changes: &Changes) -> Option<MirroredPartition> {
        let topic = image.topics.by_id(self.topic_id)?;
        topic.partition(self.partition).filter(|it| it.leader_epoch == self.leader_epoch && it.leader.is_some())?;
        let copy = topic.mirror.as_ref()?;
        let mut state = changes.get(&(self.topic_id, self.partition)).unwrap_or(copy.partition(self.partition)).clone();
        let is_copying = copy.topic.state == TopicState::Mirroring && state.failure.is_none();
        match &self.event {
            CopyEvent::Ended(end) if state.stop_epoch.is_some() && state.end.is_none() => state.end = Some(end.clone()),
            _ if !is_copying => return None,
            CopyEvent::Began(start, time) if may_begin(&state, *start, copy.topic.keep_ms.is_some()) => {
                state = MirroredPartition { start: Some(*start), synced_at: Some(*time), ..Default::default() };
                state.has_empty_resets = true;
            }
            CopyEvent::Failed(failure) => state.failure = Some(*failure),
            _ if state.start.is_none() => return None,
            CopyEvent::SawEpoch(seen) if state.source_epoch.is_none_or(|known| known.epoch < seen.epoch) => {
                state.source_epoch = Some(*seen);
            }
            CopyEvent::SawReset(offset) if state.is_new_reset(*offset) => {
                if state.copied_resets.len() == MirroredPartition::COPIED_RESETS_MAX {
                    state.copied_resets.remove(0);
                }
                state.copied_resets.push(*offset);
            }
            CopyEvent::SawSeam(offset) if state.seam < Some(*offset) => state.seam = Some(*offset),
            CopyEvent::Synced(time, end) if state.synced_end.is_none() || state.synced_at < Some(*time) => {
                (state.synced_at, state.synced_end) = (Some(*time), Some(*end));
            }
            CopyEvent::Began(..)
            | CopyEvent::SawEpoch(_)
            | CopyEvent::SawReset(_)
            | CopyEvent::SawSeam(_)
            | CopyEvent::Synced(..)
            | CopyEvent::Ended(_) => return None,
        }
        Some(state)
    }
}

fn may_begin(state: &MirroredPartition, start: CopyStart, keeps_records: bool) -> bool {
    (state.source_epoch.is_none() || !keeps_records) && state.start.is_none_or(|before| before.offset < start.offset)
}

/// The record that promotes a stopping topic, if all its partitions have ended after `changes`.
fn promotion(image: &Image, topic_id: TopicId, changes: &Changes) -> Option<Record> {
    let topic = image.topics.by_id(topic_id)?;
    let copy = topic.mirror.as_ref()?;
    let TopicState::Stopping(ending) = copy.topic.state else { return None };
    let has_ended = |index| changes.get(&(topic_id, index)).unwrap_or(copy.partition(index)).end.is_some();
    let is_complete = topic.indexed_partitions().all(|(index, _)| has_ended(index));
    is_complete.then(|| topic_record(topic_id, copy.topic, TopicState::Promoted(ending)))
}
