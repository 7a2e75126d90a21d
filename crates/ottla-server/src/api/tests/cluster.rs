//! Tests of the requests that administer a cluster, sent to one of its three brokers.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_base::{BrokerEpoch, BrokerId};
use ottla_broker::topics::internal::CLUSTER_METADATA;
use ottla_broker::wire;
use ottla_metadata::{
    AlterConfigs, ConfigChange, ConfigResource, FenceBroker, METADATA_FEATURE, ResourceChange, ShutDownBroker,
    TRANSACTION_FEATURE, UnregisterBroker,
};
use ottla_net::timer;
use ottla_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use ottla_protocol::messages::create_topics_request::CreatableTopic;
use ottla_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use ottla_protocol::messages::elect_leaders_request::TopicPartitions;
use ottla_protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;
use ottla_protocol::messages::metadata_response::MetadataResponsePartition;
use ottla_protocol::messages::update_features_request::FeatureUpdateKey;
use ottla_protocol::messages::{
    self, AddRaftVoterRequest, AlterPartitionReassignmentsRequest, ApiVersionsRequest, CreateTopicsRequest,
    DescribeClusterRequest, DescribeQuorumRequest, DescribeTopicPartitionsRequest, ElectLeadersRequest,
    ListPartitionReassignmentsRequest, MetadataRequest, RemoveRaftVoterRequest, UnregisterBrokerRequest,
    UpdateFeaturesRequest,
};
use ottla_protocol::{ApiKey, BrokerClock, ErrorCode};

use crate::api::table::served_versions;
use crate::testing::{TestBroker, run};

/// Broker 1 and its cluster. The other brokers are registered and unfenced, and take no requests.
struct Cluster {
    broker: TestBroker,
    epochs: BTreeMap<i32, BrokerEpoch>,
}

impl Cluster {
    async fn of_three() -> Cluster {
        let broker = TestBroker::start(&[]).await;
        broker.follow_metadata();
        let mut epochs = BTreeMap::new();
        for id in [2, 3] {
            epochs.insert(id, broker.register(BrokerId(id)).await);
        }
        Cluster { broker, epochs }
    }

    async fn create(&self, topic: &str, partitions: i32, replicas: &[i32]) {
        let replicas: Vec<_> = replicas.iter().copied().map(BrokerId).collect();
        self.broker.create_topic(topic, partitions, &replicas).await;
    }

    async fn fence(&self, broker_id: i32) {
        let request = FenceBroker { broker_id: BrokerId(broker_id), broker_epoch: self.epochs[&broker_id] };
        self.broker.decide(request).await.expect("it is registered");
    }

    /// Has `partition` of `topic` move to `replicas`; `None` cancels that.
    async fn reassign(&self, topic: &str, partition: i32, replicas: Option<&[i32]>) -> ErrorCode {
        let request = reassignment(topic, partition, replicas);
        code(self.broker.call(1, request).await.responses[0].partitions[0].error_code)
    }

    /// The partitions that are moving: their topics and numbers, with the replicas that come and that go.
    async fn moving(&self, topics: Option<&[&str]>) -> Vec<(String, i32, Vec<i32>, Vec<i32>)> {
        let named = |name: &&str| {
            let topic = ListPartitionReassignmentsTopics::default().with_name(wire::topic_name(name));
            topic.with_partition_indexes(vec![0, 0, 1, 9])
        };
        let topics = topics.map(|topics| topics.iter().map(named).collect());
        let response = self.broker.call(0, ListPartitionReassignmentsRequest::default().with_topics(topics)).await;
        let partitions =
            response.topics.into_iter().flat_map(|t| t.partitions.into_iter().map(move |p| (t.name.clone(), p)));
        let ids = |ids: &[messages::BrokerId]| ids.iter().map(|id| id.0).collect();
        let moving = partitions
            .map(|(name, p)| (name.to_string(), p.partition_index, ids(&p.adding_replicas), ids(&p.removing_replicas)));
        moving.collect()
    }

    /// Elects leaders of partitions, or of all. Returns the partitions that the response names, with their errors.
    async fn elect(&self, election_type: i8, partitions: Option<&[(&str, i32)]>) -> Vec<(String, i32, ErrorCode)> {
        let named = |(topic, index): &(&str, i32)| {
            TopicPartitions::default().with_topic(wire::topic_name(topic)).with_partitions(vec![*index])
        };
        let partitions = partitions.map(|partitions| partitions.iter().map(named).collect());
        let request = ElectLeadersRequest::default()
            .with_election_type(election_type)
            .with_topic_partitions(partitions)
            .with_timeout_ms(1000);
        let response = self.broker.call(2, request).await;
        let topics = response.replica_election_results.into_iter();
        let results = topics.flat_map(|t| t.partition_result.into_iter().map(move |p| (t.topic.clone(), p)));
        results.map(|(topic, p)| (topic.to_string(), p.partition_id, code(p.error_code))).collect()
    }

    fn leader(&self, topic: &str) -> Option<i32> {
        self.broker.image().topics.by_name(topic).expect("it exists").partitions[0].leader.map(|id| id.0)
    }
}

fn code(code: i16) -> ErrorCode {
    ErrorCode::from_code(code).expect("a code of Kafka's")
}

fn reassignment(topic: &str, partition: i32, replicas: Option<&[i32]>) -> AlterPartitionReassignmentsRequest {
    let replicas = replicas.map(|ids| ids.iter().copied().map(messages::BrokerId).collect());
    let partition = ReassignablePartition::default().with_partition_index(partition).with_replicas(replicas);
    let topic = ReassignableTopic::default().with_name(wire::topic_name(topic)).with_partitions(vec![partition]);
    AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]).with_timeout_ms(1000)
}

#[test]
fn a_partition_moves_to_other_brokers_until_that_is_cancelled() {
    run(async {
        let cluster = Cluster::of_three().await;
        cluster.create("t", 2, &[1, 2]).await;
        cluster.create("u", 1, &[1]).await;
        assert_eq!(cluster.reassign("t", 1, None).await, ErrorCode::NoReassignmentInProgress);
        assert_eq!(cluster.moving(None).await, []);

        assert_eq!(cluster.reassign("t", 1, Some(&[3, 2])).await, ErrorCode::None);
        let moving = vec![("t".to_owned(), 1, vec![3], vec![1])];
        assert_eq!(cluster.moving(None).await, moving);
        assert_eq!(cluster.moving(Some(&["t", "u", "v"])).await, moving);
        assert_eq!(cluster.moving(Some(&["u"])).await, []);

        assert_eq!(cluster.reassign("t", 1, None).await, ErrorCode::None);
        assert_eq!(cluster.moving(None).await, []);
    });
}

#[test]
fn an_impossible_reassignment_has_kafkas_error() {
    run(async {
        let cluster = Cluster::of_three().await;
        cluster.create("t", 1, &[1, 2]).await;
        for (topic, partition, replicas, expected) in [
            ("t", 0, &[7, 2][..], ErrorCode::InvalidReplicaAssignment),
            ("t", 0, &[2, 2], ErrorCode::InvalidReplicaAssignment),
            ("t", 0, &[], ErrorCode::InvalidReplicaAssignment),
            ("t", 1, &[1, 2], ErrorCode::UnknownTopicOrPartition),
            ("t", -1, &[1, 2], ErrorCode::UnknownTopicOrPartition),
            ("u", 0, &[1, 2], ErrorCode::UnknownTopicOrPartition),
        ] {
            assert_eq!(cluster.reassign(topic, partition, Some(replicas)).await, expected, "{topic}-{partition}");
        }
        let same_factor = |replicas| reassignment("t", 0, Some(replicas)).with_allow_replication_factor_change(false);
        let refused = cluster.broker.call(1, same_factor(&[1, 2, 3])).await;
        let refused = &refused.responses[0].partitions[0];
        assert_eq!(code(refused.error_code), ErrorCode::InvalidReplicationFactor);
        let message = refused.error_message.as_ref().expect("it is explained").to_string();
        assert_eq!(message, "The replication factor is changed from 2 to 3");
        assert_eq!(cluster.broker.call(1, same_factor(&[1, 3])).await.responses[0].partitions[0].error_code, 0);
    });
}

#[test]
fn the_preferred_leader_is_elected_where_it_does_not_lead() {
    run(async {
        let cluster = Cluster::of_three().await;
        cluster.create("t", 1, &[1, 2]).await;
        cluster.create("u", 1, &[1, 2]).await;
        assert_eq!(cluster.reassign("t", 0, Some(&[2, 1])).await, ErrorCode::None);
        assert_eq!(cluster.leader("t"), Some(1), "the leader stays until there is an election");

        let result = |topic: &str, index, code| (topic.to_owned(), index, code);
        let named = [("t", 0), ("u", 0), ("u", 4), ("v", 0)];
        let expected = vec![
            result("t", 0, ErrorCode::None),
            result("u", 0, ErrorCode::ElectionNotNeeded),
            result("u", 4, ErrorCode::UnknownTopicOrPartition),
            result("v", 0, ErrorCode::UnknownTopicOrPartition),
        ];
        assert_eq!(cluster.elect(0, Some(&named)).await, expected);
        assert_eq!(cluster.leader("t"), Some(2));

        for version in served_versions(ApiKey::ElectLeaders) {
            let response =
                cluster.broker.call(version, ElectLeadersRequest::default().with_topic_partitions(None)).await;
            assert_eq!(response.replica_election_results, [], "all have their preferred leaders");
        }
        assert_eq!(cluster.reassign("t", 0, Some(&[1, 2])).await, ErrorCode::None);
        assert_eq!(cluster.elect(0, None).await, [result("t", 0, ErrorCode::None)]);
        assert_eq!(cluster.leader("t"), Some(1));
        assert_eq!(cluster.elect(7, Some(&[("t", 0)])).await, [result("t", 0, ErrorCode::InvalidRequest)]);
    });
}

#[test]
fn a_partition_without_a_leader_gets_one_by_an_unclean_election() {
    run(async {
        let cluster = Cluster::of_three().await;
        cluster.create("t", 1, &[2, 3]).await;
        cluster.fence(3).await;
        cluster.fence(2).await;
        assert_eq!(cluster.leader("t"), None);
        let not_available = vec![("t".to_owned(), 0, ErrorCode::EligibleLeadersNotAvailable)];
        assert_eq!(cluster.elect(1, Some(&[("t", 0)])).await, not_available);
        cluster.broker.register(BrokerId(3)).await;
        assert_eq!(cluster.elect(1, Some(&[("t", 0)])).await, [("t".to_owned(), 0, ErrorCode::None)]);
        assert_eq!(cluster.leader("t"), Some(3));
    });
}

#[test]
fn a_broker_that_is_gone_can_be_unregistered() {
    run(async {
        let cluster = Cluster::of_three().await;
        let unregister = async |id| {
            let request = UnregisterBrokerRequest::default().with_broker_id(messages::BrokerId(id));
            code(cluster.broker.call(0, request).await.error_code)
        };
        assert_eq!(unregister(7).await, ErrorCode::BrokerIdNotRegistered);
        assert_eq!(unregister(3).await, ErrorCode::InvalidRequest, "it is running");
        cluster.fence(3).await;
        assert_eq!(unregister(3).await, ErrorCode::None);
        assert!(cluster.broker.image().brokers.get(BrokerId(3)).is_none());
    });
}

#[test]
fn only_a_registered_controller_without_a_vote_can_be_unregistered() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        let unregister = async |id| {
            let request = messages::UnregisterControllerRequest::default().with_controller_id(id);
            code(broker.call(0, request).await.error_code)
        };
        assert_eq!(unregister(7).await, ErrorCode::ControllerIdNotRegistered);
        assert_eq!(unregister(1).await, ErrorCode::InvalidRequest, "it is the active one");
    });
}

#[test]
fn clients_see_the_levels_of_features_and_can_raise_them() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        broker.follow_metadata();
        let finalized = async |version| {
            let name = wire::text("test");
            let request = ApiVersionsRequest::default()
                .with_client_software_name(name.clone())
                .with_client_software_version(name);
            let response = broker.call(version, request).await;
            let levels = response.finalized_features.iter().map(|f| (f.name.to_string(), f.max_version_level));
            let supported = response.supported_features.iter().find(|f| f.name.as_str() == TRANSACTION_FEATURE);
            let levels = levels.filter(|(name, _)| [METADATA_FEATURE, TRANSACTION_FEATURE].contains(&name.as_str()));
            (supported.map(|f| f.min_version..=f.max_version), levels.collect::<Vec<_>>())
        };
        let level =
            |level| (Some(0..=2), vec![(METADATA_FEATURE.to_owned(), level), (TRANSACTION_FEATURE.to_owned(), 2)]);
        assert_eq!([finalized(3).await, finalized(4).await], [(None, vec![]), level(1)]);

        let update = async |version, feature: &str, level, upgrade_type| {
            let update = FeatureUpdateKey::default().with_feature(wire::text(feature)).with_max_version_level(level);
            let update = if version > 0 { update.with_upgrade_type(upgrade_type) } else { update };
            let request = UpdateFeaturesRequest::default().with_feature_updates(vec![update]).with_timeout_ms(1000);
            let response = broker.call(version, request).await;
            (code(response.error_code), response.results.len())
        };
        let refused = (ErrorCode::InvalidUpdateVersion, 0);
        assert_eq!(update(2, "metadata.version", 30, 1).await, refused);
        assert_eq!(update(2, METADATA_FEATURE, 99, 1).await, refused);
        assert_eq!(update(2, METADATA_FEATURE, 2, 2).await, refused, "that is no downgrade");
        assert_eq!(update(2, METADATA_FEATURE, 2, 9).await, refused, "there is no such type");
        assert_eq!(update(2, METADATA_FEATURE, 2, 1).await, (ErrorCode::None, 0));
        assert_eq!(finalized(4).await, level(4), "it gets the level of its records");
        assert_eq!(update(2, METADATA_FEATURE, 1, 3).await, refused, "there is no way back");
        assert_eq!(update(0, METADATA_FEATURE, 4, 0).await, (ErrorCode::None, 1));
    });
}

#[test]
fn the_quorum_is_described_and_keeps_its_last_voter() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        broker.follow_metadata();
        let describe = async |version, topic: &str, partition| {
            let partition = PartitionData::default().with_partition_index(partition);
            let topic = TopicData::default().with_topic_name(wire::topic_name(topic)).with_partitions(vec![partition]);
            broker.call(version, DescribeQuorumRequest::default().with_topics(vec![topic])).await
        };
        for version in served_versions(ApiKey::DescribeQuorum) {
            let response = describe(version, CLUSTER_METADATA, 0).await;
            let quorum = &response.topics[0].partitions[0];
            assert_eq!((response.error_code, quorum.error_code, quorum.leader_id.0), (0, 0, 1), "version {version}");
            assert_eq!((quorum.current_voters[0].replica_id.0, quorum.observers.len()), (1, 0));
            assert!(quorum.current_voters[0].log_end_offset >= quorum.high_watermark && quorum.high_watermark > 0);
            assert_eq!(response.nodes.len(), usize::from(version >= 2));
        }
        for (topic, partition) in [("t", 0), (CLUSTER_METADATA, 1)] {
            let refused = describe(2, topic, partition).await.topics[0].partitions[0].error_code;
            assert_eq!(code(refused), ErrorCode::UnknownTopicOrPartition, "{topic}-{partition}");
        }

        let remove = async |voter_id| {
            let request = RemoveRaftVoterRequest::default().with_cluster_id(None).with_voter_id(voter_id);
            code(broker.call(0, request).await.error_code)
        };
        assert_eq!([remove(1).await, remove(9).await], [ErrorCode::InvalidRequest, ErrorCode::VoterNotFound]);
        let add = async |cluster_id: Option<&str>, voter_id| {
            let cluster_id = cluster_id.map(wire::text);
            let request = AddRaftVoterRequest::default().with_cluster_id(cluster_id).with_voter_id(voter_id);
            code(broker.call(0, request.with_timeout_ms(1000)).await.error_code)
        };
        let own_id = broker.image().cluster_id.expect("it is founded").to_string();
        assert_eq!(add(Some(&own_id), 9).await, ErrorCode::UnsupportedVersion, "the metadata knows one node only");
        broker.register(BrokerId(2)).await;
        assert_eq!(add(Some(&own_id), 1).await, ErrorCode::DuplicateVoter);
        assert_eq!(add(None, 9).await, ErrorCode::RequestTimedOut, "nothing is heard from it");
        assert_eq!([add(None, -1).await, remove(-1).await], [ErrorCode::InvalidRequest; 2]);
        assert_eq!(add(Some("another"), 9).await, ErrorCode::InconsistentClusterId);
    });
}

#[test]
fn clients_see_the_brokers_that_are_there_and_the_replicas_that_are_not() {
    run(async {
        let cluster = Cluster::of_three().await;
        cluster.create("t", 1, &[2, 3]).await;
        cluster.create("u", 1, &[3]).await;
        cluster.fence(3).await;
        let metadata = cluster.broker.call(12, MetadataRequest::default().with_topics(None)).await;
        let brokers = metadata.brokers.iter().map(|b| (b.node_id.0, b.host.as_str(), b.rack.as_deref()));
        assert_eq!(brokers.collect::<Vec<_>>(), [(1, "127.0.0.1", Some("r1")), (2, "b2", Some("r2"))]);
        assert_eq!(metadata.controller_id.0, 1, "the broker that answers takes all requests");
        let partition = |topic: usize| {
            let found = &metadata.topics[topic].partitions[0];
            let offline: Vec<_> = found.offline_replicas.iter().map(|id| id.0).collect();
            (code(found.error_code), found.leader_id.0, offline)
        };
        assert_eq!(partition(0), (ErrorCode::None, 2, vec![3]));
        assert_eq!(partition(1), (ErrorCode::LeaderNotAvailable, -1, vec![3]));

        let described = async |fenced| {
            let request = DescribeClusterRequest::default().with_include_fenced_brokers(fenced);
            let response = cluster.broker.call(2, request).await;
            assert!(BrokerClock::of(&response).is_some());
            response.brokers.iter().map(|broker| (broker.broker_id.0, broker.is_fenced)).collect::<Vec<_>>()
        };
        assert_eq!(described(false).await, [(1, false), (2, false)]);
        assert_eq!(described(true).await, [(1, false), (2, false), (3, true)]);

        let topics = cluster.broker.call(0, DescribeTopicPartitionsRequest::default()).await.topics;
        let leaders: Vec<_> =
            topics.iter().map(|t| (t.partitions[0].leader_id.0, t.partitions[0].error_code)).collect();
        assert_eq!(leaders, [(2, 0), (-1, 0)], "here a missing leader is no error");
    });
}

#[test]
fn a_topic_that_comes_before_its_brokers_waits_for_them() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        broker.follow_metadata();
        let create = async |name: &str, timeout_ms| {
            let topic = CreatableTopic::default().with_name(wire::topic_name(name)).with_num_partitions(1);
            let topics = vec![topic.with_replication_factor(-1)];
            let request = CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(timeout_ms);
            let created = broker.call(7, request).await.topics.remove(0);
            (code(created.error_code), created.replication_factor)
        };
        let (name, value) = ("default.replication.factor".to_owned(), Some("2".to_owned()));
        let changes = vec![ConfigChange { name, value }];
        let resources = vec![ResourceChange { resource: ConfigResource::ClusterDefault, changes, based_on: None }];
        let epochs = broker.register(BrokerId(2)).await;
        broker.decide(AlterConfigs { resources, validate_only: false }).await;
        broker.decide(FenceBroker { broker_id: BrokerId(2), broker_epoch: epochs }).await.expect("registered");
        broker.decide(UnregisterBroker { broker_id: BrokerId(2) }).await.expect("it is gone");

        let mut waiting = Box::pin(create("t", 30_000));
        assert!(timer::timeout(Duration::from_secs(9), &mut waiting).await.is_err());
        broker.register(BrokerId(2)).await;
        assert_eq!(waiting.await, (ErrorCode::None, 2));
    });
}

#[test]
fn a_single_node_has_nothing_to_move_and_stays_what_it_is() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        broker.follow_metadata();
        broker.create_topic("t", 1, &[BrokerId(1)]).await;
        let reassign = async |replicas| {
            let response = broker.call(1, reassignment("t", 0, replicas)).await;
            code(response.responses[0].partitions[0].error_code)
        };
        assert_eq!(reassign(Some(&[1])).await, ErrorCode::None);
        assert_eq!(reassign(Some(&[2])).await, ErrorCode::InvalidReplicaAssignment);
        assert_eq!(reassign(None).await, ErrorCode::NoReassignmentInProgress);
        for (id, refused) in [(1, ErrorCode::InvalidRequest), (7, ErrorCode::BrokerIdNotRegistered)] {
            let request = UnregisterBrokerRequest::default().with_broker_id(messages::BrokerId(id));
            assert_eq!(code(broker.call(0, request).await.error_code), refused, "broker {id}");
        }
        assert_eq!(broker.image().metadata_level(), 1);
    });
}

#[test]
fn metadata_lists_a_crashed_broker_for_a_moment_and_a_stopped_one_no_more() {
    run(async {
        let cluster = Cluster::of_three().await;
        let listed = async || {
            let metadata = cluster.broker.call(12, MetadataRequest::default().with_topics(None)).await;
            metadata.brokers.iter().map(|broker| broker.node_id.0).collect::<Vec<_>>()
        };
        assert_eq!(listed().await, [1, 2, 3]);
        let stop = ShutDownBroker { broker_id: BrokerId(2), broker_epoch: cluster.epochs[&2] };
        cluster.broker.decide(stop).await.expect("it is registered");
        cluster.fence(2).await;
        cluster.fence(3).await;
        assert_eq!(listed().await, [1, 3]);
        timer::sleep(Duration::from_secs(9)).await;
        assert_eq!(listed().await, [1, 3]);
        timer::sleep(Duration::from_secs(1)).await;
        assert_eq!(listed().await, [1]);
    });
}

#[test]
fn a_broker_that_is_isolated_sends_its_clients_elsewhere() {
    run(async {
        let cluster = Cluster::of_three().await;
        cluster.create("shared", 1, &[1, 2]).await;
        cluster.create("single", 1, &[1]).await;
        let leaders = async || {
            let metadata = cluster.broker.call(12, MetadataRequest::default().with_topics(None)).await;
            let leader = |partition: &MetadataResponsePartition| (partition.leader_id.0, code(partition.error_code));
            metadata.topics.iter().map(|topic| leader(&topic.partitions[0])).collect::<Vec<_>>()
        };
        assert_eq!(leaders().await, [(1, ErrorCode::None), (1, ErrorCode::None)]);
        cluster.broker.set_isolated(true);
        assert_eq!(leaders().await, [(-1, ErrorCode::LeaderNotAvailable), (1, ErrorCode::None)]);
    });
}
