//! [`Encoder`]: makes records of the fields of XADD.

use std::borrow::Cow;

use bytes::Bytes;
use ottla_base::Timestamp;
use ottla_records::BatchBuilder;

use super::{
    FORMAT_HEADER, HEADER_PREFIX, ID_HEADER, JSON_FORMAT, KEY_FIELD, RESP_FORMAT, VALUE_FIELD, VALUE_FORMAT,
    is_own_header,
};
use crate::{Protocol, Writer};

/// A name and a value.
type Field<'a> = (&'a [u8], &'a [u8]);

/// Makes records of entries. It has buffers that the records of a batch share.
#[derive(Default)]
pub(crate) struct Encoder<'a> {
    /// The fields that make the value.
    plain: Vec<Field<'a>>,
    /// The places of the key and the headers among all fields.
    places: Vec<usize>,
    value: Vec<u8>,
}

impl<'a> Encoder<'a> {
    /// Adds the record of `fields`, which are names and values in turn.
    pub(crate) fn append(
        &mut self,
        batch: &mut BatchBuilder,
        fields: &'a [Bytes],
        id_header: Option<&str>,
        now: Timestamp,
    ) {
        self.plain.clear();
        self.places.clear();
        let (mut key, mut headers) = (None, Vec::new());
        for (place, [name, value]) in fields.as_chunks().0.iter().enumerate() {
            if name == KEY_FIELD && key.is_none() {
                key = Some(&value[..]);
                self.places.insert(0, place);
            } else if let Some(name) = header_name(name) {
                headers.push((name, Some(&value[..])));
                self.places.push(place);
            } else {
                self.plain.push((name, value));
            }
        }
        let (format, value) = encode_value(&self.plain, &mut self.value);
        let usual_places = key.map(|_| 0).into_iter().chain(fields.len() / 2 - headers.len()..fields.len() / 2);
        let format = if usual_places.eq(self.places.iter().copied()) {
            Cow::Borrowed(format)
        } else {
            let places: Vec<String> = self.places.iter().map(usize::to_string).collect();
            Cow::Owned(format!("{format};{}", places.join(",")))
        };
        headers.push((FORMAT_HEADER, Some(format.as_bytes())));
        headers.extend(id_header.map(|value| (ID_HEADER, Some(value.as_bytes()))));
        batch.append_with_headers(now, key, Some(value), &headers);
    }
}

/// The header that a field stands for. Kafka's clients need its name to be UTF-8.
fn header_name(field_name: &[u8]) -> Option<&str> {
    str::from_utf8(field_name.strip_prefix(HEADER_PREFIX).filter(|name| !is_own_header(name))?).ok()
}

/// Returns the format and the value.
fn encode_value<'a>(fields: &[Field<'a>], buffer: &'a mut Vec<u8>) -> (&'static str, &'a [u8]) {
    if let [(VALUE_FIELD, value)] = fields {
        return (VALUE_FORMAT, value);
    }
    let is_text = |bytes: &[u8]| bytes.is_ascii() || str::from_utf8(bytes).is_ok();
    if fields.iter().all(|(name, value)| is_text(name) && is_text(value)) && !has_repeated_name(fields) {
        buffer.clear();
        write_object(fields, buffer);
        return (JSON_FORMAT, buffer);
    }
    let mut array = Writer::new(Protocol::Resp2);
    array.array(fields.len() * 2);
    for (name, value) in fields {
        array.bulk(name);
        array.bulk(value);
    }
    *buffer = array.into_vec();
    (RESP_FORMAT, buffer)
}

fn has_repeated_name(fields: &[Field<'_>]) -> bool {
    const COMPARED_MAX: usize = 16;
    if fields.len() <= COMPARED_MAX {
        return (1..fields.len()).any(|index| fields[..index].iter().any(|(name, _)| *name == fields[index].0));
    }
    let mut names: Vec<&[u8]> = fields.iter().map(|(name, _)| *name).collect();
    names.sort_unstable();
    names.windows(2).any(|pair| pair[0] == pair[1])
}

fn write_object(fields: &[Field<'_>], out: &mut Vec<u8>) {
    out.push(b'{');
    for (index, (name, value)) in fields.iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        write_string(name, out);
        out.push(b':');
        write_string(value, out);
    }
    out.push(b'}');
}

/// Writes `text`, which is UTF-8, as a JSON string.
fn write_string(text: &[u8], out: &mut Vec<u8>) {
    // Without an early exit the compiler checks many bytes at once.
    let needs_escapes =
        text.iter().fold(false, |found, &byte| found | (byte < b' ') | (byte == b'"') | (byte == b'\\'));
    if needs_escapes {
        serde_json::to_writer(out, &String::from_utf8_lossy(text)).expect("writing a string to memory cannot fail");
    } else {
        out.push(b'"');
        out.extend_from_slice(text);
        out.push(b'"');
    }
}
