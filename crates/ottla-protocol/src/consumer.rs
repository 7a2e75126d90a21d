//! The consumer protocol: the subscriptions and assignments that members of a classic group embed in JoinGroup and SyncGroup as bytes.
//!
//! ```text
//! subscription:  version int16 | topics [string] | user data, nullable bytes | v1: owned partitions | v2: generation int32 | v3: rack
//! assignment:    version int16 | partitions      | user data, nullable bytes
//! partitions:    [ topic string | indexes [int32] ]
//! ```
//!
//! Later versions only add fields, so an unknown one is read as the newest known one. Source: Kafka `ConsumerProtocol`.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{BufMut, Bytes};
use ottla_base::CollectMap as _;

use crate::fields::{FieldError, Reader, put_len, put_string};

const VERSION_MAX: i16 = 3;

/// The length of null bytes.
const NULL: i32 = -1;

/// Partition indexes by topic name, in the order of a message.
pub type NamedPartitions = Vec<(Arc<str>, Vec<i32>)>;

/// Partition indexes by topic name, sorted by topic.
pub type Partitions = BTreeMap<String, Vec<i32>>;

/// The metadata of a consumer's protocol in JoinGroup.
#[derive(Debug, PartialEq, Eq)]
pub struct Subscription {
    /// The version in which it was read.
    pub version: i16,
    /// The subscribed topics.
    pub topics: Vec<Arc<str>>,
    /// The partitions that the consumer continues to read while it rejoins (KIP-429).
    pub owned: NamedPartitions,
    /// The consumer's `client.rack` (KIP-881).
    pub rack_id: Option<Arc<str>>,
}

/// A consumer's assignment in SyncGroup.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Assignment {
    /// The assigned partitions.
    pub partitions: NamedPartitions,
    /// True if the leader's assignor has added data of its own.
    pub has_user_data: bool,
}

impl Subscription {
    /// Decodes a subscription.
    pub fn decode(bytes: &[u8]) -> Result<Subscription, FieldError> {
        let mut reader = Reader::new(bytes);
        let version = reader.i16()?.clamp(0, VERSION_MAX);
        let topics = reader.array(Reader::string)?;
        user_data(&mut reader)?;
        let owned = if version >= 1 { partitions(&mut reader)? } else { Vec::new() };
        let _generation_id = if version >= 2 { reader.i32()? } else { -1 };
        let rack_id = if version >= 3 { reader.nullable_string()?.filter(|rack| !rack.is_empty()) } else { None };
        Ok(Subscription { version, topics, owned, rack_id })
    }

    /// Decodes only the topics of a subscription, and ignores the bytes after them.
    pub fn topics_of(bytes: &[u8]) -> Option<Vec<String>> {
        let mut reader = Reader::new(bytes);
        reader.i16().ok()?;
        Some(reader.array(Reader::string).ok()?.iter().map(ToString::to_string).collect())
    }

    /// Encodes a subscription to `topics` in version 0, which every client reads.
    ///
    /// # Panics
    /// If a name is longer than 32,767 bytes.
    pub fn encode(topics: &[&str]) -> Bytes {
        let mut out = 0_i16.to_be_bytes().to_vec();
        put_len(&mut out, topics.len());
        topics.iter().for_each(|topic| put_string(&mut out, topic));
        out.put_i32(NULL);
        out.into()
    }
}

impl Assignment {
    /// Decodes an assignment. No bytes are an empty one, as for a member that the leader left out.
    pub fn decode(bytes: &[u8]) -> Result<Assignment, FieldError> {
        if bytes.is_empty() {
            return Ok(Assignment::default());
        }
        let mut reader = Reader::new(bytes);
        let _version = reader.i16()?;
        Ok(Assignment { partitions: partitions(&mut reader)?, has_user_data: !user_data(&mut reader)?.is_empty() })
    }

    /// Decodes only the partitions of an assignment, and ignores the bytes after them.
    pub fn partitions_of(bytes: &[u8]) -> Option<Partitions> {
        if bytes.is_empty() {
            return Some(Partitions::new());
        }
        let mut reader = Reader::new(bytes);
        reader.i16().ok()?;
        let named = partitions(&mut reader).ok()?;
        Some(named.into_iter().map(|(topic, indexes)| (topic.to_string(), indexes)).collect_map())
    }

    /// Encodes an assignment without user data, for a consumer whose subscription has `version`.
    ///
    /// # Panics
    /// If a name is longer than 32,767 bytes.
    pub fn encode(version: i16, partitions: &[(Arc<str>, Vec<i32>)]) -> Bytes {
        let mut out = version.to_be_bytes().to_vec();
        put_len(&mut out, partitions.len());
        for (topic, indexes) in partitions {
            put_string(&mut out, topic);
            put_len(&mut out, indexes.len());
            indexes.iter().for_each(|index| out.put_i32(*index));
        }
        out.put_i32(NULL);
        out.into()
    }
}

/// Reads nullable bytes; null is returned as empty.
fn user_data<'a>(reader: &mut Reader<'a>) -> Result<&'a [u8], FieldError> {
    let len = reader.nullable_len()?;
    reader.take(len.unwrap_or(0))
}

fn partitions(reader: &mut Reader<'_>) -> Result<NamedPartitions, FieldError> {
    reader.array(|reader| Ok((reader.string()?, reader.array(Reader::i32)?)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// A subscription as Kafka's `ConsumerProtocol` writes it, after the version.
    const SUBSCRIPTION: &[u8] =
        b"\0\0\0\x02\0\x01a\0\x01b\xff\xff\xff\xff\0\0\0\x01\0\x01a\0\0\0\x01\0\0\0\x05\0\0\0\x07\0\x02r1";

    #[test]
    fn each_version_of_a_subscription_has_its_fields() {
        for (version, read_as, owned, rack_id) in
            [(0, 0, 0, None), (2, 2, 1, None), (3, 3, 1, Some("r1")), (9, 3, 1, Some("r1"))]
        {
            let decoded = Subscription::decode(&[&[0, version], SUBSCRIPTION].concat()).unwrap();
            assert_eq!(decoded.topics, ["a".into(), "b".into()]);
            assert_eq!((decoded.version, decoded.owned.len(), decoded.rack_id.as_deref()), (read_as, owned, rack_id));
        }
    }

    #[test]
    fn an_assignment_has_partitions_and_user_data() {
        let bytes = b"\0\x03\0\0\0\x01\0\x01a\0\0\0\x02\0\0\0\0\0\0\0\x05\0\0\0\x01x";
        assert_eq!(
            Assignment::decode(bytes),
            Ok(Assignment { partitions: vec![("a".into(), vec![0, 5])], has_user_data: true })
        );
        assert_eq!(Assignment::decode(b""), Ok(Assignment::default()));
        assert_eq!(Assignment::partitions_of(b""), Some(Partitions::new()));
    }

    #[test]
    fn truncated_or_forged_messages_are_rejected() {
        let whole = Assignment::encode(0, &[("orders".into(), vec![1, 2])]);
        for len in 1..whole.len() {
            assert_eq!(Assignment::decode(&whole[..len]), Err(FieldError::Truncated), "{len}");
            let lacks_only_user_data = len >= whole.len() - 4;
            assert_eq!(Assignment::partitions_of(&whole[..len]).is_some(), lacks_only_user_data, "{len}");
        }
        assert_eq!(Subscription::topics_of(b"\0\0\x7f\xff\xff\xff\0\x01a"), None);
        assert_eq!(Subscription::topics_of(b"\0\0\0\0\0\x01\xff\xff"), None);
    }

    proptest! {
        #[test]
        fn messages_round_trip(topics in prop::collection::btree_map("[a-z]{1,9}", prop::collection::vec(0..99_i32, 0..5), 0..5)) {
            let named: NamedPartitions = topics.iter().map(|(topic, indexes)| (topic.as_str().into(), indexes.clone())).collect();
            prop_assert_eq!(Assignment::partitions_of(&Assignment::encode(0, &named)), Some(topics.clone()));
            let names: Vec<&str> = topics.keys().map(String::as_str).collect();
            prop_assert_eq!(Subscription::topics_of(&Subscription::encode(&names)), Some(topics.keys().cloned().collect()));
        }

        #[test]
        fn any_bytes_are_decoded_without_a_panic(bytes: Vec<u8>) {
            let _ = (Subscription::decode(&bytes), Assignment::decode(&bytes));
        }
    }
}
