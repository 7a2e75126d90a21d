//! [`Routes`]: the source's leaders of the mirrored partitions, from one Metadata response.

use std::collections::{BTreeMap, BTreeSet};

use ottla_admin::mirrors::{Problem, ProblemKind};
use ottla_base::{CollectMap as _, LeaderEpoch, TopicId};
use ottla_broker::wire;
use ottla_client::Topics;
use ottla_metadata::CopyFailure;
use ottla_net::transport::Endpoint;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::MetadataResponse;
use ottla_protocol::messages::metadata_response::MetadataResponseTopic;

use super::cursor::Cursor;
use super::link::Link;
use crate::problem;

/// The leaders in the source.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Routes {
    brokers: BTreeMap<i32, Endpoint>,
    topics: BTreeMap<String, SourceTopic>,
    /// Set, instead of all else, if the response is that of another cluster.
    wrong_cluster: Option<Problem>,
}

#[derive(Debug, PartialEq, Eq)]
struct SourceTopic {
    error_code: i16,
    topic_id: Option<TopicId>,
    /// The leader of each partition, and its epoch.
    leaders: BTreeMap<i32, (i32, LeaderEpoch)>,
}

impl Routes {
    /// Asks the source about `topics`.
    pub(super) async fn look_up(link: &Link, topics: BTreeSet<String>) -> Result<Routes, Problem> {
        let names = Vec::from_iter(topics.iter().map(String::as_str));
        let response =
            link.source.metadata(Topics::Named(&names)).await.map_err(|error| problem::of_cluster(&error))?;
        Ok(match problem::check_cluster_id(&link.mirror, &response) {
            Ok(()) => Routes::of(&response),
            Err(problem) => Routes { wrong_cluster: Some(problem), ..Routes::default() },
        })
    }

    fn of(response: &MetadataResponse) -> Routes {
        let brokers = response.brokers.iter().filter_map(|broker| {
            Some((broker.node_id.0, Endpoint::new(broker.host.as_str(), u16::try_from(broker.port).ok()?)))
        });
        let topics = response.topics.iter().filter_map(|it| Some((it.name.as_ref()?.to_string(), SourceTopic::of(it))));
        Routes { brokers: brokers.collect_map(), topics: topics.collect_map(), wrong_cluster: None }
    }

    /// The reason why there is no route at all.
    pub(super) fn problem(&self) -> Option<Problem> {
        self.wrong_cluster.clone()
    }

    /// Tells `cursor` the epoch of its leader, whose address is returned, or else the reason why it has none.
    pub(super) fn assign(&self, cursor: &mut Cursor) -> Option<Endpoint> {
        let Some(topic) = self.topics.get(cursor.topic()) else {
            cursor.show(self.problem());
            return None;
        };
        if topic.topic_id.zip(cursor.source_topic_id).is_some_and(|(found, expected)| found != expected) {
            cursor.suspect(CopyFailure::Recreated);
            return None;
        }
        match self.leader(topic, cursor.partition()) {
            Ok((endpoint, epoch)) => {
                cursor.on_routed(epoch);
                Some(endpoint.clone())
            }
            Err(problem) => {
                cursor.show(Some(problem));
                None
            }
        }
    }

    fn leader(&self, topic: &SourceTopic, partition: i32) -> Result<(&Endpoint, LeaderEpoch), Problem> {
        if topic.error_code != ErrorCode::None.code() {
            return Err(problem::of_code(topic.error_code));
        }
        let missing = || Problem::new(ProblemKind::TopicMissing, "the source's topic does not have this partition");
        let (leader, epoch) = topic.leaders.get(&partition).ok_or_else(missing)?;
        let leaderless = || Problem::new(ProblemKind::SourceUnreachable, "the partition has no leader in the source");
        Ok((self.brokers.get(leader).ok_or_else(leaderless)?, *epoch))
    }
}

impl SourceTopic {
    fn of(topic: &MetadataResponseTopic) -> SourceTopic {
        let leaders =
            topic.partitions.iter().map(|it| (it.partition_index, (it.leader_id.0, LeaderEpoch(it.leader_epoch))));
        SourceTopic {
            error_code: topic.error_code,
            topic_id: wire::named_topic_id(topic.topic_id),
            leaders: leaders.collect_map(),
        }
    }
}
