//! The parts that ShareFetch and ShareAcknowledge have in common: the member, and its acknowledgements. Source: Kafka `KafkaApis`.

use std::sync::Arc;

use ottla_base::{CollectMap as _, Offset, PartitionIndex, TopicId, Uuid};
use ottla_broker::error::Failure;
use ottla_broker::queues::{PartitionAcks, check_group};
use ottla_broker::wire;
use ottla_coordinator::PartitionId;
use ottla_metadata::AclOperation;
use ottla_protocol::ErrorCode;
use ottla_protocol::job::AckNote;
use ottla_protocol::messages::{self, GroupId, StrBytes};
use ottla_protocol::worker::HOLDER_PREFIX;
use ottla_queue::{AckKind, Acknowledgement};
use ottla_security::acl::{Resource, Rights};

/// The longest member id, which is that of a UUID with hyphens.
const MEMBER_ID_BYTES_MAX: usize = 36;

/// The first offset, the last offset, the types and the note of an acknowledgement batch.
pub(super) type AckBatch<'a> = (i64, i64, &'a [i8], AckNote);

/// Checks the group and the member that a request names, and returns them.
pub(super) fn member_of<'a>(
    rights: &Rights,
    group_id: Option<&'a GroupId>,
    member_id: Option<&'a StrBytes>,
) -> Result<(&'a str, &'a str), Failure> {
    let group_id = group_of(rights, group_id)?;
    let member_id =
        member_id.filter(|id| (1..=MEMBER_ID_BYTES_MAX).contains(&id.len()) && !id.starts_with(HOLDER_PREFIX));
    Ok((group_id, member_id.ok_or_else(|| invalid("Invalid member id in the request."))?))
}

/// Checks the group that a request names, and returns it.
pub(super) fn group_of<'a>(rights: &Rights, group_id: Option<&'a GroupId>) -> Result<&'a str, Failure> {
    check_group(group_id.map_or("", |id| id.as_str()))?;
    let group_id = group_id.filter(|id| !id.is_empty()).ok_or_else(|| invalid("Invalid group id in the request."))?;
    rights.check(AclOperation::Read, Resource::group(group_id)).map_err(Failure::unauthorized)?;
    Ok(group_id)
}

pub(super) fn invalid(message: &'static str) -> Failure {
    Failure::new(ErrorCode::InvalidRequest, message)
}

/// The partition that a message names.
pub(super) fn partition_id(topic_id: messages::Uuid, index: i32) -> PartitionId {
    (TopicId(Uuid(topic_id.into_bytes())), PartitionIndex(index))
}

/// The acknowledgements of each partition. If a request names a partition twice, the last entry counts.
pub(super) fn acknowledgements<'a, B: Iterator<Item = AckBatch<'a>>>(
    partitions: impl Iterator<Item = (PartitionId, B)>,
    may_renew: bool,
) -> Vec<PartitionAcks> {
    let decoded =
        partitions.map(|(id, batches)| (id, decode(batches, may_renew).ok_or(ErrorCode::InvalidRequest.into())));
    decoded.collect_map().into_iter().collect()
}

/// Groups the entries of a response, which are ordered by partition, by their topics.
pub(super) fn by_topic<P>(partitions: impl IntoIterator<Item = (PartitionId, P)>) -> Vec<(messages::Uuid, Vec<P>)> {
    let mut topics: Vec<(messages::Uuid, Vec<P>)> = Vec::new();
    for ((topic_id, _), partition) in partitions {
        match topics.last_mut().filter(|(last, _)| *last == wire::topic_id(topic_id)) {
            Some((_, partitions)) => partitions.push(partition),
            None => topics.push((wire::topic_id(topic_id), vec![partition])),
        }
    }
    topics
}

/// `None` unless the batches ascend, and each has one valid type, or one for each offset.
fn decode<'a>(batches: impl Iterator<Item = AckBatch<'a>>, may_renew: bool) -> Option<Vec<Acknowledgement>> {
    let mut decoded: Vec<Acknowledgement> = Vec::new();
    for (first, last, types, note) in batches {
        let note = (note != AckNote::default()).then(|| Arc::new(note));
        let previous_end = decoded.last().map_or(0, |previous| previous.offsets.end.0);
        let count = last.checked_add(1).filter(|_| previous_end <= first && first <= last)? - first;
        let step = match types.len() {
            1 => count,
            len if len as i64 == count => 1,
            _ => return None,
        };
        for (index, code) in (0..).zip(types) {
            let (start, kind) =
                (Offset(first + index * step), kind_of(*code).filter(|it| may_renew || *it != AckKind::Renew)?);
            match decoded.last_mut().filter(|last| (last.offsets.end, last.kind, &last.note) == (start, kind, &note)) {
                Some(last) => last.offsets.end += step,
                None => decoded.push(Acknowledgement { offsets: start..start + step, kind, note: note.clone() }),
            }
        }
    }
    Some(decoded)
}

fn kind_of(code: i8) -> Option<AckKind> {
    let kinds = [AckKind::Gap, AckKind::Accept, AckKind::Release, AckKind::Reject, AckKind::Renew];
    kinds.get(usize::try_from(code).ok()?).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    type PlainBatch<'a> = (i64, i64, &'a [i8]);

    fn decoded(batches: &[PlainBatch<'_>]) -> Option<Vec<(i64, i64, AckKind)>> {
        let batches = batches.iter().map(|&(first, last, types)| (first, last, types, AckNote::default()));
        let ranges = decode(batches, false)?.into_iter();
        Some(ranges.map(|it| (it.offsets.start.0, it.offsets.end.0, it.kind)).collect())
    }

    #[test]
    fn equal_neighbours_become_one_range() {
        let expected = vec![(0, 7, AckKind::Accept), (7, 8, AckKind::Release), (9, 10, AckKind::Release)];
        assert_eq!(decoded(&[(0, 4, &[1]), (5, 7, &[1, 1, 2]), (9, 9, &[2])]), Some(expected));
    }

    #[test]
    fn neighbours_keep_their_own_notes() {
        let batch =
            |offset, text: &str| (offset, offset, &[2][..], AckNote { text: Some(text.into()), ..AckNote::default() });
        let decoded = decode([batch(0, "a"), batch(1, "b")].into_iter(), false).unwrap();
        assert_eq!(Vec::from_iter(decoded.iter().map(|it| it.note.as_ref()?.text.as_deref())), [Some("a"), Some("b")]);
    }

    #[test]
    fn malformed_batches_are_rejected() {
        let cases: [&[PlainBatch<'_>]; 9] = [
            &[(1, 0, &[1])],
            &[(-1, 0, &[1])],
            &[(0, i64::MAX, &[1])],
            &[(0, 0, &[])],
            &[(0, 2, &[1, 1])],
            &[(0, 0, &[5])],
            &[(0, 0, &[-1])],
            &[(0, 0, &[4])],
            &[(0, 3, &[1]), (3, 4, &[1])],
        ];
        for batches in cases {
            assert_eq!(decoded(batches), None, "{batches:?}");
        }
    }
}
