//! [`Document`]: the value of a record as a JSON path sees it.

use ottla_protocol::registry::Format;
use ottla_records::Excerpt;

use super::Decoded;
use super::decoded::Schemas;
use super::json_path::{JsonPath, Numerals};

/// The header that tells how XADD has stored the fields of an entry, and the start of its value for an object of strings.
const REDIS_FORMAT: (&[u8], &[u8]) = (b"ottla-format", b"json");

/// The JSON of a record's value.
pub(super) struct Document<'a> {
    /// As it is shown, and so as people copy paths from it.
    printed: &'a [u8],
    /// With a schema, the values as a program sees them.
    values: Option<String>,
    numerals: Numerals,
}

impl<'a> Document<'a> {
    /// `decoded` is what `schemas` have made of the value of `record`.
    pub(super) fn new(record: &Excerpt<'a>, decoded: Option<&'a Decoded>, schemas: &Schemas) -> Document<'a> {
        let Some(Ok(json)) = decoded.map(|decoded| &decoded.json) else {
            let numerals = if is_redis_entry(record) { Numerals::InValue } else { Numerals::Text };
            return Document { printed: record.value.map_or(&[], |value| value.bytes), values: None, numerals };
        };

        let (values, format) = schemas.values(record).unzip();
        let numerals =
            if matches!(format, Some(Format::Avro | Format::Protobuf)) { Numerals::InPath } else { Numerals::Text };
        Document { printed: &json.bytes, values, numerals }
    }

    /// Returns true if `path` holds. One without a comparison asks for the fields that are shown.
    pub(super) fn matches(&self, path: &JsonPath) -> bool {
        path.matches(if path.has_comparison() { self.json_for(path) } else { self.printed }, self.numerals)
    }

    /// The JSON of the first thing that `path` selects.
    pub(super) fn select(&self, path: &JsonPath) -> Option<&str> {
        self.values.as_deref().and_then(|values| path.first(values.as_bytes())).or_else(|| path.first(self.printed))
    }

    /// A path may lead through something that only the printed form has, such as the name of a branch.
    fn json_for(&self, path: &JsonPath) -> &[u8] {
        let values = self.values.as_deref().map(str::as_bytes);
        values.filter(|values| path.first(values).is_some()).unwrap_or(self.printed)
    }
}

fn is_redis_entry(record: &Excerpt<'_>) -> bool {
    let (name, format) = REDIS_FORMAT;
    record.headers.iter().any(|(key, value)| key.bytes == name && value.is_some_and(|it| it.bytes.starts_with(format)))
}
