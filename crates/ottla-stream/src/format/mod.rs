//! The mapping between entries and records. **This module shapes bytes on disk.**
//!
//! The first field `_key` is the record's key, and a field `_h.NAME` is its header `NAME`. The other fields make its value, and the header
//! `ottla-format` says how:
//!
//! | `ottla-format` | value |
//! |---|---|
//! | `value` | the value of the only field, whose name is `value` |
//! | `json` | a JSON object of strings |
//! | `resp` | a RESP array of names and values, because names repeat or some bytes are not UTF-8 |
//! | none | from a Kafka producer: the members of a JSON object are fields, and anything else is the field `value` |
//!
//! An entry lists the key first and the headers last. If XADD had them elsewhere, the format is followed by their places among the fields,
//! that of the key first: `json;2,0`.

mod decode;
mod encode;

use ottla_base::{Offset, TopicId};
use ottla_records::{Header, Record, TimestampType};

pub(crate) use self::decode::Decoder;
pub(crate) use self::encode::Encoder;
use crate::EntryId;

/// The header of a record whose ID does not follow from its time and offset. Its value is `ID TOPIC_ID OFFSET`. It counts only at that
/// offset, and in a batch that [has entry IDs](Header::has_entry_ids), which Produce rejects. So a producer's copy gets an ID of its own,
/// and a restored or adopted log keeps them all. Readers skip the topic id.
pub const ID_HEADER: &str = "ottla-id";

const FORMAT_HEADER: &str = "ottla-format";
const KEY_FIELD: &[u8] = b"_key";
const HEADER_PREFIX: &[u8] = b"_h.";
const VALUE_FIELD: &[u8] = b"value";

const VALUE_FORMAT: &str = "value";
const JSON_FORMAT: &str = "json";
const RESP_FORMAT: &str = "resp";

/// The value of an [`ID_HEADER`].
pub(crate) fn id_header(id: EntryId, topic_id: TopicId, offset: Offset) -> String {
    format!("{id} {topic_id} {offset}")
}

/// The ID of a `record` of `batch`.
pub(crate) fn id_of(record: &Record, batch: &Header) -> EntryId {
    let append_time =
        (batch.attributes.timestamp_type() == TimestampType::LogAppendTime).then_some(batch.max_timestamp);
    let named_id = |value: &[u8]| {
        let (id, place) = str::from_utf8(value).ok()?.split_once(' ')?;
        let offset: i64 = place.split_once(' ')?.1.parse().ok()?;
        EntryId::parse(id.as_bytes(), 0).ok().filter(|&id| offset == record.offset.0 && id != EntryId::MIN)
    };
    let mut headers = record.headers.iter().filter(|header| batch.has_entry_ids() && header.key == ID_HEADER);
    headers
        .find_map(|header| named_id(header.value.as_ref()?))
        .unwrap_or(EntryId::of_record(record.offset, append_time))
}

/// Returns true for the headers of this module, which no field stands for.
fn is_own_header(name: &[u8]) -> bool {
    name == FORMAT_HEADER.as_bytes() || name == ID_HEADER.as_bytes()
}
