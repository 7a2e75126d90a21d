//! The versions of requests that are newer than the codec, and are read and written here: OffsetCommit 10 and OffsetFetch 10, which have
//! ids in place of the names of topics (KIP-848), and WriteTxnMarkers 2, which has the version of each transaction (KIP-1228).
//!
//! All three are flexible. The parts that they share with the version before are left to the codec. Unknown tagged fields are dropped.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::protocol::{Decodable, Encodable};

use crate::header::{compact_string, put_unsigned_varint, skip_tagged_fields, unsigned_varint};
use crate::messages::offset_commit_request::OffsetCommitRequestTopic;
use crate::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use crate::messages::write_txn_markers_request::WritableTxnMarker;
use crate::messages::{OffsetCommitRequest, OffsetFetchRequest, StrBytes, Uuid, WriteTxnMarkersRequest};
use crate::splice::Splicer;
use crate::{ApiKey, Encoded, Malformed, Unencodable, tags};

/// The version of the transaction that `marker` ends; 0 if it came in WriteTxnMarkers 1.
pub fn transaction_version(marker: &WritableTxnMarker) -> i8 {
    let field = marker.unknown_tagged_fields.get(&tags::TRANSACTION_VERSION);
    field.and_then(|field| field.first()).map_or(0, |version| version.cast_signed())
}

/// Gives `marker`, which must be sent in WriteTxnMarkers 2, the version of its transaction.
pub fn with_transaction_version(marker: WritableTxnMarker, version: i8) -> WritableTxnMarker {
    match version {
        0 => marker,
        _ => marker.with_unknown_tagged_field(tags::TRANSACTION_VERSION, vec![version.cast_unsigned()].into()),
    }
}

/// Returns true if requests of this API and version are read and written here.
pub(crate) const fn has(api: ApiKey, version: i16) -> bool {
    matches!((api, version), (ApiKey::OffsetCommit | ApiKey::OffsetFetch, 10) | (ApiKey::WriteTxnMarkers, 2))
}

pub(crate) fn decode<M: Fields>(api: ApiKey, version: i16, mut body: Bytes) -> Result<M, Malformed> {
    let malformed = || Malformed::Body { api, version, reason: "it does not follow its schema".to_owned() };
    take_struct(&mut body).ok_or_else(malformed)
}

/// Appends `message` to `out`, which holds the header.
pub(crate) fn encode<M: Fields>(
    api: ApiKey,
    version: i16,
    message: &M,
    mut out: Splicer,
) -> Result<Encoded, Unencodable> {
    let mut body = BytesMut::new();
    let unencodable = || Unencodable { api, version, reason: "a field is too long".to_owned() };
    put_struct(&mut body, message).ok_or_else(unencodable)?;
    out.put_slice(&body);
    Ok(out.finish())
}

/// The fields of a structure, without the tagged ones at its end. `None` means that bytes are malformed, or that the codec refuses a part.
pub(crate) trait Fields: Sized {
    fn take(body: &mut Bytes) -> Option<Self>;
    fn put(&self, out: &mut BytesMut) -> Option<()>;
}

impl Fields for OffsetCommitRequest {
    fn take(body: &mut Bytes) -> Option<Self> {
        let request = Self::default()
            .with_group_id(take_string(body)??.into())
            .with_generation_id_or_member_epoch(body.try_get_i32().ok()?)
            .with_member_id(take_string(body)??)
            .with_group_instance_id(take_string(body)?);
        Some(request.with_topics(take_array(body, take_struct)??))
    }

    fn put(&self, out: &mut BytesMut) -> Option<()> {
        put_string(out, Some(&self.group_id));
        out.put_i32(self.generation_id_or_member_epoch);
        put_string(out, Some(&self.member_id));
        put_string(out, self.group_instance_id.as_ref());
        put_array(out, Some(&self.topics), put_struct)
    }
}

impl Fields for OffsetCommitRequestTopic {
    fn take(body: &mut Bytes) -> Option<Self> {
        let topic = Self::default().with_topic_id(take_uuid(body)?);
        Some(topic.with_partitions(take_array(body, |body| Decodable::decode(body, 9).ok())??))
    }

    fn put(&self, out: &mut BytesMut) -> Option<()> {
        out.put_slice(self.topic_id.as_bytes());
        put_array(out, Some(&self.partitions), |out, partition| partition.encode(out, 9).ok())
    }
}

impl Fields for OffsetFetchRequest {
    fn take(body: &mut Bytes) -> Option<Self> {
        let request = Self::default().with_groups(take_array(body, take_struct)??);
        Some(request.with_require_stable(body.try_get_u8().ok()? != 0))
    }

    fn put(&self, out: &mut BytesMut) -> Option<()> {
        put_array(out, Some(&self.groups), put_struct)?;
        out.put_u8(self.require_stable.into());
        Some(())
    }
}

impl Fields for OffsetFetchRequestGroup {
    fn take(body: &mut Bytes) -> Option<Self> {
        let group = Self::default()
            .with_group_id(take_string(body)??.into())
            .with_member_id(take_string(body)?)
            .with_member_epoch(body.try_get_i32().ok()?);
        Some(group.with_topics(take_array(body, take_struct)?))
    }

    fn put(&self, out: &mut BytesMut) -> Option<()> {
        put_string(out, Some(&self.group_id));
        put_string(out, self.member_id.as_ref());
        out.put_i32(self.member_epoch);
        put_array(out, self.topics.as_deref(), put_struct)
    }
}

impl Fields for OffsetFetchRequestTopics {
    fn take(body: &mut Bytes) -> Option<Self> {
        let topic = Self::default().with_topic_id(take_uuid(body)?);
        Some(topic.with_partition_indexes(take_array(body, |body| body.try_get_i32().ok())??))
    }

    fn put(&self, out: &mut BytesMut) -> Option<()> {
        out.put_slice(self.topic_id.as_bytes());
        put_array(out, Some(&self.partition_indexes), |out, index| {
            out.put_i32(*index);
            Some(())
        })
    }
}

impl Fields for WriteTxnMarkersRequest {
    fn take(body: &mut Bytes) -> Option<Self> {
        Some(Self::default().with_markers(take_array(body, take_struct)??))
    }

    fn put(&self, out: &mut BytesMut) -> Option<()> {
        put_array(out, Some(&self.markers), put_struct)
    }
}

impl Fields for WritableTxnMarker {
    fn take(body: &mut Bytes) -> Option<Self> {
        let marker = Self::default()
            .with_producer_id(body.try_get_i64().ok()?.into())
            .with_producer_epoch(body.try_get_i16().ok()?)
            .with_transaction_result(body.try_get_u8().ok()? != 0)
            .with_topics(take_array(body, |body| Decodable::decode(body, 1).ok())??)
            .with_coordinator_epoch(body.try_get_i32().ok()?);
        Some(with_transaction_version(marker, body.try_get_i8().ok()?))
    }

    fn put(&self, out: &mut BytesMut) -> Option<()> {
        out.put_i64(self.producer_id.0);
        out.put_i16(self.producer_epoch);
        out.put_u8(self.transaction_result.into());
        put_array(out, Some(&self.topics), |out, topic| topic.encode(out, 1).ok())?;
        out.put_i32(self.coordinator_epoch);
        out.put_i8(transaction_version(self));
        Some(())
    }
}

fn take_struct<M: Fields>(body: &mut Bytes) -> Option<M> {
    let fields = M::take(body)?;
    skip_tagged_fields(body)?;
    Some(fields)
}

/// Takes an array that may be null. It cannot have more elements than bytes are left.
pub(crate) fn take_array<T>(body: &mut Bytes, take: impl Fn(&mut Bytes) -> Option<T>) -> Option<Option<Vec<T>>> {
    let Some(count) = (unsigned_varint(body)? as usize).checked_sub(1) else { return Some(None) };
    let mut elements = (count <= body.len()).then(|| Vec::with_capacity(count))?;
    for _ in 0..count {
        elements.push(take(body)?);
    }
    Some(Some(elements))
}

/// Takes a string that may be null.
pub(crate) fn take_string(body: &mut Bytes) -> Option<Option<StrBytes>> {
    compact_string(body)?.map(StrBytes::from_utf8).transpose().ok()
}

pub(crate) fn take_uuid(body: &mut Bytes) -> Option<Uuid> {
    body.try_get_u128().ok().map(Uuid::from_u128)
}

fn put_struct<M: Fields>(out: &mut BytesMut, fields: &M) -> Option<()> {
    fields.put(out)?;
    out.put_u8(0);
    Some(())
}

pub(crate) fn put_array<T>(
    out: &mut BytesMut,
    array: Option<&[T]>,
    put: impl Fn(&mut BytesMut, &T) -> Option<()>,
) -> Option<()> {
    put_unsigned_varint(out, array.map_or(0, |array| array.len() + 1));
    array.unwrap_or_default().iter().try_for_each(|element| put(out, element))
}

pub(crate) fn put_string(out: &mut BytesMut, string: Option<&StrBytes>) {
    put_unsigned_varint(out, string.map_or(0, |string| string.len() + 1));
    out.put_slice(string.map(|text| text.as_bytes()).unwrap_or_default());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Request, RequestHeader};

    /// Decodes `body`, and checks that the request is encoded to the same bytes.
    fn decoded<R: Request>(api_version: i16, body: &[&[u8]]) -> R {
        let body = Bytes::from(body.concat());
        let request = R::decode(api_version, body.clone()).expect("it is well-formed");
        let header = RequestHeader { api_key: R::KEY, api_version, correlation_id: 1, client_id: None };
        assert!(request.encode(&header).expect("the version exists").into_bytes().ends_with(&body));
        request
    }

    #[test]
    fn topic_ids_have_their_place_in_kafkas_schemas() {
        let partition = b"\x02\0\0\0\x01\0\0\0\0\0\0\0\x09\xff\xff\xff\xff\0\0";
        let commit: OffsetCommitRequest = decoded(10, &[b"\x02g\0\0\0\x03\x02m\0\x02", &[7; 16], partition, b"\0\0"]);
        let topic = &commit.topics[0];
        assert_eq!((topic.topic_id.into_bytes(), topic.partitions[0].committed_offset), ([7; 16], 9));

        let fetch: OffsetFetchRequest = decoded(10, &[b"\x02\x02g\0\0\0\0\x03\x02", &[7; 16], b"\x01\0\0\x01\0"]);
        let topics = fetch.groups[0].topics.as_ref().expect("it names a topic");
        assert_eq!((topics[0].topic_id.into_bytes(), fetch.require_stable), ([7; 16], true));
    }

    #[test]
    fn the_transaction_version_follows_the_coordinator_epoch() {
        let marker = b"\0\0\0\0\0\0\0\x07\0\x01\x01\x02\x02t\x01\0\0\0\0\x05\x02\0";
        let request: WriteTxnMarkersRequest = decoded(2, &[b"\x02", marker, b"\0"]);
        assert_eq!((request.markers[0].coordinator_epoch, transaction_version(&request.markers[0])), (5, 2));
    }
}
