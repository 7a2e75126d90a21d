//! [`ListedGroups`]: the groups of a cluster, with their offsets in some topics.
//!
//! The broker that lists a group is its coordinator. That saves a FindCoordinator for each group, which would also
//! create `__consumer_offsets` in a source that lacks it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use futures_util::future::join_all;
use ottla_base::CollectMap as _;
use ottla_client::{BrokerClient, ClusterClient, Error, Rejection};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::list_groups_response::ListedGroup;
use ottla_protocol::messages::{BrokerId, ListGroupsRequest, MetadataResponse};

use super::fetch::{self, Offsets};
use crate::selection::Matcher;

/// Later versions add the state and the type of a group.
const VERSIONS: RangeInclusive<i16> = 0..=5;

/// The most groups in one request.
pub(super) const BATCH_MAX: usize = 250;

/// The groups that a [`Query`] has found.
#[derive(Debug, Default)]
pub(super) struct ListedGroups {
    pub(super) groups: BTreeMap<String, Group>,
    /// The errors of the brokers whose groups are missing.
    pub(super) failures: Vec<Error>,
}

/// A group, with its offsets or the reason why they are unknown.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) listing: Listing,
    pub(super) coordinator: BrokerClient,
    pub(super) offsets: Result<Offsets, Rejection>,
}

/// A group as its coordinator lists it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Listing {
    pub(super) kind: Kind,
    /// True if the group is empty, and the broker says so: before Kafka 2.6 it does not.
    pub(super) is_empty: bool,
}

/// The protocol of a group's members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// The group has never had members, and only commits.
    Simple,
    /// Consumers with the classic protocol.
    Classic,
    /// KIP-848.
    Consumer,
    /// KIP-932.
    Share,
    /// KIP-1071.
    Streams,
    /// Members that are not consumers, such as the workers of Kafka Connect.
    Other,
}

/// The subject of [`ListedGroups`].
#[derive(Clone, Copy)]
pub(super) struct Query<'a> {
    pub(super) groups: &'a Matcher,
    pub(super) topics: &'a BTreeSet<String>,
    /// True if an offset that an open transaction is about to replace counts as unknown.
    pub(super) requires_stable: bool,
}

impl ListedGroups {
    /// Asks all brokers in `metadata`, which `client` has just fetched.
    pub(super) async fn fetch(client: &ClusterClient, metadata: &MetadataResponse, query: Query<'_>) -> ListedGroups {
        let brokers = Vec::from_iter(metadata.brokers.iter().map(|broker| groups_of(client, broker.node_id, query)));
        let mut listed = ListedGroups::default();
        for groups in join_all(brokers).await {
            match groups {
                Ok(groups) => listed.groups.extend(groups),
                Err(error) => listed.failures.push(error),
            }
        }
        listed
    }
}

impl Listing {
    fn read(group: &ListedGroup) -> Listing {
        let kind = match (group.group_type.to_lowercase().as_str(), group.protocol_type.as_str()) {
            ("share", _) => Kind::Share,
            ("streams", _) => Kind::Streams,
            ("consumer", _) => Kind::Consumer,
            (_, "consumer") => Kind::Classic,
            (_, "") => Kind::Simple,
            _ => Kind::Other,
        };
        Listing { kind, is_empty: matches!(group.group_state.as_str(), "Empty" | "Dead") }
    }
}

async fn groups_of(client: &ClusterClient, broker: BrokerId, query: Query<'_>) -> Result<Vec<(String, Group)>, Error> {
    let coordinator = client.leader_connection(Some(broker)).await?;
    let response = coordinator.call(VERSIONS, &ListGroupsRequest::default()).await?;
    Rejection::check(response.error_code, None)?;
    let mut listings = response.groups.iter().map(|it| (it.group_id.to_string(), Listing::read(it))).collect_map();
    listings.retain(|id, _| query.groups.matches(id));
    let (shared, others): (Vec<_>, Vec<_>) = listings.keys().cloned().partition(|id| listings[id].kind == Kind::Share);
    let mut fetched = BTreeMap::new();
    for batch in others.chunks(BATCH_MAX) {
        fetched.extend(fetch::committed_offsets(&coordinator, batch, query).await?);
    }
    for batch in shared.chunks(BATCH_MAX) {
        fetched.extend(fetch::start_offsets(&coordinator, batch, query).await?);
    }
    let group = |(id, listing): (String, Listing)| {
        let offsets = fetched.remove(&id).unwrap_or_else(|| Err(ErrorCode::UnknownServerError.into()));
        (id, Group { listing, coordinator: coordinator.clone(), offsets })
    };
    Ok(listings.into_iter().map(group).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(group_type: &'static str, protocol_type: &'static str, state: &'static str) -> Listing {
        let group = ListedGroup::default().with_group_type(group_type.into()).with_protocol_type(protocol_type.into());
        Listing::read(&group.with_group_state(state.into()))
    }

    #[test]
    fn a_group_that_an_old_broker_lists_may_have_members() {
        assert_eq!(read("", "consumer", ""), Listing { kind: Kind::Classic, is_empty: false });
        assert_eq!(read("Classic", "", "Empty"), Listing { kind: Kind::Simple, is_empty: true });
        assert_eq!(read("Consumer", "consumer", "Stable"), Listing { kind: Kind::Consumer, is_empty: false });
        assert_eq!(read("Share", "share", "Empty").kind, Kind::Share);
    }
}
