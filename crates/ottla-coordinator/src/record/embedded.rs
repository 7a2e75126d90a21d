//! The subscriptions and assignments that consumers put into the classic protocol as bytes. Source: Kafka `ConsumerProtocol`.
//!
//! Later versions only add fields, so one that is not known is read as the newest that is.

use std::sync::Arc;

use bytes::{BufMut, Bytes};

use super::codec::{DecodeError, Reader, put_len, put_string};

const VERSION_MAX: i16 = 3;

/// Partitions by the names of their topics.
pub(crate) type NamedPartitions = Vec<(Arc<str>, Vec<i32>)>;

/// The metadata of a consumer's protocol in JoinGroup.
#[derive(Debug)]
pub(crate) struct Subscription {
    pub(crate) version: i16,
    pub(crate) topics: Vec<Arc<str>>,
    /// The partitions that the consumer goes on reading while it joins (KIP-429).
    pub(crate) owned: NamedPartitions,
    pub(crate) rack_id: Option<Arc<str>>,
}

/// A consumer's assignment in SyncGroup.
#[derive(Debug, Default)]
pub(crate) struct Assignment {
    pub(crate) partitions: NamedPartitions,
    /// True if the leader's assignor has added data of its own.
    pub(crate) has_user_data: bool,
}

impl Subscription {
    pub(crate) fn decode(bytes: &[u8]) -> Result<Subscription, DecodeError> {
        let reader = &mut Reader::new(bytes);
        let version = reader.i16()?.clamp(0, VERSION_MAX);
        let topics = (0..reader.len()?).map(|_| reader.string()).collect::<Result<_, _>>()?;
        reader.skip_nullable_bytes()?;
        let owned = if version >= 1 { partitions(reader)? } else { Vec::new() };
        let _generation_id = if version >= 2 { reader.i32()? } else { -1 };
        let rack_id = if version >= 3 { reader.nullable_string()?.filter(|rack| !rack.is_empty()) } else { None };
        Ok(Subscription { version, topics, owned, rack_id })
    }
}

impl Assignment {
    /// Decodes an assignment. No bytes are an empty one.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Assignment, DecodeError> {
        if bytes.is_empty() {
            return Ok(Assignment::default());
        }
        let reader = &mut Reader::new(bytes);
        let _version = reader.i16()?;
        Ok(Assignment { partitions: partitions(reader)?, has_user_data: reader.skip_nullable_bytes()? > 0 })
    }

    /// Encodes an assignment without user data, for a consumer whose subscription has `version`.
    pub(crate) fn encode(version: i16, partitions: &NamedPartitions) -> Bytes {
        let mut out = version.to_be_bytes().to_vec();
        put_len(&mut out, partitions.len());
        for (topic, indexes) in partitions {
            put_string(&mut out, topic);
            put_len(&mut out, indexes.len());
            indexes.iter().for_each(|index| out.put_i32(*index));
        }
        out.put_i32(-1);
        out.into()
    }
}

fn partitions(reader: &mut Reader<'_>) -> Result<NamedPartitions, DecodeError> {
    let topic = |reader: &mut Reader<'_>| {
        let name = reader.string()?;
        Ok((name, (0..reader.len()?).map(|_| reader.i32()).collect::<Result<_, _>>()?))
    };
    (0..reader.len()?).map(|_| topic(reader)).collect()
}
