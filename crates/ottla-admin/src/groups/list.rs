//! Lists groups.

use std::ops::RangeInclusive;

use ottla_protocol::messages::ListGroupsRequest;
use ottla_protocol::messages::list_groups_response::ListedGroup;
use serde::Serialize;

use crate::{Admin, Error, Rejection, Result};

/// Later versions add the state and the type of a group.
const VERSIONS: RangeInclusive<i16> = 0..=5;

/// A group as brokers list it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct GroupListing {
    /// The group's id.
    pub group: String,
    /// Kafka's name of the group's state.
    pub state: String,
    /// `consumer`, or the type of other members, such as `connect`.
    pub protocol_type: String,
    /// The rebalance protocol in lower case: `classic`, `consumer` (KIP-848), `share`, `streams`, or another one that the broker knows.
    pub group_type: String,
}

impl Admin {
    /// Lists the groups of all coordinators, sorted by id.
    pub async fn list_groups(&self) -> Result<Vec<GroupListing>> {
        let request = ListGroupsRequest::default();
        self.retrying(|| async {
            let mut groups = Vec::new();
            for (_, response) in self.broadcast(VERSIONS, &request).await? {
                Rejection::check(response.error_code, None)?;
                groups.extend(response.groups.iter().map(GroupListing::read));
            }
            groups.sort_by(|one, other| one.group.cmp(&other.group));
            Ok(groups)
        })
        .await
    }

    /// Finds a group of any type. Errors: [`Error::UnknownGroup`].
    pub async fn group(&self, group: &str) -> Result<GroupListing> {
        let listing = self.list_groups().await?.into_iter().find(|listing| listing.group == group);
        listing.ok_or_else(|| Error::UnknownGroup(group.to_owned()))
    }
}

impl GroupListing {
    /// Returns true for a share group (KIP-932).
    pub fn is_share_group(&self) -> bool {
        self.group_type == "share"
    }

    fn read(group: &ListedGroup) -> GroupListing {
        GroupListing {
            group: group.group_id.to_string(),
            state: group.group_state.to_string(),
            protocol_type: group.protocol_type.to_string(),
            // Brokers that do not report the type have only classic groups.
            group_type: if group.group_type.is_empty() {
                "classic".to_owned()
            } else {
                group.group_type.to_lowercase()
            },
        }
    }
}
