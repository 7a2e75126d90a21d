//! [`Round`]: one copy of the offsets of all groups.
//!
//! The order of its reads matters. The source's topic ids and leader epochs are read after its offsets, so they show
//! whether those belong to a recreated or truncated log. The high watermarks are read after the offsets here, so that a
//! clamp never undoes a newer commit.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_admin::mirrors::{GroupObstacle, Problem, ProblemKind};
use ottla_admin::{Admin, ByPartition, TopicPartition};
use ottla_base::{CollectMap as _, PartitionIndex, TopicId};
use ottla_broker::wire;
use ottla_client::Topics;
use ottla_metadata::{CopyFailure, Mirror};
use ottla_protocol::messages::MetadataResponse;

use super::fetch::{Offsets, Position};
use super::listing::{Group, Kind, ListedGroups, Query};
use super::local::{Local, Method, Presence, Write, failure};
use super::rules::{self, Bounds, Changes, Logs};
use super::{about, matcher};
use crate::context::Context;
use crate::divergence;
use crate::selection::Matcher;
use crate::{problem, state};

/// The copy of the offsets in some topics of a mirror.
pub(super) struct Round<'a> {
    context: &'a Context,
    mirror: &'a Mirror,
    source: Arc<Admin>,
    groups: Matcher,
    topics: &'a BTreeSet<String>,
    /// See [`Query::requires_stable`].
    pub(super) requires_stable: bool,
}

/// The result of a [`Round`].
#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// The groups of the source.
    pub(super) source: ListedGroups,
    /// The number of groups that follow the source.
    pub(super) followed: usize,
    /// Those of them whose offsets had to change.
    pub(super) changed: BTreeSet<String>,
    /// Those of them whose settings follow too: streams groups, and share groups without queues here in which clients write.
    pub(super) configured: BTreeMap<String, Kind>,
    /// The groups that differ and are left alone, each with a partition in which it is behind or ahead.
    pub(super) in_use: BTreeMap<String, Option<GroupObstacle>>,
    /// The groups with copied offsets that the source no longer has. Only a round that `requires_stable` finds all.
    pub(super) orphaned: Vec<(String, GroupObstacle)>,
    /// The reasons why other offsets may differ.
    pub(super) problems: Vec<Problem>,
    has_held_back_rewinds: bool,
}

/// The decisions of one pass.
struct Pass<'a> {
    context: &'a Context,
    logs: Logs,
    may_rewind: bool,
    /// True if `state` copies the queues, which then only have to exist.
    copies_queues: bool,
    writes: Vec<Write>,
    outcome: Outcome,
}

impl<'a> Round<'a> {
    pub(super) fn new(
        context: &'a Context,
        mirror: &'a Mirror,
        topics: &'a BTreeSet<String>,
    ) -> Result<Round<'a>, Problem> {
        let source = context.sources.admin(&mirror.spec.source)?;
        Ok(Round { context, mirror, source, groups: matcher(&mirror.spec.groups)?, topics, requires_stable: false })
    }

    /// Copies the offsets. One that is higher here may come from a promotion, which has read the source later than this
    /// round. So a group is moved back only after the source is read again.
    pub(super) async fn run(self) -> Result<Outcome, Problem> {
        let first = self.pass(false).await?;
        if !first.has_held_back_rewinds {
            return Ok(first);
        }
        let mut second = self.pass(true).await?;
        second.changed.extend(first.changed);
        Ok(second)
    }

    async fn pass(&self, may_rewind: bool) -> Result<Outcome, Problem> {
        let query = Query { groups: &self.groups, topics: self.topics, requires_stable: self.requires_stable };
        let brokers = self.source_metadata(Topics::None).await?;
        let source = ListedGroups::fetch(self.source.client(), &brokers, query).await;
        let partitions = partitions_of(&source);
        let topic_ids = self.source_topic_ids(&partitions).await?;
        let local = Local::now(self.context, self.mirror).await?;
        let is_needless = partitions.is_empty() && !self.requires_stable;
        let present = if is_needless { ListedGroups::default() } else { local.list_groups(query).await };
        let (logs, loss) = self.logs(&local, partitions, &topic_ids).await;

        let has_queues = source.groups.values().any(|group| group.listing.kind == Kind::Share);
        let copies_queues = has_queues && state::is_copied(&self.source).await?;
        let mut pass = Pass {
            context: self.context,
            logs,
            may_rewind,
            copies_queues,
            writes: Vec::new(),
            outcome: Outcome::default(),
        };
        source.groups.iter().for_each(|(id, group)| pass.decide(id, group, present.groups.get(id)));
        let Pass { writes, mut outcome, .. } = pass;
        if source.failures.is_empty() {
            outcome.orphaned = orphaned(&source, &present);
        }
        outcome.problems.extend(source.failures.iter().map(problem::of_client).chain(loss));
        outcome.problems.extend(local.write_all(writes).await);
        Ok(Outcome { source, ..outcome })
    }

    async fn source_metadata(&self, topics: Topics<'_>) -> Result<MetadataResponse, Problem> {
        let response = self.source.client().metadata(topics).await.map_err(|error| problem::of_cluster(&error))?;
        problem::check_cluster_id(self.mirror, &response)?;
        Ok(response)
    }

    /// The topics of `partitions` that the source has, each with its id if it has one.
    async fn source_topic_ids(&self, partitions: &BTreeSet<TopicPartition>) -> Result<TopicIds, Problem> {
        let mut names = Vec::from_iter(partitions.iter().map(|partition| partition.topic.as_str()));
        names.dedup();
        if names.is_empty() {
            return Ok(TopicIds::new());
        }
        let response = self.source_metadata(Topics::Named(&names)).await?;
        let found = response.topics.iter().filter(|topic| topic.error_code == 0);
        Ok(found
            .filter_map(|it| Some((it.name.as_ref()?.to_string(), wire::named_topic_id(it.topic_id))))
            .collect_map())
    }

    /// The logs of those of `partitions` in which an offset names the same record on both sides, and a loss in the source.
    async fn logs(
        &self,
        local: &Local<'_>,
        partitions: BTreeSet<TopicPartition>,
        topic_ids: &TopicIds,
    ) -> (Logs, Option<Problem>) {
        let mut partitions = Vec::from_iter(partitions);
        partitions.retain(|name| {
            let index = PartitionIndex(name.partition);
            local.topic(&name.topic).zip(topic_ids.get(&name.topic)).is_some_and(|((topic, copy), found)| {
                let ids = copy.topic.source_topic_id.zip(*found);
                topic.partition(index).is_some() && has_same_offsets(ids, copy.partition(index).failure)
            })
        });
        let log_starts = local.log_starts(&partitions).await;
        let high_watermarks = local.high_watermarks(&partitions).await;
        let followable = divergence::check_for_readers(self.context, &self.source, &high_watermarks).await;
        let log = |name: TopicPartition| {
            let ends = log_starts.get(&name).copied().zip(high_watermarks.get(&name).copied());
            let is_in_source = followable.partitions.contains(&name);
            (name, ends.map(|(log_start, high_watermark)| Bounds { log_start, high_watermark, is_in_source }))
        };
        (partitions.into_iter().map(log).collect_map(), followable.loss)
    }
}

type TopicIds = BTreeMap<String, Option<TopicId>>;

impl Pass<'_> {
    fn decide(&mut self, id: &str, source: &Group, local: Option<&Group>) {
        let none = Offsets::default();
        let problem = match (&source.offsets, local.map_or(Ok(&none), |group| group.offsets.as_ref())) {
            (Ok(wanted), _) if wanted.positions.is_empty() => return,
            (Ok(wanted), Ok(present)) => return self.compare(id, (source.listing.kind, wanted), (local, present)),
            (Ok(_), Err(rejection)) => failure(&format!("read the offsets of group {id}"), rejection),
            (Err(rejection), _) => about(id, problem::of_client(&rejection.clone().into())),
        };
        self.outcome.problems.push(problem);
    }

    fn compare(&mut self, id: &str, (kind, wanted): (Kind, &Offsets), (local, present): (Option<&Group>, &Offsets)) {
        let mut changes = rules::changes(kind, &wanted.positions, &present.positions, &self.logs);
        if kind == Kind::Share && self.copies_queues {
            changes.advances.retain(|partition, _| !present.positions.contains_key(partition));
            changes.rewinds.clear();
        }
        if let Some(partition) = &changes.unknown {
            let action = format!("store the offsets of group {id}");
            self.outcome.problems.push(failure(&action, format!("the leader of {partition} is unavailable")));
        }
        if let Some(partition) = &changes.doubtful {
            let message = format!("its offset in {partition} waits until the source confirms the copied records");
            self.outcome.problems.push(about(id, Problem::new(ProblemKind::Other, message)));
        }
        match local.filter(|group| rules::is_in_use(kind, group.listing.kind, present)) {
            Some(_) if changes.advances.is_empty() && changes.rewinds.is_empty() => {}
            // The deletion of its topics has left only its name, as on the way back from a failover.
            Some(group)
                if group.listing.is_empty && present.positions.is_empty() && present.other_topics.is_empty() =>
            {
                self.follow(id, kind, Presence::Leftover, changes);
            }
            Some(group) => {
                let behind = behind(&changes.advances, wanted, present, !group.listing.is_empty);
                // A group that is running here has moved already, and knows what it has read.
                let ahead = || {
                    ahead(wanted, present, |name| changes.rewinds.contains_key(name)).filter(|_| group.listing.is_empty)
                };
                self.outcome.in_use.insert(id.to_owned(), behind.or_else(ahead));
            }
            None => {
                if kind == Kind::Streams || (kind == Kind::Share && self.are_mirrored(&present.other_topics)) {
                    self.outcome.configured.insert(id.to_owned(), kind);
                }
                self.follow(id, kind, if local.is_some() { Presence::Listed } else { Presence::Unlisted }, changes);
            }
        }
    }

    fn follow(&mut self, id: &str, kind: Kind, presence: Presence, changes: Changes) {
        let mut positions = changes.advances;
        match self.may_rewind {
            true => positions.extend(changes.rewinds),
            false => self.outcome.has_held_back_rewinds |= !changes.rewinds.is_empty(),
        }
        self.outcome.followed += 1;
        if !positions.is_empty() {
            self.outcome.changed.insert(id.to_owned());
            let method = match kind {
                Kind::Share if self.copies_queues => Method::CreateQueues,
                Kind::Share => Method::ResetQueues,
                _ => Method::Commit,
            };
            self.writes.push(Write { group: id.to_owned(), method, presence, positions });
        }
    }

    fn are_mirrored(&self, topics: &BTreeSet<String>) -> bool {
        let image = self.context.cluster.image();
        topics.iter().all(|name| image.topics.by_name(name).is_some_and(|topic| topic.is_mirrored()))
    }
}

/// The partitions in which any group has an offset.
pub(super) fn partitions_of(listed: &ListedGroups) -> BTreeSet<TopicPartition> {
    let offsets = listed.groups.values().filter_map(|group| group.offsets.as_ref().ok());
    BTreeSet::from_iter(offsets.flat_map(|offsets| offsets.positions.keys())).into_iter().cloned().collect()
}

/// `ids` are those that the source's topic had and has, if both are known.
fn has_same_offsets(ids: Option<(TopicId, TopicId)>, failure: Option<CopyFailure>) -> bool {
    let is_same_log = match failure {
        Some(CopyFailure::Truncated { .. } | CopyFailure::Recreated) => false,
        Some(CopyFailure::Overtaken { .. } | CopyFailure::TombstonesMissed | CopyFailure::OldFormat { .. }) | None => {
            true
        }
    };
    is_same_log && ids.is_none_or(|(then, now)| then == now)
}

/// The first of `advances` without which a group would read records again, or have no offset.
fn behind(
    advances: &ByPartition<Position>,
    wanted: &Offsets,
    present: &Offsets,
    has_members: bool,
) -> Option<GroupObstacle> {
    let offset_in = |offsets: &Offsets, name: &TopicPartition| offsets.positions.get(name).map(|it| it.offset);
    let (name, _) = advances.iter().find(|(name, target)| offset_in(present, name) < Some(target.offset))?;
    Some(GroupObstacle::Behind {
        topic: name.topic.clone(),
        partition: name.partition,
        offset: offset_in(present, name),
        source_offset: offset_in(wanted, name)?,
        has_members,
    })
}

/// The first partition that `is_wanted` in which a group has a higher offset here, or one that the source lacks.
fn ahead(source: &Offsets, present: &Offsets, is_wanted: impl Fn(&TopicPartition) -> bool) -> Option<GroupObstacle> {
    present.positions.iter().filter(|(name, _)| is_wanted(name)).find_map(|(name, &Position { offset, .. })| {
        let source_offset = source.positions.get(name).map(|it| it.offset);
        let (topic, partition) = (name.topic.clone(), name.partition);
        (source_offset < Some(offset)).then_some(GroupObstacle::Ahead { topic, partition, offset, source_offset })
    })
}

/// The groups that only the mirror has written, and that have an offset which the source lacks.
fn orphaned(source: &ListedGroups, present: &ListedGroups) -> Vec<(String, GroupObstacle)> {
    let none = Offsets::default();
    let of_group = |(id, group): (&String, &Group)| {
        // Only the mirror moves a queue in a mirrored topic, but workers that wait for it may have created it.
        let is_idle_queue = group.listing.kind == Kind::Share && group.listing.is_empty;
        let copied = group
            .offsets
            .as_ref()
            .ok()
            .filter(|it| is_idle_queue || !rules::is_in_use(Kind::Simple, group.listing.kind, it))?;
        let wanted = source.groups.get(id).map_or(Ok(&none), |group| group.offsets.as_ref()).ok()?;
        Some((id.clone(), ahead(wanted, copied, |name| !wanted.positions.contains_key(name))?))
    };
    present.groups.iter().filter_map(of_group).collect()
}

#[cfg(test)]
mod tests {
    use ottla_base::Offset;

    use super::*;

    #[test]
    fn the_offsets_of_a_recreated_or_truncated_source_are_not_used() {
        let [one, other] =
            [1, 2].map(|n| wire::named_topic_id(ottla_protocol::messages::Uuid::from_u128(n << 64)).unwrap());
        assert!(has_same_offsets(Some((one, one)), Some(CopyFailure::TombstonesMissed)));
        assert!(!has_same_offsets(Some((one, other)), None));
        assert!(!has_same_offsets(None, Some(CopyFailure::Truncated { end: Offset(5) })));
        assert!(!has_same_offsets(None, Some(CopyFailure::Recreated)));
    }

    #[test]
    fn a_group_is_ahead_with_a_higher_offset_or_one_that_the_source_lacks() {
        let at = |offset| {
            let position = Position { offset, metadata: String::new() };
            Offsets { positions: ByPartition::from([(TopicPartition::new("b", 0), position)]), ..Offsets::default() }
        };
        let expected = |source_offset| {
            Some(GroupObstacle::Ahead { topic: "b".to_owned(), partition: 0, offset: 7, source_offset })
        };
        assert_eq!(ahead(&at(7), &at(7), |_| true), None);
        assert_eq!(ahead(&at(6), &at(7), |_| true), expected(Some(6)));
        assert_eq!(ahead(&Offsets::default(), &at(7), |_| true), expected(None));
    }

    #[test]
    fn a_group_in_use_is_behind_if_it_lacks_an_offset_but_not_if_only_its_metadata_differs() {
        let at_7 = |metadata: &str| {
            let position = Position { offset: 7, metadata: metadata.to_owned() };
            Offsets { positions: ByPartition::from([(TopicPartition::new("b", 0), position)]), ..Offsets::default() }
        };
        let wanted = at_7("source");
        assert_eq!(behind(&wanted.positions, &wanted, &at_7("here"), true), None);
        let expected = GroupObstacle::Behind {
            topic: "b".to_owned(),
            partition: 0,
            offset: None,
            source_offset: 7,
            has_members: true,
        };
        assert_eq!(behind(&wanted.positions, &wanted, &Offsets::default(), true), Some(expected));
    }
}
