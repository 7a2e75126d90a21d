//! [`Topic`]: a topic of a [`Cluster`], and its files.

use std::collections::BTreeMap;
use std::fs::File;
use std::num::NonZeroU64;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use ottla_protocol::messages::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
use ottla_protocol::messages::create_topics_request::CreatableReplicaAssignment;
use ottla_protocol::messages::list_offsets_request::ListOffsetsPartition;
use ottla_protocol::messages::metadata_request::MetadataRequestTopic;
use ottla_protocol::messages::{BrokerId, CreatePartitionsRequest, MetadataRequest};
use rustix::fs::{Advice, fadvise};
use testkit::Client;
use testkit::requests::{self, CREATE_TOPICS_VERSION, DELETE_TOPICS_VERSION, LIST_OFFSETS_VERSION, METADATA_VERSION};

use crate::case::{Acks, Case, Site};
use crate::cluster::{Cluster, PATIENCE, Server, wait_for};

/// Kafka creates fewer than 10,000 partitions in one request.
const PARTITIONS_PER_REQUEST: usize = 5_000;
const CREATE_PARTITIONS_VERSION: i16 = 2;

/// The timeout in requests that have one.
pub(crate) const TIMEOUT_MS: i32 = PATIENCE.as_millis() as i32;

/// The prefix of every topic's name, and so of its directories.
const PREFIX: &str = "bench-";

#[derive(Debug, Clone)]
pub(crate) struct Topic<'c> {
    pub(crate) cluster: &'c Cluster,
    pub(crate) name: String,
    pub(crate) partitions: usize,
}

/// The leader and the end of a partition.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Position {
    /// The index of the node.
    pub(crate) leader: usize,
    pub(crate) end_offset: i64,
}

/// The synced files of a partition, in order.
pub(crate) struct Segments(Vec<File>);

impl<'c> Topic<'c> {
    pub(crate) fn for_case(cluster: &'c Cluster, case: &Case) -> Result<Topic<'c>> {
        if matches!(cluster.server, Server::Floor | Server::Redis) {
            // They take any name.
            return Ok(Topic { cluster, name: cluster.new_topic_name(), partitions: case.partitions });
        }
        let replicas = if case.site == Site::Distant { 1 } else { case.site.nodes() };
        Topic::create(cluster, case.partitions, replicas, case.acks)
    }

    /// Creates a topic with a replica of each partition on each of the first `replicas` nodes, and waits until every
    /// leader serves it. The first node leads partition 0: a JVM is warm only in the role that it has had.
    pub(crate) fn create(cluster: &'c Cluster, partitions: usize, replicas: usize, acks: Acks) -> Result<Topic<'c>> {
        Topic::create_with(cluster, partitions, replicas, acks, &[])
    }

    /// Like [`Topic::create`], with further `configs`.
    pub(crate) fn create_with(
        cluster: &'c Cluster,
        partitions: usize,
        replicas: usize,
        acks: Acks,
        configs: &[(&str, &str)],
    ) -> Result<Topic<'c>> {
        let mut topic = Topic { cluster, name: cluster.new_topic_name(), partitions: 0 };
        let mut client = cluster.connect(0)?;
        while topic.partitions < partitions {
            let new = topic.partitions..partitions.min(topic.partitions + PARTITIONS_PER_REQUEST);
            let placed =
                |partition| (0..replicas).map(|nth| BrokerId(((partition + nth) % replicas + 1) as i32)).collect();
            let assignments = new.clone().map(placed).collect();
            if new.start == 0 {
                topic.create_first(&mut client, assignments, acks, configs)?;
            } else {
                topic.create_more(&mut client, assignments)?;
            }
            topic.partitions = new.end;
            topic.positions()?;
        }
        Ok(topic)
    }

    fn create_first(
        &self,
        client: &mut Client,
        assignments: Vec<Vec<BrokerId>>,
        acks: Acks,
        further: &[(&str, &str)],
    ) -> Result<()> {
        let replicas = assignments[0].len().to_string();
        // A follower that drops out fails the measurement, instead of making the requests cheaper.
        let mut configs = BTreeMap::from([("min.insync.replicas", replicas.as_str()), ("retention.ms", "-1")]);
        configs.extend(match (acks, self.cluster.server == Server::Kafka) {
            (Acks::Cached, false) => Some(("write.caching", "true")),
            (Acks::Synced, true) => Some(("flush.messages", "1")),
            (Acks::Defaults, _) | (Acks::Cached, true) | (Acks::Synced, false) => None,
        });
        configs.extend(further.iter().copied());

        let mut request = requests::create_topic(&self.name, -1, &Vec::from_iter(configs)).with_timeout_ms(TIMEOUT_MS);
        let assignment =
            |(index, ids)| CreatableReplicaAssignment::default().with_partition_index(index).with_broker_ids(ids);
        request.topics[0].replication_factor = -1;
        request.topics[0].assignments = (0..).zip(assignments).map(assignment).collect();
        let result = client.call(CREATE_TOPICS_VERSION, &request)?.topics.pop().context("no topic in the response")?;
        ensure!(result.error_code == 0, "create {}: {result:?}", self.name);
        Ok(())
    }

    fn create_more(&self, client: &mut Client, assignments: Vec<Vec<BrokerId>>) -> Result<()> {
        let assignment = |ids| CreatePartitionsAssignment::default().with_broker_ids(ids);
        let topic = CreatePartitionsTopic::default()
            .with_name(requests::topic_name(&self.name))
            .with_count((self.partitions + assignments.len()) as i32)
            .with_assignments(Some(assignments.into_iter().map(assignment).collect()));
        let request = CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
        let result = client.call(CREATE_PARTITIONS_VERSION, &request)?.results.pop();
        ensure!(result.as_ref().is_some_and(|result| result.error_code == 0), "extend {}: {result:?}", self.name);
        Ok(())
    }

    /// The position of each partition, once all have a leader that serves them.
    pub(crate) fn positions(&self) -> Result<Vec<Position>> {
        let nodes = 0..self.cluster.nodes.len();
        if self.cluster.server == Server::Floor {
            return Ok(nodes.cycle().take(self.partitions).map(|leader| Position { leader, end_offset: 0 }).collect());
        }
        let mut clients = nodes.map(|node| self.cluster.connect(node)).collect::<Result<Vec<_>>>()?;
        wait_for(&format!("the leaders of {}", self.name), || self.try_positions(&mut clients))
    }

    /// Like [`Topic::positions`], without waiting. `clients` has a connection to each node.
    pub(crate) fn try_positions(&self, clients: &mut [Client]) -> Result<Option<Vec<Position>>> {
        let topic = MetadataRequestTopic::default().with_name(Some(requests::topic_name(&self.name)));
        let request = MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(false);
        let topics = clients[0].call(METADATA_VERSION, &request)?.topics;
        let mut positions = vec![None; self.partitions];
        for (leader, client) in clients.iter_mut().enumerate() {
            let led =
                topics.iter().flat_map(|topic| &topic.partitions).filter(|it| it.leader_id.0 == leader as i32 + 1);
            let latest = ListOffsetsPartition::default().with_current_leader_epoch(-1).with_timestamp(-1);
            let mut request = requests::list_offsets(&self.name, 0, -1);
            request.topics[0].partitions =
                led.map(|it| latest.clone().with_partition_index(it.partition_index)).collect();
            let listed = client.call(LIST_OFFSETS_VERSION, &request)?.topics;
            for partition in listed.iter().flat_map(|topic| &topic.partitions).filter(|it| it.error_code == 0) {
                let position = positions.get_mut(partition.partition_index as usize).context("unknown partition")?;
                *position = Some(Position { leader, end_offset: partition.offset });
            }
        }
        Ok(positions.into_iter().collect())
    }

    /// The number of records that were ever appended.
    pub(crate) fn stored_records(&self) -> Result<u64> {
        Ok(self.positions()?.iter().map(|position| position.end_offset as u64).sum())
    }

    /// Deletes the topic, and does not wait for its files to go.
    pub(crate) fn delete(&self) -> Result<()> {
        delete(&mut self.cluster.connect(0)?, &self.name)
    }

    /// The directory of partition 0 on the node with this index.
    pub(crate) fn directory(&self, node: usize) -> PathBuf {
        self.partition_directory(node, 0)
    }

    pub(crate) fn partition_directory(&self, node: usize, partition: usize) -> PathBuf {
        self.cluster.nodes[node].log_dir.join(format!("{}-{partition}", self.name))
    }

    /// The segments of partition 0 on the node with this index; none if it has no replica yet.
    pub(crate) fn segments(&self, node: usize) -> Vec<PathBuf> {
        let files = self.directory(node).read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
        files.filter(|path| path.extension().is_some_and(|extension| extension == "log")).collect()
    }

    /// Removes partition 0 from the first node's page cache, and returns its segments to do so again.
    pub(crate) fn evict(&self) -> Result<Segments> {
        let mut paths = self.segments(0);
        paths.sort();
        let segments = Segments(paths.iter().map(File::open).collect::<Result<_, _>>().context("open a segment")?);
        segments.0.iter().try_for_each(File::sync_data).context("sync a segment")?;
        segments.evict(u64::MAX)?;
        Ok(segments)
    }
}

impl Segments {
    /// Removes the first `bytes` from the page cache, except for pages that the node has mapped and touched.
    pub(crate) fn evict(&self, mut bytes: u64) -> Result<()> {
        for file in &self.0 {
            let Some(length) = NonZeroU64::new(bytes.min(file.metadata()?.len())) else { break };
            fadvise(file, 0, Some(length), Advice::DontNeed).context("evict a segment")?;
            bytes -= length.get();
        }
        Ok(())
    }
}

/// All names are equally long, so that all subjects get requests of the same size.
pub(crate) fn name(number: u32) -> String {
    format!("{PREFIX}{number:05}")
}

fn delete(client: &mut Client, name: &str) -> Result<()> {
    let request = requests::delete_topic(name).with_timeout_ms(TIMEOUT_MS);
    let result = client.call(DELETE_TOPICS_VERSION, &request)?.responses.pop();
    ensure!(result.as_ref().is_some_and(|result| result.error_code == 0), "delete {name}: {result:?}");
    Ok(())
}

/// Deletes the benchmark's topics, and waits until their files are gone.
pub(crate) fn delete_all(cluster: &Cluster) -> Result<()> {
    let mut client = cluster.connect(0)?;
    let topics = client.call(METADATA_VERSION, &MetadataRequest::default().with_topics(None))?.topics;
    for name in topics.into_iter().filter_map(|topic| topic.name).filter(|name| name.starts_with(PREFIX)) {
        delete(&mut client, &name)?;
    }
    wait_for("the files of deleted topics to go", || {
        let mut entries = cluster.nodes.iter().flat_map(|node| node.log_dir.read_dir()).flatten().flatten();
        Ok((!entries.any(|entry| entry.file_name().to_string_lossy().starts_with(PREFIX))).then_some(()))
    })
}
