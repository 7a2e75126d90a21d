//! Fetches the eligible leader replicas (KIP-966) of offline partitions, which Metadata does not have.

use ottla_protocol::messages::DescribeTopicPartitionsRequest;
use ottla_protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};

use crate::topics::{Topic, topic_name};
use crate::{Admin, ByPartition, Result, TopicPartition};

impl Admin {
    /// The ELR of each partition of those `topics` that have an offline one. Has no deadline: the caller sets one.
    pub(super) async fn eligible_replicas(&self, topics: &[Topic]) -> Result<ByPartition<Vec<i32>>> {
        let offline = topics.iter().filter(|topic| topic.partitions.iter().any(|it| it.leader.is_none()));
        let offline = offline.map(|topic| TopicRequest::default().with_name(topic_name(&topic.name))).collect();
        let mut request = DescribeTopicPartitionsRequest::default().with_topics(offline).with_cursor(None);
        let mut eligible = ByPartition::new();
        if request.topics.is_empty() {
            return Ok(eligible);
        }
        loop {
            let response = self.cluster.any().await?.call(0..=0, &request).await?;
            for topic in &response.topics {
                let name = topic.name.as_ref().map_or("", |name| name.as_str());
                for partition in &topic.partitions {
                    let brokers = partition.eligible_leader_replicas.iter().flatten().map(|id| id.0).collect();
                    eligible.insert(TopicPartition::new(name, partition.partition_index), brokers);
                }
            }
            let Some(next) = response.next_cursor else { return Ok(eligible) };
            request.cursor =
                Some(Cursor::default().with_topic_name(next.topic_name).with_partition_index(next.partition_index));
        }
    }
}
