//! [`Decoder`]: makes entries of records. Any record makes one: a format that does not fit its record is ignored.

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;

use ottla_records::Record;
use serde::Deserializer as _;
use serde::de::{MapAccess, Visitor};
use serde_json::value::RawValue;

use super::{FORMAT_HEADER, HEADER_PREFIX, KEY_FIELD, RESP_FORMAT, VALUE_FIELD, VALUE_FORMAT, is_own_header};
use crate::{EntryId, Protocol, Writer};

/// Makes entries of records. It has buffers that consecutive records share.
pub(crate) struct Decoder {
    /// The names and values of the record's fields as bulk strings: the key, those of the value, the headers.
    fields: Writer,
    /// The end of each field in `fields`.
    ends: Vec<usize>,
}

impl Decoder {
    pub(crate) fn new() -> Decoder {
        Decoder { fields: Writer::new(Protocol::Resp2), ends: Vec::new() }
    }

    /// Writes the entry of `record` as replies have it, which is the same in both protocols.
    pub(crate) fn write_entry(&mut self, id: EntryId, record: &Record, out: &mut Writer) {
        let (format, places) = format_of(record);
        self.truncate(0);
        if let Some(key) = &record.key {
            self.push(KEY_FIELD, key);
        }
        let plain_start = self.ends.len();
        if let Some(value) = &record.value {
            self.push_value(format, value);
        }
        let plain_end = self.ends.len();
        for header in record.headers.iter().filter(|header| !is_own_header(&header.key)) {
            self.push(&[HEADER_PREFIX, &header.key].concat(), header.value.as_deref().unwrap_or_default());
        }
        // Clients expect at least one field, which a tombstone or an empty object may lack.
        if self.ends.is_empty() {
            self.push(VALUE_FIELD, record.value.as_deref().unwrap_or_default());
        }

        out.array(2);
        out.id(id);
        out.array(self.ends.len() * 2);
        match places.and_then(|places| order(places, plain_start..plain_end, self.ends.len())) {
            Some(order) => order.into_iter().for_each(|index| out.raw(self.field(index))),
            None => out.raw(self.fields.as_bytes()),
        }
    }

    fn push_value(&mut self, format: &str, value: &[u8]) {
        let count = self.ends.len();
        let pushed = match format {
            VALUE_FORMAT => None,
            RESP_FORMAT => self.push_array(value),
            _ => self.push_object(value),
        };
        if pushed.is_none() {
            self.truncate(count);
            self.push(VALUE_FIELD, value);
        }
    }

    fn push_array(&mut self, mut rest: &[u8]) -> Option<()> {
        let len = take_length(&mut rest, b"*").filter(|len| len.is_multiple_of(2))?;
        for _ in 0..len / 2 {
            let (name, value) = (take_bulk(&mut rest)?, take_bulk(&mut rest)?);
            self.push(name, value);
        }
        rest.is_empty().then_some(())
    }

    fn push_object(&mut self, value: &[u8]) -> Option<()> {
        if !value.trim_ascii_start().starts_with(b"{") {
            return None;
        }
        let mut json = serde_json::Deserializer::from_str(str::from_utf8(value).ok()?);
        json.deserialize_map(Members(self)).ok()?;
        json.end().ok()
    }

    fn push(&mut self, name: &[u8], value: &[u8]) {
        self.fields.bulk(name);
        self.fields.bulk(value);
        self.ends.push(self.fields.len());
    }

    /// Keeps the first `count` fields.
    fn truncate(&mut self, count: usize) {
        self.ends.truncate(count);
        self.fields.truncate(self.ends.last().copied().unwrap_or(0));
    }

    fn field(&self, index: usize) -> &[u8] {
        let start = index.checked_sub(1).map_or(0, |previous| self.ends[previous]);
        &self.fields.as_bytes()[start..self.ends[index]]
    }
}

/// The format of a record, which is empty if it names none, and the places of its key and headers.
fn format_of(record: &Record) -> (&str, Option<&str>) {
    let header = record.headers.iter().rfind(|header| header.key == FORMAT_HEADER);
    let text = header.and_then(|header| str::from_utf8(header.value.as_ref()?).ok()).unwrap_or_default();
    text.split_once(';').map_or((text, None), |(format, places)| (format, Some(places)))
}

/// The indexes of `count` fields in the order of XADD. Those outside `plain` go to `places`, and the others fill the rest.
fn order(places: &str, mut plain: Range<usize>, count: usize) -> Option<Vec<usize>> {
    let (mut order, mut placed) = (vec![None; count], (0..plain.start).chain(plain.end..count));
    for place in places.split(',') {
        *order.get_mut(place.parse::<usize>().ok()?)? = Some(placed.next()?);
    }
    // If places repeat or are too few, there are not enough fields for the rest.
    order.into_iter().map(|index| index.or_else(|| plain.next())).collect()
}

fn take_length(rest: &mut &[u8], marker: &[u8]) -> Option<usize> {
    let text = rest.strip_prefix(marker)?;
    let (digits, after) = text.split_at(text.iter().position(|byte| !byte.is_ascii_digit())?);
    *rest = after.strip_prefix(b"\r\n")?;
    str::from_utf8(digits).ok()?.parse().ok()
}

fn take_bulk<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = take_length(rest, b"$")?;
    let (bulk, after) = rest.split_at_checked(len)?;
    *rest = after.strip_prefix(b"\r\n")?;
    Some(bulk)
}

/// Pushes the members of a JSON object, in their order and without building their values.
struct Members<'a>(&'a mut Decoder);

impl<'de> Visitor<'de> for Members<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        while let Some((name, value)) = members.next_entry::<&RawValue, &RawValue>()? {
            self.0.push(text_of(name).as_bytes(), text_of(value).as_bytes());
        }
        Ok(())
    }
}

/// The content of a string, or the JSON text of any other value and of a string with half a surrogate pair.
fn text_of(value: &RawValue) -> Cow<'_, str> {
    let json = value.get();
    match json.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(content) if content.contains('\\') => serde_json::from_str(json).map_or(Cow::Borrowed(json), Cow::Owned),
        Some(content) => Cow::Borrowed(content),
        None => Cow::Borrowed(json),
    }
}
