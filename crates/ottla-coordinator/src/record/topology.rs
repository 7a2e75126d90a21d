//! [`Topology`]: the topics that a streams application reads and writes, as the value of Kafka's StreamsGroupTopology record.

use std::sync::Arc;

use bytes::BufMut;
use ottla_protocol::fields::{FieldError, Reader};

use super::codec::{end, put_array, put_compact_string, put_end, put_names};

/// The structure of a streams application.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topology {
    /// The version that the application has given it.
    pub epoch: i32,
    /// The parts, which are connected by repartition topics.
    pub subtopologies: Vec<Subtopology>,
}

/// A part of a topology, which has a task for each partition of its widest input.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subtopology {
    /// The id, which is unique in the topology.
    pub id: Arc<str>,
    /// The user's topics that it reads.
    pub source_topics: Vec<Arc<str>>,
    /// The topics that back its state.
    pub changelog_topics: Vec<InternalTopic>,
    /// The repartition topics that it writes.
    pub repartition_sinks: Vec<Arc<str>>,
    /// The repartition topics that it reads.
    pub repartition_sources: Vec<InternalTopic>,
    /// The sets of its inputs that it joins.
    pub copartition_groups: Vec<CopartitionGroup>,
}

/// A topic that the broker creates for the application.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InternalTopic {
    /// The name.
    pub name: Arc<str>,
    /// The number of partitions; 0 if it follows from the topology.
    pub partitions: i32,
    /// The replication factor; 0 or -1 for the broker's default.
    pub replication_factor: i16,
    /// The names and values of its configs.
    pub configs: Vec<(Arc<str>, Arc<str>)>,
}

/// Inputs of a subtopology that must have the same number of partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopartitionGroup {
    /// Positions in [`Subtopology::source_topics`].
    pub source_topics: Vec<i16>,
    /// Positions in [`Subtopology::repartition_sources`].
    pub repartition_sources: Vec<i16>,
}

impl Topology {
    /// The names of all topics. Some come twice.
    pub fn topic_names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.subtopologies.iter().flat_map(|it| {
            it.inputs().chain(&it.repartition_sinks).chain(it.changelog_topics.iter().map(|topic| &topic.name))
        })
    }

    /// The size of its record's value.
    pub(crate) fn encoded_len(&self) -> usize {
        let mut out = Vec::new();
        put_topology(&mut out, self);
        out.len()
    }
}

impl Subtopology {
    /// The names of the topics that its tasks read.
    pub(crate) fn inputs(&self) -> impl Iterator<Item = &Arc<str>> {
        self.source_topics.iter().chain(self.repartition_sources.iter().map(|topic| &topic.name))
    }

    /// The topics that the broker creates for it.
    pub(crate) fn internal_topics(&self) -> impl Iterator<Item = &InternalTopic> {
        self.repartition_sources.iter().chain(&self.changelog_topics)
    }
}

/// The lists of regular expressions, which Kafka does not accept yet either, are written empty and skipped when read.
pub(super) fn put_topology(out: &mut Vec<u8>, topology: &Topology) {
    out.put_i32(topology.epoch);
    put_array(out, &topology.subtopologies, |out, subtopology| {
        put_compact_string(out, &subtopology.id);
        put_names(out, &subtopology.source_topics);
        put_names(out, &[]);
        put_array(out, &subtopology.changelog_topics, put_internal_topic);
        put_names(out, &subtopology.repartition_sinks);
        put_array(out, &subtopology.repartition_sources, put_internal_topic);
        put_array(out, &subtopology.copartition_groups, |out, group| {
            for positions in [&group.source_topics[..], &[], &group.repartition_sources] {
                put_array(out, positions, |out, position| out.put_i16(*position));
            }
            put_end(out, None);
        });
        put_end(out, None);
    });
    put_end(out, None);
}

pub(super) fn topology(reader: &mut Reader<'_>) -> Result<Topology, FieldError> {
    let topology = Topology { epoch: reader.i32()?, subtopologies: reader.array(subtopology)? };
    end(reader).map(|_| topology)
}

fn subtopology(reader: &mut Reader<'_>) -> Result<Subtopology, FieldError> {
    let (id, source_topics, _expressions) = (reader.string()?, names(reader)?, names(reader)?);
    let subtopology = Subtopology {
        id,
        source_topics,
        changelog_topics: reader.array(internal_topic)?,
        repartition_sinks: names(reader)?,
        repartition_sources: reader.array(internal_topic)?,
        copartition_groups: reader.array(copartition_group)?,
    };
    end(reader).map(|_| subtopology)
}

fn copartition_group(reader: &mut Reader<'_>) -> Result<CopartitionGroup, FieldError> {
    let mut positions = || reader.array(Reader::i16);
    let (source_topics, _expressions, repartition_sources) = (positions()?, positions()?, positions()?);
    end(reader).map(|_| CopartitionGroup { source_topics, repartition_sources })
}

fn put_internal_topic(out: &mut Vec<u8>, topic: &InternalTopic) {
    put_compact_string(out, &topic.name);
    out.put_i32(topic.partitions);
    out.put_i16(topic.replication_factor);
    put_pairs(out, &topic.configs);
    put_end(out, None);
}

fn internal_topic(reader: &mut Reader<'_>) -> Result<InternalTopic, FieldError> {
    let topic = InternalTopic {
        name: reader.string()?,
        partitions: reader.i32()?,
        replication_factor: reader.i16()?,
        configs: pairs(reader)?,
    };
    end(reader).map(|_| topic)
}

fn names(reader: &mut Reader<'_>) -> Result<Vec<Arc<str>>, FieldError> {
    reader.array(Reader::string)
}

/// A key and its value.
type Pair = (Arc<str>, Arc<str>);

pub(super) fn put_pairs(out: &mut Vec<u8>, pairs: &[Pair]) {
    put_array(out, pairs, |out, (key, value)| {
        put_compact_string(out, key);
        put_compact_string(out, value);
        put_end(out, None);
    });
}

pub(super) fn pairs(reader: &mut Reader<'_>) -> Result<Vec<Pair>, FieldError> {
    reader.array(|reader| {
        let pair = (reader.string()?, reader.string()?);
        end(reader).map(|_| pair)
    })
}
