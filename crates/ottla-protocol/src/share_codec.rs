//! The messages that have a field of [`share`](crate::share), which are read and written here in all their versions.
//!
//! The parts that no version has changed are left to the codec. Of the tagged fields that we do not know, only those at the top of a
//! ShareAcknowledge and of its response are kept: they carry the calls about queues. A ShareFetch keeps
//! [`tags::DELIVERY_LIMIT`].

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::protocol::{Decodable, Encodable};

use crate::header::{put_unsigned_varint, skip_tagged_fields, unsigned_varint};
use crate::manual_codec::{put_array, put_string, take_array, take_string, take_uuid};
use crate::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition,
    DescribeShareGroupOffsetsResponseTopic,
};
use crate::messages::{
    DescribeShareGroupOffsetsResponse, ShareAcknowledgeRequest, ShareAcknowledgeResponse, ShareFetchRequest,
};
use crate::share::{AcquireMode, Lag, LockTimeout, RenewAck};
use crate::splice::Splicer;
use crate::{ApiKey, Encoded, Malformed, Unencodable, tags};

/// Returns true if the API has this version.
pub(crate) fn has(api: ApiKey, version: i16) -> bool {
    api.codec_versions().contains(&version)
}

pub(crate) fn decode<M: Structure>(api: ApiKey, version: i16, mut body: Bytes) -> Result<M, Malformed> {
    take(api, version, &mut body)
}

/// Takes a message from the beginning of `body`.
pub(crate) fn take<M: Structure>(api: ApiKey, version: i16, body: &mut Bytes) -> Result<M, Malformed> {
    M::take(body, version).ok_or_else(|| Malformed::Body {
        api,
        version,
        reason: "it does not follow its schema".into(),
    })
}

/// Appends `message` to `out`, which holds the header.
pub(crate) fn encode<M: Structure>(
    api: ApiKey,
    version: i16,
    message: &M,
    mut out: Splicer,
) -> Result<Encoded, Unencodable> {
    let mut body = BytesMut::new();
    let unencodable = || Unencodable { api, version, reason: "a field is too long, or is not in this version".into() };
    message.put(&mut body, version).ok_or_else(unencodable)?;
    out.put_slice(&body);
    Ok(out.finish())
}

/// A structure with its tagged fields. `None` means that bytes are malformed, or that the version cannot carry a field.
pub(crate) trait Structure: Sized {
    fn take(body: &mut Bytes, version: i16) -> Option<Self>;
    fn put(&self, out: &mut BytesMut, version: i16) -> Option<()>;
}

impl Structure for ShareFetchRequest {
    fn take(body: &mut Bytes, version: i16) -> Option<Self> {
        let mut request = Self::default()
            .with_group_id(take_string(body)?.map(Into::into))
            .with_member_id(take_string(body)?)
            .with_share_session_epoch(body.try_get_i32().ok()?)
            .with_max_wait_ms(body.try_get_i32().ok()?)
            .with_min_bytes(body.try_get_i32().ok()?)
            .with_max_bytes(body.try_get_i32().ok()?)
            .with_max_records(body.try_get_i32().ok()?)
            .with_batch_size(body.try_get_i32().ok()?);
        if version >= 2 {
            request =
                request.with_acquire_mode(body.try_get_i8().ok()?).with_is_renew_ack(body.try_get_u8().ok()? != 0);
        }
        request = request.with_topics(take_unchanged(body)?).with_forgotten_topics_data(take_unchanged(body)?);
        let is_known = |(tag, _): &(i32, Bytes)| {
            [tags::DELIVERY_LIMIT, tags::STRICT_ACKNOWLEDGEMENT, tags::WORKER_CALL].contains(tag)
        };
        request.unknown_tagged_fields.extend(take_tagged_fields(body)?.into_iter().filter(is_known));
        Some(request)
    }

    fn put(&self, out: &mut BytesMut, version: i16) -> Option<()> {
        put_string(out, self.group_id.as_deref());
        put_string(out, self.member_id.as_ref());
        out.put_i32(self.share_session_epoch);
        for limit in [self.max_wait_ms, self.min_bytes, self.max_bytes, self.max_records, self.batch_size] {
            out.put_i32(limit);
        }
        if version >= 2 {
            out.put_i8(self.acquire_mode());
        }
        put_is_renew_ack(out, self.is_renew_ack(), version)?;
        put_unchanged(out, &self.topics)?;
        put_unchanged(out, &self.forgotten_topics_data)?;
        put_tagged_fields(out, &self.unknown_tagged_fields, &[tags::ACQUIRE_MODE, tags::IS_RENEW_ACK]);
        Some(())
    }
}

impl Structure for ShareAcknowledgeRequest {
    fn take(body: &mut Bytes, version: i16) -> Option<Self> {
        let request = Self::default()
            .with_group_id(take_string(body)?.map(Into::into))
            .with_member_id(take_string(body)?)
            .with_share_session_epoch(body.try_get_i32().ok()?);
        let is_renew_ack = version >= 2 && body.try_get_u8().ok()? != 0;
        let request = request.with_topics(take_unchanged(body)?).with_unknown_tagged_fields(take_tagged_fields(body)?);
        Some(request.with_is_renew_ack(is_renew_ack))
    }

    fn put(&self, out: &mut BytesMut, version: i16) -> Option<()> {
        put_string(out, self.group_id.as_deref());
        put_string(out, self.member_id.as_ref());
        out.put_i32(self.share_session_epoch);
        put_is_renew_ack(out, self.is_renew_ack(), version)?;
        put_unchanged(out, &self.topics)?;
        put_tagged_fields(out, &self.unknown_tagged_fields, &[tags::IS_RENEW_ACK]);
        Some(())
    }
}

impl Structure for ShareAcknowledgeResponse {
    fn take(body: &mut Bytes, version: i16) -> Option<Self> {
        let response = Self::default()
            .with_throttle_time_ms(body.try_get_i32().ok()?)
            .with_error_code(body.try_get_i16().ok()?)
            .with_error_message(take_string(body)?);
        let lock_timeout_ms = if version >= 2 { body.try_get_i32().ok()? } else { 0 };
        let response = response
            .with_responses(take_unchanged(body)?)
            .with_node_endpoints(take_unchanged(body)?)
            .with_unknown_tagged_fields(take_tagged_fields(body)?);
        Some(response.with_acquisition_lock_timeout_ms(lock_timeout_ms))
    }

    fn put(&self, out: &mut BytesMut, version: i16) -> Option<()> {
        out.put_i32(self.throttle_time_ms);
        out.put_i16(self.error_code);
        put_string(out, self.error_message.as_ref());
        if version >= 2 {
            out.put_i32(self.acquisition_lock_timeout_ms());
        }
        put_unchanged(out, &self.responses)?;
        put_unchanged(out, &self.node_endpoints)?;
        put_tagged_fields(out, &self.unknown_tagged_fields, &[tags::LOCK_TIMEOUT]);
        Some(())
    }
}

impl Structure for DescribeShareGroupOffsetsResponse {
    fn take(body: &mut Bytes, version: i16) -> Option<Self> {
        let response = Self::default().with_throttle_time_ms(body.try_get_i32().ok()?);
        let response = response.with_groups(take_structures(body, version)?);
        skip_tagged_fields(body).map(|()| response)
    }

    fn put(&self, out: &mut BytesMut, version: i16) -> Option<()> {
        out.put_i32(self.throttle_time_ms);
        put_structures(out, &self.groups, version)?;
        out.put_u8(0);
        Some(())
    }
}

impl Structure for DescribeShareGroupOffsetsResponseGroup {
    fn take(body: &mut Bytes, version: i16) -> Option<Self> {
        let group = Self::default()
            .with_group_id(take_string(body)??.into())
            .with_topics(take_structures(body, version)?)
            .with_error_code(body.try_get_i16().ok()?)
            .with_error_message(take_string(body)?);
        skip_tagged_fields(body).map(|()| group)
    }

    fn put(&self, out: &mut BytesMut, version: i16) -> Option<()> {
        put_string(out, Some(&self.group_id));
        put_structures(out, &self.topics, version)?;
        out.put_i16(self.error_code);
        put_string(out, self.error_message.as_ref());
        out.put_u8(0);
        Some(())
    }
}

impl Structure for DescribeShareGroupOffsetsResponseTopic {
    fn take(body: &mut Bytes, version: i16) -> Option<Self> {
        let topic = Self::default()
            .with_topic_name(take_string(body)??.into())
            .with_topic_id(take_uuid(body)?)
            .with_partitions(take_structures(body, version)?);
        skip_tagged_fields(body).map(|()| topic)
    }

    fn put(&self, out: &mut BytesMut, version: i16) -> Option<()> {
        put_string(out, Some(&self.topic_name));
        out.put_slice(self.topic_id.as_bytes());
        put_structures(out, &self.partitions, version)?;
        out.put_u8(0);
        Some(())
    }
}

impl Structure for DescribeShareGroupOffsetsResponsePartition {
    fn take(body: &mut Bytes, version: i16) -> Option<Self> {
        let partition = Self::default()
            .with_partition_index(body.try_get_i32().ok()?)
            .with_start_offset(body.try_get_i64().ok()?)
            .with_leader_epoch(body.try_get_i32().ok()?)
            .with_lag(if version >= 1 { body.try_get_i64().ok()? } else { -1 })
            .with_error_code(body.try_get_i16().ok()?)
            .with_error_message(take_string(body)?);
        skip_tagged_fields(body).map(|()| partition)
    }

    fn put(&self, out: &mut BytesMut, version: i16) -> Option<()> {
        out.put_i32(self.partition_index);
        out.put_i64(self.start_offset);
        out.put_i32(self.leader_epoch);
        if version >= 1 {
            out.put_i64(self.lag());
        }
        out.put_i16(self.error_code);
        put_string(out, self.error_message.as_ref());
        out.put_u8(0);
        Some(())
    }
}

/// Unlike the other new fields, this one may not be left out: the renewals would be taken for invalid acknowledgements.
fn put_is_renew_ack(out: &mut BytesMut, is_renew_ack: bool, version: i16) -> Option<()> {
    if version >= 2 {
        out.put_u8(is_renew_ack.into());
    }
    (version >= 2 || !is_renew_ack).then_some(())
}

fn take_structures<S: Structure>(body: &mut Bytes, version: i16) -> Option<Vec<S>> {
    take_array(body, |body| S::take(body, version))?
}

fn put_structures<S: Structure>(out: &mut BytesMut, array: &[S], version: i16) -> Option<()> {
    put_array(out, Some(array), |out, element| element.put(out, version))
}

/// Takes an array whose elements are in version 2 as in version 1.
fn take_unchanged<T: Decodable>(body: &mut Bytes) -> Option<Vec<T>> {
    take_array(body, |body| T::decode(body, 1).ok())?
}

fn put_unchanged<T: Encodable>(out: &mut BytesMut, array: &[T]) -> Option<()> {
    put_array(out, Some(array), |out, element| element.encode(out, 1).ok())
}

/// Takes tagged fields, whose values stay slices of the frame.
fn take_tagged_fields(body: &mut Bytes) -> Option<BTreeMap<i32, Bytes>> {
    let mut fields = BTreeMap::new();
    for _ in 0..unsigned_varint(body)? {
        let (tag, size) = (unsigned_varint(body)?, unsigned_varint(body)? as usize);
        fields.insert(tag.cast_signed(), (size <= body.len()).then(|| body.split_to(size))?);
    }
    Some(fields)
}

/// Puts all `fields` but `held`, which have places of their own.
fn put_tagged_fields(out: &mut BytesMut, fields: &BTreeMap<i32, Bytes>, held: &[i32]) {
    let sent = || fields.iter().filter(|(tag, _)| !held.contains(tag));
    put_unsigned_varint(out, sent().count());
    for (tag, value) in sent() {
        put_unsigned_varint(out, tag.cast_unsigned() as usize);
        put_unsigned_varint(out, value.len());
        out.put_slice(value);
    }
}
