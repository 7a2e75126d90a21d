//! Reads queries, forms and JSON bodies into structs. A field that would be misread is an error that names it.

use std::fmt::Display;

use ottla_admin::text::fields;
use percent_encoding::percent_decode;
use serde::de::{self, Deserialize, DeserializeOwned, Deserializer, Visitor};

use crate::error::{Error, Result};
use crate::json;

/// The most fields of a query or a form. Each is compared with all known names.
const PAIRS_MAX: usize = 1000;

/// Reads a query or a form. Empty fields are ignored, and so are unknown ones that resemble no field of `T`.
pub(crate) fn from_pairs<T: DeserializeOwned>(encoded: &[u8]) -> Result<T> {
    let is_filled = |pair: &&[u8]| pair.iter().position(|byte| *byte == b'=').is_some_and(|at| at + 1 < pair.len());
    let filled = Vec::from_iter(encoded.split(|byte| *byte == b'&').filter(is_filled));
    check_pairs(&filled, field_names::<T>())?;
    let filled = filled.join(&b'&');
    let pairs = serde_urlencoded::Deserializer::new(form_urlencoded::parse(&filled));
    serde_path_to_error::deserialize(pairs).map_err(|error| invalid("parameter", error))
}

/// Reads a JSON body. An empty one is an empty object.
pub(crate) fn from_json<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T> {
    let text = str::from_utf8(body).map_err(|_| Error::invalid("the body is not UTF-8"))?;
    // Windows tools begin a file with a byte order mark.
    let text = Some(text.trim_start_matches('\u{feff}')).filter(|text| !text.trim_ascii().is_empty()).unwrap_or("{}");
    if json::depth(text) > json::DEPTH_MAX {
        return Err(Error::invalid(format_args!("the body is nested deeper than {} levels", json::DEPTH_MAX)));
    }
    let mut reader = serde_json::Deserializer::from_str(text);
    let value = serde_path_to_error::deserialize(&mut reader).map_err(|error| {
        let field = error.path().iter().next().map(ToString::to_string);
        match fields::check(field.as_slice(), field_names::<T>()) {
            Err(misspelt) => invalid("body", misspelt),
            Ok(()) => invalid("body", error),
        }
    })?;
    reader.end().map(|()| value).map_err(|error| invalid("body", error))
}

fn check_pairs(pairs: &[&[u8]], known: &[&'static str]) -> Result<()> {
    if pairs.len() > PAIRS_MAX {
        return Err(Error::invalid(format_args!("a request has at most {PAIRS_MAX} parameters")));
    }
    let names = Vec::from_iter(pairs.iter().flat_map(|pair| form_urlencoded::parse(pair)).map(|(name, _)| name));
    for (name, pair) in names.iter().zip(pairs) {
        // The parser would silently replace the bytes.
        if known.contains(&&**name) && percent_decode(pair).decode_utf8().is_err() {
            return Err(invalid("parameter", format_args!("{name} is not UTF-8")));
        }
    }
    fields::check(&names, known).map_err(|error| invalid("parameter", error))
}

fn invalid(what: &str, error: impl Display) -> Error {
    Error::invalid(format_args!("invalid {what}: {error}"))
}

/// The names of the fields of `T`, if it is a struct.
fn field_names<'a, T: Deserialize<'a>>() -> &'static [&'static str] {
    let mut names = FieldNames(&[]);
    let _ = T::deserialize(&mut names);
    names.0
}

/// A deserializer without data, which notes the fields that a struct asks it for.
struct FieldNames(&'static [&'static str]);

impl<'de> Deserializer<'de> for &mut FieldNames {
    type Error = de::value::Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Self::Error> {
        Err(de::Error::custom("no data"))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        self.0 = names;
        self.deserialize_any(visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct newtype_struct
        seq tuple tuple_struct map enum identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::actions::CreateTopic;
    use crate::records::query::Parameters;

    #[test]
    fn empty_and_harmless_parameters_are_ignored() {
        let read: Parameters = from_pairs(b"limit=&q=a%20b=&_=17&nocache=%FF&view=hex&live=true&total=3").unwrap();
        assert_eq!((read.limit, read.q.as_deref()), (None, Some("a b=")));
    }

    #[test]
    fn a_wrong_parameter_is_named() {
        let error = |query: &str| from_pairs::<Parameters>(query.as_bytes()).unwrap_err().message;
        assert!(error("limit=x").starts_with("invalid parameter: limit: "));
        assert!(error("isolation_level=read_committed").ends_with("`isolation_level` (did you mean `isolation`?)"));
        assert!(error("q=M%FCller").ends_with("q is not UTF-8"));
    }

    #[test]
    fn a_field_of_a_body_may_be_escaped_but_not_misspelt() {
        let topic = |body: &str| from_json::<CreateTopic>(body.as_bytes()).map(|it| it.topic).map_err(|it| it.message);
        assert_eq!(topic(r#"{"t\u006fpic": "\u0061"}"#).unwrap(), "a");
        assert!(topic(r#"{"replicationFactor": 3}"#).unwrap_err().ends_with("(did you mean `replication_factor`?)"));
    }
}
