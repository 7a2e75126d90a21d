//! The records of mirrors, with the encoding of their fields. **This shapes bytes on disk and between nodes.**

use ottla_base::{LeaderEpoch, Offset, PartitionIndex, ProducerId, Timestamp, TopicId, Uuid};

use super::codec::{DecodeError, Reader, Writer};
use crate::{
    Acl, CopyEnd, CopyFailure, CopyStart, Ending, Mirror, MirrorSpec, MirrorState, MirroredPartition, MirroredTopic,
    Selection, SourceEpoch, TopicState,
};

/// See [`Record::RemoveMirror`](super::Record::RemoveMirror).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoveMirrorRecord {
    /// The mirror.
    pub name: String,
}

/// See [`Record::AclMark`](super::Record::AclMark).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AclMarkRecord {
    /// The mirror.
    pub mirror_id: Uuid,
    /// The ACL.
    pub acl: Acl,
    /// False if the mark is removed.
    pub is_set: bool,
}

/// See [`Record::MirroredTopic`](super::Record::MirroredTopic).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirroredTopicRecord {
    /// The topic.
    pub topic_id: TopicId,
    /// Its origin and state.
    pub state: MirroredTopic,
}

/// See [`Record::MirroredPartition`](super::Record::MirroredPartition).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirroredPartitionRecord {
    /// The topic.
    pub topic_id: TopicId,
    /// The partition in it.
    pub partition: PartitionIndex,
    /// The state of its copy.
    pub state: Box<MirroredPartition>,
}

impl MirroredPartitionRecord {
    /// The first version that has all its fields.
    pub(super) fn version(&self) -> u64 {
        if self.state.has_empty_resets || self.state.seam.is_some() {
            return 2;
        }
        u64::from(!self.state.copied_resets.is_empty())
    }
}

pub(super) fn encode_mirror(mirror: &Mirror, w: &mut Writer<'_>) {
    w.string(&mirror.name);
    w.uuid(mirror.mirror_id);
    w.string(&mirror.source_cluster_id);
    encode_spec(&mirror.spec, w);
    w.0.push(match mirror.state {
        MirrorState::Mirroring => 0,
        MirrorState::Paused => 1,
        MirrorState::Stopping => 2,
        MirrorState::Promoted => 3,
    });
    w.list(&Vec::from_iter(&mirror.promoted), |w, name| w.string(name.as_str()));
}

pub(super) fn decode_mirror(r: &mut Reader<'_>) -> Result<Mirror, DecodeError> {
    Ok(Mirror {
        name: r.string()?,
        mirror_id: r.uuid()?,
        source_cluster_id: r.string()?,
        spec: decode_spec(r)?,
        state: match r.byte()? {
            0 => MirrorState::Mirroring,
            1 => MirrorState::Paused,
            2 => MirrorState::Stopping,
            3 => MirrorState::Promoted,
            tag => return Err(DecodeError::UnknownTag { tag }),
        },
        promoted: r.list(Reader::topic_name)?.into_iter().collect(),
    })
}

pub(super) fn encode_topic(MirroredTopicRecord { topic_id, state }: &MirroredTopicRecord, w: &mut Writer<'_>) {
    w.uuid(topic_id.0);
    w.uuid(state.mirror_id);
    w.option(state.source_topic_id.as_ref(), |w, id| w.uuid(id.0));
    // The format has a further topic id, which nothing uses.
    w.option(None::<&TopicId>, |w, id| w.uuid(id.0));
    w.option(state.keep_ms.as_ref(), |w, keep_ms| w.unsigned(*keep_ms));
    w.0.push(match state.state {
        TopicState::Mirroring => 0,
        TopicState::Stopping(Ending::Promote) => 1,
        TopicState::Stopping(Ending::Failover) => 2,
        TopicState::Promoted(Ending::Promote) => 3,
        TopicState::Promoted(Ending::Failover) => 4,
    });
}

pub(super) fn decode_topic(r: &mut Reader<'_>) -> Result<MirroredTopicRecord, DecodeError> {
    let topic_id = decode_topic_id(r)?;
    let (mirror_id, source_topic_id, _unused) = (r.uuid()?, r.option(decode_topic_id)?, r.option(decode_topic_id)?);
    let state = MirroredTopic {
        mirror_id,
        source_topic_id,
        keep_ms: r.option(Reader::unsigned)?,
        state: match r.byte()? {
            0 => TopicState::Mirroring,
            1 => TopicState::Stopping(Ending::Promote),
            2 => TopicState::Stopping(Ending::Failover),
            3 => TopicState::Promoted(Ending::Promote),
            4 => TopicState::Promoted(Ending::Failover),
            tag => return Err(DecodeError::UnknownTag { tag }),
        },
    };
    Ok(MirroredTopicRecord { topic_id, state })
}

pub(super) fn encode_partition(record: &MirroredPartitionRecord, w: &mut Writer<'_>) {
    w.uuid(record.topic_id.0);
    w.signed(record.partition.0.into());
    let state = &record.state;
    w.option(state.start.as_ref(), |w, start| {
        w.signed(start.offset.0);
        w.signed(start.base_offset.0);
    });
    w.option(state.source_epoch.as_ref(), |w, seen| {
        w.signed(seen.epoch.0.into());
        w.signed(seen.offset.0);
    });
    w.option(state.synced_at.as_ref(), |w, time| w.signed(time.0));
    w.option(state.synced_end.as_ref(), |w, offset| w.signed(offset.0));
    w.option(state.failure.as_ref(), encode_failure);
    w.option(state.stop_epoch.as_ref(), |w, epoch| w.signed(epoch.0.into()));
    w.option(state.end.as_ref(), encode_end);
    if record.version() >= 1 {
        w.list(&state.copied_resets, |w, offset| w.signed(offset.0));
    }
    if record.version() >= 2 {
        w.bool(state.has_empty_resets);
        w.option(state.seam.as_ref(), |w, offset| w.signed(offset.0));
    }
}

pub(super) fn decode_partition(r: &mut Reader<'_>, version: u64) -> Result<MirroredPartitionRecord, DecodeError> {
    let (topic_id, partition) = (decode_topic_id(r)?, PartitionIndex(r.signed()?));
    let state = MirroredPartition {
        start: r.option(|r| Ok(CopyStart { offset: decode_offset(r)?, base_offset: decode_offset(r)? }))?,
        source_epoch: r.option(|r| Ok(SourceEpoch { epoch: LeaderEpoch(r.signed()?), offset: decode_offset(r)? }))?,
        synced_at: r.option(Reader::signed)?.map(Timestamp),
        synced_end: r.option(decode_offset)?,
        failure: r.option(decode_failure)?,
        stop_epoch: r.option(Reader::signed)?.map(LeaderEpoch),
        end: r.option(decode_end)?,
        copied_resets: if version >= 1 { r.list(decode_offset)? } else { Vec::new() },
        has_empty_resets: version >= 2 && r.bool()?,
        seam: if version >= 2 { r.option(decode_offset)? } else { None },
    };
    Ok(MirroredPartitionRecord { topic_id, partition, state: Box::new(state) })
}

fn encode_spec(spec: &MirrorSpec, w: &mut Writer<'_>) {
    w.string(&spec.source);
    for Selection { names, patterns, excluded } in [&spec.topics, &spec.groups] {
        for texts in [names, patterns, excluded] {
            w.list(texts, |w, text| w.string(text));
        }
    }
    w.bool(spec.copies_acls);
    w.bool(spec.copies_schemas);
    w.option(spec.keep_ms.as_ref(), |w, keep_ms| w.unsigned(*keep_ms));
    w.option(spec.replication_factor.as_ref(), |w, factor| w.signed((*factor).into()));
    w.option(spec.rate_max.as_ref(), |w, rate| w.unsigned(*rate));
    w.signed(spec.connections.into());
}

fn decode_spec(r: &mut Reader<'_>) -> Result<MirrorSpec, DecodeError> {
    Ok(MirrorSpec {
        source: r.string()?,
        topics: decode_selection(r)?,
        groups: decode_selection(r)?,
        copies_acls: r.bool()?,
        copies_schemas: r.bool()?,
        keep_ms: r.option(Reader::unsigned)?,
        replication_factor: r.option(Reader::signed)?,
        rate_max: r.option(Reader::unsigned)?,
        connections: r.signed()?,
    })
}

fn decode_selection(r: &mut Reader<'_>) -> Result<Selection, DecodeError> {
    let mut texts = || r.list(Reader::string);
    Ok(Selection { names: texts()?, patterns: texts()?, excluded: texts()? })
}

fn encode_failure(w: &mut Writer<'_>, failure: &CopyFailure) {
    let (tag, offsets): (u8, &[Offset]) = match *failure {
        CopyFailure::Overtaken { position, log_start } => (0, &[position, log_start]),
        CopyFailure::Truncated { end } => (1, &[end]),
        CopyFailure::Recreated => (2, &[]),
        CopyFailure::TombstonesMissed => (3, &[]),
        CopyFailure::OldFormat { position } => (4, &[position]),
    };
    w.0.push(tag);
    offsets.iter().for_each(|offset| w.signed(offset.0));
}

fn decode_failure(r: &mut Reader<'_>) -> Result<CopyFailure, DecodeError> {
    Ok(match r.byte()? {
        0 => CopyFailure::Overtaken { position: decode_offset(r)?, log_start: decode_offset(r)? },
        1 => CopyFailure::Truncated { end: decode_offset(r)? },
        2 => CopyFailure::Recreated,
        3 => CopyFailure::TombstonesMissed,
        4 => CopyFailure::OldFormat { position: decode_offset(r)? },
        tag => return Err(DecodeError::UnknownTag { tag }),
    })
}

fn encode_end(w: &mut Writer<'_>, end: &CopyEnd) {
    w.signed(end.mirrored_end.0);
    w.signed(end.writable_from.0);
    w.option(end.source_end.as_ref(), |w, offset| w.signed(offset.0));
    w.list(&end.aborted, |w, (producer_id, first_offset)| {
        w.signed(producer_id.0);
        w.signed(first_offset.0);
    });
}

fn decode_end(r: &mut Reader<'_>) -> Result<CopyEnd, DecodeError> {
    Ok(CopyEnd {
        mirrored_end: decode_offset(r)?,
        writable_from: decode_offset(r)?,
        source_end: r.option(decode_offset)?,
        aborted: r.list(|r| Ok((ProducerId(r.signed()?), decode_offset(r)?)))?,
    })
}

fn decode_topic_id(r: &mut Reader<'_>) -> Result<TopicId, DecodeError> {
    r.uuid().map(TopicId)
}

fn decode_offset(r: &mut Reader<'_>) -> Result<Offset, DecodeError> {
    r.signed().map(Offset)
}
