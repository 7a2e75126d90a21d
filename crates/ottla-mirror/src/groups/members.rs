//! Finds the groups whose members still read some topics in the source.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use futures_util::future::try_join_all;
use ottla_base::CollectMap as _;
use ottla_client::{BrokerClient, Error, Rejection, group_id};
use ottla_protocol::ErrorCode;
use ottla_protocol::consumer::{Assignment, Subscription};
use ottla_protocol::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, GroupId, ShareGroupDescribeRequest,
};

use super::listing::{BATCH_MAX, Kind, ListedGroups};

/// In these versions a group that does not exist is no error.
const CLASSIC_VERSIONS: RangeInclusive<i16> = 0..=5;

const CONSUMER_VERSIONS: RangeInclusive<i16> = 0..=1;

const SHARE_VERSIONS: RangeInclusive<i16> = 1..=1;

/// The topics of each member of a group. A member has none if they are unknown, as they are during a rebalance.
type Members = Vec<Vec<String>>;

/// The groups of `listed` that have members in any of `topics`, each with one such topic.
pub(super) async fn active(
    listed: &ListedGroups,
    topics: &BTreeSet<String>,
) -> Result<BTreeMap<String, String>, Error> {
    let mut candidates = BTreeMap::new();
    for (id, group) in listed.groups.iter().filter(|(_, group)| !group.listing.is_empty) {
        let key = (group.coordinator.endpoint(), group.listing.kind);
        candidates.entry(key).or_insert_with(|| (&group.coordinator, Vec::new())).1.push(group_id(id));
    }
    let mut calls = Vec::new();
    for ((_, kind), (coordinator, ids)) in candidates {
        calls.extend(ids.chunks(BATCH_MAX).map(|batch| describe(coordinator, kind, batch.to_vec())));
    }
    let described = try_join_all(calls).await?.into_iter().flatten();
    let active = described.filter_map(|(id, members)| {
        let offsets = listed.groups.get(&id)?.offsets.as_ref().ok();
        let with_offset = offsets.and_then(|it| it.positions.keys().next()).map(|partition| partition.topic.as_str());
        Some((id, topic_read(&members, topics, with_offset)?.to_owned()))
    });
    Ok(active.collect_map())
}

/// One of `topics` that `members` read. One whose topics are unknown is taken to read a topic `with_offset`.
fn topic_read<'a>(members: &'a Members, topics: &BTreeSet<String>, with_offset: Option<&'a str>) -> Option<&'a str> {
    let known = members.iter().flatten().find(|topic| topics.contains(*topic));
    known.map(String::as_str).or(with_offset.filter(|_| members.iter().any(Vec::is_empty)))
}

async fn describe(coordinator: &BrokerClient, kind: Kind, ids: Vec<GroupId>) -> Result<Vec<(String, Members)>, Error> {
    match kind {
        Kind::Simple => Ok(Vec::new()),
        Kind::Classic | Kind::Other => describe_classic(coordinator, ids).await,
        Kind::Consumer => describe_consumer(coordinator, ids).await,
        Kind::Share => describe_share(coordinator, ids).await,
        Kind::Streams => Ok(ids.iter().map(|id| (id.to_string(), vec![Vec::new()])).collect()),
    }
}

async fn describe_classic(coordinator: &BrokerClient, ids: Vec<GroupId>) -> Result<Vec<(String, Members)>, Error> {
    let response = coordinator.call(CLASSIC_VERSIONS, &DescribeGroupsRequest::default().with_groups(ids)).await?;
    let groups = response.groups.iter().map(|group| {
        let members = group.members.iter().map(|member| match group.protocol_type.as_str() {
            "consumer" => {
                let assigned = Assignment::partitions_of(&member.member_assignment).unwrap_or_default().into_keys();
                assigned.chain(Subscription::topics_of(&member.member_metadata).unwrap_or_default()).collect()
            }
            _ => Vec::new(),
        });
        checked(&group.group_id, group.error_code, members.collect())
    });
    groups.collect()
}

async fn describe_consumer(coordinator: &BrokerClient, ids: Vec<GroupId>) -> Result<Vec<(String, Members)>, Error> {
    let request = ConsumerGroupDescribeRequest::default().with_group_ids(ids);
    let response = coordinator.call(CONSUMER_VERSIONS, &request).await?;
    let groups = response.groups.iter().map(|group| {
        let members = group.members.iter().map(|member| {
            let assigned = member.assignment.topic_partitions.iter().map(|it| &it.topic_name);
            assigned.chain(&member.subscribed_topic_names).map(|topic| topic.to_string()).collect()
        });
        checked(&group.group_id, group.error_code, members.collect())
    });
    groups.collect()
}

async fn describe_share(coordinator: &BrokerClient, ids: Vec<GroupId>) -> Result<Vec<(String, Members)>, Error> {
    let response = coordinator.call(SHARE_VERSIONS, &ShareGroupDescribeRequest::default().with_group_ids(ids)).await?;
    let groups = response.groups.iter().map(|group| {
        let members =
            group.members.iter().map(|it| it.subscribed_topic_names.iter().map(|it| it.to_string()).collect());
        checked(&group.group_id, group.error_code, members.collect())
    });
    groups.collect()
}

fn checked(id: &GroupId, error_code: i16, members: Members) -> Result<(String, Members), Error> {
    // The group has changed its protocol since it was listed, or reads a topic that the mirror may not describe.
    if [ErrorCode::GroupIdNotFound, ErrorCode::TopicAuthorizationFailed].iter().any(|it| it.code() == error_code) {
        return Ok((id.to_string(), vec![Vec::new()]));
    }
    Rejection::check(error_code, None)?;
    Ok((id.to_string(), members))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_active_by_its_subscriptions_or_else_by_its_offsets() {
        let topics = BTreeSet::from(["a".to_owned()]);
        let reading = |topic: &str| vec![vec![topic.to_owned()]];
        assert_eq!(topic_read(&reading("a"), &topics, None), Some("a"));
        assert_eq!(topic_read(&reading("b"), &topics, Some("a")), None);
        assert_eq!(topic_read(&vec![Vec::new()], &topics, Some("a")), Some("a"));
        assert_eq!(topic_read(&Members::new(), &topics, Some("a")), None);
    }
}
