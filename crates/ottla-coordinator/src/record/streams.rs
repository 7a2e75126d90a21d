//! [`StreamsRecord`]: the records of streams groups (KIP-1071).
//!
//! The lists of warm-up tasks, which Kafka does not assign yet either, are written empty and skipped when read.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::BufMut;
use ottla_base::CollectMap as _;
use ottla_protocol::fields::{FieldError, Reader};

use super::assigned::{indexes, put_indexes, put_target_epoch, target_epoch};
use super::codec::{
    decode_value, encode_key, encode_value, end, put_array, put_compact_string, put_end, put_nullable,
    put_tagged_fields,
};
use super::topology::{Topology, pairs, put_pairs, put_topology, topology};
use super::{CurrentAssignment, DecodeError, Encoded, GroupEpoch, GroupMember, GroupRecord, Progress};
use crate::tasks::{Role, Task, Tasks, by_subtopology};

const GROUP_EPOCH: i16 = 17;
const MEMBER: i16 = 19;
const TARGET_EPOCH: i16 = 20;
const TARGET: i16 = 21;
const CURRENT: i16 = 22;
const TOPOLOGY: i16 = 23;

/// The numbers of the schemas.
pub(super) const SCHEMAS: [i16; 6] = [GROUP_EPOCH, MEMBER, TARGET_EPOCH, TARGET, CURRENT, TOPOLOGY];

/// Kafka's name of the one setting on which an assignment depends.
const STANDBY_REPLICAS: &str = "num.standby.replicas";

/// A record of a streams group.
pub type StreamsRecord = GroupRecord<StreamsMember>;

impl GroupMember for StreamsMember {
    type Target = Tasks;
    type Held = HeldTasks;
    /// Kafka's StreamsGroupTopology.
    type Topics = Option<Arc<Topology>>;

    const FIRST_GROUP_EPOCH: i32 = 1;
    /// A member that waits for the first real assignment has this epoch, because 0 means joining.
    const FIRST_TARGET_EPOCH: i32 = 1;

    fn rebalance_timeout_ms(&self) -> i32 {
        self.rebalance_timeout_ms
    }
}

/// The facts that a member, which is one thread of an application's process, has sent about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamsMember {
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<Arc<str>>,
    /// The client's `client.rack`.
    pub rack_id: Option<Arc<str>>,
    /// The client's `client.id`.
    pub client_id: Arc<str>,
    /// The address of the client.
    pub client_host: Arc<str>,
    /// The time that the member may take to give up tasks.
    pub rebalance_timeout_ms: i32,
    /// The epoch of the topology that it runs.
    pub topology_epoch: i32,
    /// The id of its process, whose threads share a state directory.
    pub process_id: Arc<str>,
    /// The application's `application.server`.
    pub endpoint: Option<Endpoint>,
    /// The names and values of its `client.tag.` settings.
    pub client_tags: Vec<(Arc<str>, Arc<str>)>,
}

/// The address at which a process answers interactive queries.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Endpoint {
    /// The host.
    pub host: Arc<str>,
    /// The port.
    pub port: u16,
}

/// The tasks that a member holds, each with its role and the member epoch from which it has held it.
pub type HeldTasks = BTreeMap<Task, (Role, i32)>;

/// The position of a member on the way to its target assignment.
pub type CurrentTasks = CurrentAssignment<HeldTasks>;

/// The tasks and their roles.
pub(crate) fn without_epochs(held: &HeldTasks) -> Tasks {
    held.iter().map(|(task, (role, _))| (task.clone(), *role)).collect_map()
}

impl StreamsRecord {
    pub(super) fn encode(&self, group_id: &str) -> Encoded {
        let (schema, member_id, value) = match self {
            StreamsRecord::GroupEpoch(value) => (GROUP_EPOCH, None, encode_value(value, put_group_epoch)),
            StreamsRecord::Member(id, value) => (MEMBER, Some(id), encode_value(value, |out, it| put_member(out, it))),
            StreamsRecord::TargetEpoch(value) => (TARGET_EPOCH, None, encode_value(value, put_target_epoch)),
            StreamsRecord::Target(id, value) => (TARGET, Some(id), encode_value(value, put_target)),
            StreamsRecord::Current(id, value) => (CURRENT, Some(id), encode_value(value, put_current)),
            StreamsRecord::Topics(value) => (TOPOLOGY, None, encode_value(value, |out, it| put_topology(out, it))),
        };
        Encoded { key: encode_key(schema, group_id, member_id), value }
    }

    /// Decodes a record of `schema`. `key` is behind the group's id.
    pub(super) fn decode(
        schema: i16,
        key: &mut Reader<'_>,
        value: Option<&[u8]>,
    ) -> Result<StreamsRecord, DecodeError> {
        Ok(match schema {
            GROUP_EPOCH => StreamsRecord::GroupEpoch(decode_value(value, group_epoch)?),
            MEMBER => StreamsRecord::Member(key.string()?, decode_value(value, member)?.map(Arc::new)),
            TARGET_EPOCH => StreamsRecord::TargetEpoch(decode_value(value, target_epoch)?),
            TARGET => StreamsRecord::Target(key.string()?, decode_value(value, target)?),
            CURRENT => StreamsRecord::Current(key.string()?, decode_value(value, current)?),
            TOPOLOGY => StreamsRecord::Topics(decode_value(value, topology)?.map(Arc::new)),
            version => return Err(DecodeError::UnknownKeyVersion { version }),
        })
    }
}

fn put_group_epoch(out: &mut Vec<u8>, value: &GroupEpoch) {
    out.put_i32(value.epoch);
    out.put_i64(value.topics_hash);

    let mut configs = Vec::new();
    put_pairs(&mut configs, &[(STANDBY_REPLICAS.into(), value.standby_replicas.to_string().into())]);
    let validated = value.validated_topology_epoch.to_be_bytes().to_vec();
    put_tagged_fields(out, &[(0, Some(validated)), (1, Some(configs))]);
}

fn group_epoch(reader: &mut Reader<'_>) -> Result<GroupEpoch, FieldError> {
    let mut value = GroupEpoch::new(reader.i32()?, reader.i64()?);
    reader.tagged_fields(|tag, mut field| {
        match tag {
            0 => value.validated_topology_epoch = field.i32()?,
            1 => {
                let standbys = pairs(&mut field)?.into_iter().find(|(name, _)| **name == *STANDBY_REPLICAS);
                value.standby_replicas = standbys.and_then(|(_, count)| count.parse().ok()).unwrap_or(0);
            }
            _ => {}
        }
        Ok(())
    })?;
    Ok(value)
}

fn put_member(out: &mut Vec<u8>, member: &StreamsMember) {
    put_nullable(out, member.instance_id.as_deref());
    put_nullable(out, member.rack_id.as_deref());
    put_compact_string(out, &member.client_id);
    put_compact_string(out, &member.client_host);
    out.put_i32(member.rebalance_timeout_ms);
    out.put_i32(member.topology_epoch);
    put_compact_string(out, &member.process_id);

    // A struct that may be null begins with -1 if it is.
    out.put_i8(if member.endpoint.is_some() { 1 } else { -1 });
    if let Some(endpoint) = &member.endpoint {
        put_compact_string(out, &endpoint.host);
        out.put_u16(endpoint.port);
        put_end(out, None);
    }

    put_pairs(out, &member.client_tags);
    put_end(out, None);
}

fn member(reader: &mut Reader<'_>) -> Result<StreamsMember, FieldError> {
    let member = StreamsMember {
        instance_id: reader.nullable_string()?,
        rack_id: reader.nullable_string()?,
        client_id: reader.string()?,
        client_host: reader.string()?,
        rebalance_timeout_ms: reader.i32()?,
        topology_epoch: reader.i32()?,
        process_id: reader.string()?,
        endpoint: endpoint(reader)?,
        client_tags: pairs(reader)?,
    };
    end(reader).map(|_| member)
}

fn endpoint(reader: &mut Reader<'_>) -> Result<Option<Endpoint>, FieldError> {
    if i8::from_be_bytes(reader.fixed()?) < 0 {
        return Ok(None);
    }
    let endpoint = Endpoint { host: reader.string()?, port: u16::from_be_bytes(reader.fixed()?) };
    end(reader).map(|_| Some(endpoint))
}

fn put_target(out: &mut Vec<u8>, tasks: &Tasks) {
    put_tasks(out, tasks, None);
    put_end(out, None);
}

fn target(reader: &mut Reader<'_>) -> Result<Tasks, FieldError> {
    let tasks = without_epochs(&held(reader, 0)?);
    end(reader).map(|_| tasks)
}

fn put_current(out: &mut Vec<u8>, current: &CurrentTasks) {
    out.put_i32(current.epoch);
    out.put_i32(current.previous_epoch);
    // Kafka numbers the states of these members from 1.
    out.put_u8(current.progress as u8 + 1);
    for held in [&current.assigned, &current.revoking] {
        put_tasks(out, &without_epochs(held), Some(held));
    }
    put_end(out, None);
}

fn current(reader: &mut Reader<'_>) -> Result<CurrentTasks, FieldError> {
    let (epoch, previous_epoch) = (reader.i32()?, reader.i32()?);
    // A state of a later version counts as the one in which the member is looked at anew.
    let progress = match reader.fixed()? {
        [1] => Progress::Stable,
        [3] => Progress::Unreleased,
        _ => Progress::Unrevoked,
    };
    let (assigned, revoking) = (held(reader, epoch)?, held(reader, epoch)?);
    end(reader).map(|_| CurrentTasks { epoch, previous_epoch, progress, assigned, revoking })
}

/// Writes the lists of active, standby and warm-up tasks, with the epochs in `held`.
fn put_tasks(out: &mut Vec<u8>, tasks: &Tasks, held: Option<&HeldTasks>) {
    for list in [by_subtopology(tasks, Role::Active), by_subtopology(tasks, Role::Standby), Vec::new()] {
        put_array(out, &list, |out, (subtopology, partitions)| {
            put_compact_string(out, subtopology);
            let task = |partition: &i32| Task { subtopology: subtopology.clone(), partition: *partition };
            let epochs = held.map(|held| partitions.iter().map(|partition| held[&task(partition)].1).collect());
            put_indexes(out, partitions, epochs);
        });
    }
}

/// Reads the three lists of tasks. Those without an epoch of their own get `member_epoch`.
fn held(reader: &mut Reader<'_>, member_epoch: i32) -> Result<HeldTasks, FieldError> {
    let mut held = HeldTasks::new();
    for role in [Some(Role::Active), Some(Role::Standby), None] {
        for _ in 0..reader.length()? {
            let (subtopology, indexes) = (reader.string()?, indexes(reader, member_epoch)?);
            let Some(role) = role else { continue };
            for (partition, epoch) in indexes {
                held.insert(Task { subtopology: subtopology.clone(), partition }, (role, epoch));
            }
        }
    }
    Ok(held)
}

#[cfg(test)]
pub(super) mod tests {
    use ottla_base::Timestamp;
    use proptest::collection::{btree_map, vec};
    use proptest::option;
    use proptest::prelude::*;

    use super::*;
    use crate::{CopartitionGroup, InternalTopic, Subtopology, TargetEpoch};

    fn text() -> impl Strategy<Value = Arc<str>> {
        ".{1,12}".prop_map(Arc::from)
    }

    fn held() -> impl Strategy<Value = HeldTasks> {
        let task = ("[a-c]", any::<i32>()).prop_map(|(id, partition)| Task { subtopology: id.into(), partition });
        btree_map(task, (prop::sample::select(vec![Role::Active, Role::Standby]), any::<i32>()), 0..6)
    }

    fn members() -> impl Strategy<Value = Arc<StreamsMember>> {
        let endpoint = (text(), any::<u16>()).prop_map(|(host, port)| Endpoint { host, port });
        let names = (prop::array::uniform2(option::of(text())), prop::array::uniform3(text()));
        (names, any::<(i32, i32)>(), option::of(endpoint), vec((text(), text()), 0..3)).prop_map(
            |(names, (rebalance_timeout_ms, topology_epoch), endpoint, client_tags)| {
                let ([instance_id, rack_id], [client_id, client_host, process_id]) = names;
                let named = StreamsMember { instance_id, rack_id, client_id, client_host, ..Default::default() };
                Arc::new(StreamsMember {
                    rebalance_timeout_ms,
                    topology_epoch,
                    process_id,
                    endpoint,
                    client_tags,
                    ..named
                })
            },
        )
    }

    fn currents() -> impl Strategy<Value = CurrentTasks> {
        let progress = prop::sample::select(vec![Progress::Stable, Progress::Unrevoked, Progress::Unreleased]);
        (any::<(i32, i32)>(), progress, held(), held()).prop_map(
            |((epoch, previous_epoch), progress, assigned, revoking)| CurrentTasks {
                epoch,
                previous_epoch,
                progress,
                assigned,
                revoking,
            },
        )
    }

    fn topologies() -> impl Strategy<Value = Arc<Topology>> {
        let topics = || {
            let topic = (text(), any::<(i32, i16)>(), vec((text(), text()), 0..2)).prop_map(
                |(name, (partitions, replication_factor), configs)| InternalTopic {
                    name,
                    partitions,
                    replication_factor,
                    configs,
                },
            );
            vec(topic, 0..2)
        };
        let group = (vec(any::<i16>(), 0..3), vec(any::<i16>(), 0..3))
            .prop_map(|(source_topics, repartition_sources)| CopartitionGroup { source_topics, repartition_sources });
        let subtopology = (text(), vec(text(), 0..3), topics(), vec(text(), 0..3), topics(), vec(group, 0..2))
            .prop_map(
                |(id, source_topics, changelog_topics, repartition_sinks, repartition_sources, copartition_groups)| {
                    Subtopology {
                        id,
                        source_topics,
                        changelog_topics,
                        repartition_sinks,
                        repartition_sources,
                        copartition_groups,
                    }
                },
            );
        (any::<i32>(), vec(subtopology, 0..3))
            .prop_map(|(epoch, subtopologies)| Arc::new(Topology { epoch, subtopologies }))
    }

    pub(in crate::record) fn records() -> impl Strategy<Value = StreamsRecord> {
        let group_epoch =
            any::<(i32, i64, i32, usize)>().prop_map(|(epoch, topics_hash, validated, standby_replicas)| GroupEpoch {
                epoch,
                topics_hash,
                validated_topology_epoch: validated,
                standby_replicas,
            });
        let target_epoch = any::<(i32, i64)>().prop_map(|(epoch, ms)| TargetEpoch { epoch, timestamp: Timestamp(ms) });
        let target = held().prop_map(|held| without_epochs(&held));
        prop_oneof![
            option::of(group_epoch).prop_map(StreamsRecord::GroupEpoch),
            option::of(target_epoch).prop_map(StreamsRecord::TargetEpoch),
            option::of(topologies()).prop_map(StreamsRecord::Topics),
            (text(), option::of(members())).prop_map(|(id, value)| StreamsRecord::Member(id, value)),
            (text(), option::of(target)).prop_map(|(id, value)| StreamsRecord::Target(id, value)),
            (text(), option::of(currents())).prop_map(|(id, value)| StreamsRecord::Current(id, value)),
        ]
    }
}
