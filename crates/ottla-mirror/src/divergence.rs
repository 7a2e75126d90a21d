//! Tells by leader epochs whether the source still has the records that were copied from it (KIP-320). Its offsets prove
//! too little: it may have been truncated and written again a moment ago.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::{join, join_all};
use ottla_admin::mirrors::{Problem, ProblemKind};
use ottla_admin::{Admin, ByPartition, TopicPartition};
use ottla_base::{CollectMap as _, LeaderEpoch, Offset, PartitionIndex};
use ottla_client::ClusterClient;
use ottla_metadata::{Image, SourceEpoch};
use ottla_protocol::messages::BrokerId;

use crate::context::Context;
use crate::queries::{self, Target};

/// The result of comparing a copy with its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Agreement {
    /// The source has not replaced any record of the copy.
    Same,
    /// The logs differ from this offset on, or from an earlier one.
    DiffersFrom(Offset),
}

/// A copy that has records: its partition, its end and its newest epoch.
type Copied<'a> = (&'a TopicPartition, Offset, SourceEpoch);

impl Agreement {
    /// Judges a copy that was fetched up to `position`; `None` if the source's leader does not know its epoch.
    ///
    /// `seen` is the newest epoch of the fetched records, and `found` is the leader's largest epoch up to that one, with
    /// its end offset. Only records below the high watermark are fetched, so a sound source never loses them.
    pub(crate) fn of(position: Offset, seen: SourceEpoch, found: SourceEpoch) -> Option<Agreement> {
        let has_all = found.epoch == seen.epoch && found.offset >= position.max(seen.offset + 1);
        let agreement = if has_all { Agreement::Same } else { Agreement::DiffersFrom(found.offset.min(position)) };
        (found.epoch >= LeaderEpoch(0)).then_some(agreement)
    }
}

/// Judges the copies that have just had these `high_watermarks`, as far as the leaders in the last metadata of `source`
/// respond.
pub(crate) async fn check(
    context: &Context,
    source: &ClusterClient,
    high_watermarks: &ByPartition<i64>,
) -> ByPartition<Agreement> {
    // An epoch is stored before its records are appended, so an earlier image might lack the one that covers them.
    let image = context.cluster.image();
    let mut agreements = ByPartition::new();
    let mut by_leader: BTreeMap<Option<BrokerId>, Vec<Copied<'_>>> = BTreeMap::new();
    for (name, end) in high_watermarks {
        match newest_epoch(&image, name) {
            Some(seen) => {
                by_leader.entry(source.leader(&name.topic, name.partition)).or_default().push((
                    name,
                    Offset(*end),
                    seen,
                ));
            }
            None => drop(agreements.insert(name.clone(), Agreement::Same)),
        }
    }
    let calls = Vec::from_iter(by_leader.into_iter().map(|(leader, copies)| check_at(source, leader, copies)));
    agreements.extend(join_all(calls).await.into_iter().flatten().flatten());
    agreements
}

/// The partitions in which the readers here may follow those of the source.
#[derive(Default)]
pub(crate) struct Followable {
    /// Their source has all copied records.
    pub(crate) partitions: BTreeSet<TopicPartition>,
    /// The problem of the first one whose source has lost some.
    pub(crate) loss: Option<Problem>,
}

/// Like [`check`], but also minds the losses that the source reports. Its readers pass a gap whose records the copy may have.
pub(crate) async fn check_for_readers(
    context: &Context,
    source: &Admin,
    high_watermarks: &ByPartition<i64>,
) -> Followable {
    let names = Vec::from_iter(high_watermarks.keys().cloned());
    let (agreements, losses) =
        join(check(context, source.client(), high_watermarks), source.first_reported_losses(&names)).await;

    let mut followable = Followable::default();
    for (name, lost_from) in losses {
        if let Some(from) = lost_from.filter(|from| *from < high_watermarks[&name]) {
            let message = format!(
                "the source has lost records of {name} from offset {from} on, so its groups and queues do not advance here: after a \
                 failover they would get those that the copy has"
            );
            followable.loss.get_or_insert(Problem::new(ProblemKind::SourceLoss, message));
        } else if agreements.get(&name) == Some(&Agreement::Same) {
            followable.partitions.insert(name);
        }
    }
    followable
}

fn newest_epoch(image: &Image, name: &TopicPartition) -> Option<SourceEpoch> {
    image.topics.by_name(&name.topic)?.mirror.as_ref()?.partition(PartitionIndex(name.partition)).source_epoch
}

async fn check_at(
    source: &ClusterClient,
    leader: Option<BrokerId>,
    copies: Vec<Copied<'_>>,
) -> Option<ByPartition<Agreement>> {
    let targets = Vec::from_iter(copies.iter().map(|(name, _, seen)| {
        (Target { topic: &name.topic, partition: name.partition, leader_epoch: LeaderEpoch::NONE }, seen.epoch)
    }));
    let broker = source.leader_connection(leader).await.ok()?;
    let ends = queries::epoch_ends(&broker, &targets).await.ok()?;
    let judged = copies.into_iter().zip(ends);
    Some(
        judged
            .filter_map(|((name, end, seen), found)| Some((name.clone(), Agreement::of(end, seen, found.ok()?)?)))
            .collect_map(),
    )
}

#[cfg(test)]
mod tests {
    use super::Agreement::{DiffersFrom, Same};
    use super::*;

    fn at(epoch: i32, offset: i64) -> SourceEpoch {
        SourceEpoch { epoch: LeaderEpoch(epoch), offset: Offset(offset) }
    }

    #[test]
    fn source_must_have_the_epoch_up_to_the_position() {
        assert_eq!(Agreement::of(Offset(100), at(5, 80), at(5, 100)), Some(Same));
        assert_eq!(Agreement::of(Offset(100), at(5, 80), at(5, 99)), Some(DiffersFrom(Offset(99))));
    }

    #[test]
    fn longer_log_of_an_older_epoch_has_diverged() {
        assert_eq!(Agreement::of(Offset(100), at(5, 80), at(4, 500)), Some(DiffersFrom(Offset(100))));
    }

    /// The epoch is stored before its records are appended, and our next leader may lack them.
    #[test]
    fn source_must_have_the_seen_record_although_it_was_not_appended() {
        assert_eq!(Agreement::of(Offset(60), at(5, 80), at(5, 81)), Some(Same));
        assert_eq!(Agreement::of(Offset(60), at(5, 80), at(5, 80)), Some(DiffersFrom(Offset(60))));
    }

    #[test]
    fn leader_that_does_not_know_the_epoch_proves_nothing() {
        assert_eq!(Agreement::of(Offset(100), at(5, 80), at(-1, -1)), None);
    }
}
