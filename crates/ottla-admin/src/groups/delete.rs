//! Deletes a group, or some of its committed offsets.

use std::ops::RangeInclusive;

use ottla_client::group_id;
use ottla_protocol::ApiKey;
use ottla_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use ottla_protocol::messages::{DeleteGroupsRequest, OffsetDeleteRequest};

use crate::partition::by_topic;
use crate::topics::topic_name;
use crate::{Admin, Error, Rejection, Result, TopicPartition};

const GROUP_VERSIONS: RangeInclusive<i16> = 0..=2;

const OFFSET_VERSIONS: RangeInclusive<i16> = 0..=0;

impl Admin {
    /// Deletes an empty group with its committed offsets. Returns the coordinator's rejection if that is permanent.
    pub async fn delete_group(&self, group: &str) -> Result<Option<Rejection>> {
        let request = DeleteGroupsRequest::default().with_groups_names(vec![group_id(group)]);
        self.retrying(|| async {
            let response = self.connect_to_group_coordinator(group).await?.call(GROUP_VERSIONS, &request).await?;
            let result = response.results.first().ok_or(Error::InvalidResponse(ApiKey::DeleteGroups))?;
            match Rejection::of(result.error_code, None) {
                Some(rejection) if rejection.is_transient() => Err(rejection.into()),
                outcome => Ok(outcome),
            }
        })
        .await
    }

    /// Deletes the offsets that `group` has committed for `partitions`. No member may subscribe to their topics.
    pub async fn delete_offsets(&self, group: &str, partitions: &[TopicPartition]) -> Result<()> {
        let partition = |index| OffsetDeleteRequestPartition::default().with_partition_index(index);
        let topic = |(topic, indexes): (String, Vec<i32>)| {
            let partitions = indexes.into_iter().map(partition).collect();
            OffsetDeleteRequestTopic::default().with_name(topic_name(&topic)).with_partitions(partitions)
        };
        let request = OffsetDeleteRequest::default()
            .with_group_id(group_id(group))
            .with_topics(by_topic(partitions).into_iter().map(topic).collect());
        self.retrying(|| async {
            let response = self.connect_to_group_coordinator(group).await?.call(OFFSET_VERSIONS, &request).await?;
            Rejection::check(response.error_code, None)?;
            for partition in response.topics.iter().flat_map(|topic| &topic.partitions) {
                Rejection::check(partition.error_code, None)?;
            }
            Ok(())
        })
        .await
    }
}
