//! Reads Avro's binary encoding, to check it or to print it as JSON. A check allocates nothing.
//!
//! The JSON is meant for people: a union is just its value, unless that would be encoded as another branch, or as a tombstone.
//! Logical types are as in `logical.rs`. Bytes are a string with one character for each, as in Avro's own JSON. A float that
//! is not finite is `"NaN"`, `"Infinity"` or `"-Infinity"`.

use std::fmt::{self, Write};

use super::encode::is_ambiguous;
use super::logical::{BYTES_KEY, Logical, NUMBER_KEY};
use super::readings::is_like_text;
use super::types::{Record, Type, TypeId, Types, Union};
use super::{Schema, excerpt};
use crate::fault::Fault;
use crate::json_value::Quoted;
use crate::limits::{DEPTH_MAX, JSON_BYTES_MAX, RECORD_STEPS_MAX};
use crate::{Allowance, Error, View};

/// Nulls and records take no bytes, so a few bytes could stand for any number of them. A payload can have this many
/// values, and [`VALUES_PER_BYTE_MAX`] more for each of its bytes.
const FREE_VALUES_MAX: usize = 1000;
const VALUES_PER_BYTE_MAX: usize = 32;

/// The work that a payload may spend on finding ambiguous values of unions. Later ones name their branch anyway.
const UNION_STEPS_MAX: usize = 2 * JSON_BYTES_MAX;

pub(super) fn to_json(schema: &Schema, payload: &[u8], view: View) -> Result<String, Error> {
    let mut json = String::new();
    read(schema, payload, Some(&mut json), view)?;
    Ok(json)
}

pub(super) fn validate(schema: &Schema, payload: &[u8], allowance: &Allowance) -> Result<(), Error> {
    let value_count = read(schema, payload, None, View::Values)?;
    Ok(allowance.spend(value_count)?)
}

/// Returns the number of values.
fn read(schema: &Schema, payload: &[u8], json: Option<&mut String>, view: View) -> Result<usize, Error> {
    let values_left =
        payload.len().saturating_mul(VALUES_PER_BYTE_MAX).saturating_add(FREE_VALUES_MAX).min(RECORD_STEPS_MAX);
    let mut decoder =
        Decoder { types: &schema.types, rest: payload, values_left, union_steps_left: UNION_STEPS_MAX, json, view };
    decoder.value(schema.root, 0).map_err(|fault| fault.into_error(schema.root_name()))?;
    match decoder.rest.len() {
        0 => Ok(values_left - decoder.values_left),
        left => Err(Error(format!(
            "the value ends after {} of the payload's {} bytes",
            payload.len() - left,
            payload.len()
        ))),
    }
}

struct Decoder<'a> {
    types: &'a Types,
    rest: &'a [u8],
    values_left: usize,
    union_steps_left: usize,
    /// `None` if the payload is only checked.
    json: Option<&'a mut String>,
    view: View,
}

impl<'a> Decoder<'a> {
    /// Reads a value that is within `depth` records, arrays and maps.
    fn value(&mut self, id: TypeId, depth: usize) -> Result<(), Fault> {
        self.values_left = (self.values_left.checked_sub(1))
            .ok_or_else(|| Fault::new("the payload has too many values that take no bytes"))?;
        match &self.types[id] {
            Type::Record(_) | Type::Array(_) | Type::Map(_) if depth == DEPTH_MAX => {
                Err(Fault::new(format!("the value is nested deeper than {DEPTH_MAX} levels")))
            }
            Type::Record(record) => self.record(record, depth + 1),
            Type::Array(items) => self.blocks(['[', ']'], |decoder, position| {
                decoder.value(*items, depth + 1).map_err(|fault| fault.in_element(position))
            }),
            Type::Map(values) => self.blocks(['{', '}'], |decoder, _| {
                let key = decoder.string()?;
                decoder.print(format_args!("{}:", Quoted(key)))?;
                decoder.value(*values, depth + 1).map_err(|fault| fault.in_field(&excerpt(key)))
            }),
            Type::Union(union) => self.union(union, depth),
            Type::Enum(enumeration) => {
                let position = self.position(enumeration.symbols.len(), "symbol")?;
                self.print(Quoted(&enumeration.symbols[position]))
            }
            Type::Null => self.print("null"),
            Type::Boolean => match self.array()? {
                [byte @ (0 | 1)] => self.print(byte == 1),
                [byte] => Err(Fault::new(format!("{byte} is not a boolean"))),
            },
            Type::Int(logical) => {
                let value = self.long()?;
                i32::try_from(value).map_err(|_| Fault::new(format!("{value} is out of range for an int")))?;
                self.print_integer(value, *logical)
            }
            Type::Long(logical) => self.long().and_then(|value| self.print_integer(value, *logical)),
            Type::Float => self.array().and_then(|bytes| self.print_float(f32::from_le_bytes(bytes))),
            Type::Double => self.array().and_then(|bytes| self.print_float(f64::from_le_bytes(bytes))),
            Type::String(_) => self.string().and_then(|text| self.print(Quoted(text))),
            Type::Bytes(logical) => self.bytes().and_then(|bytes| self.print_bytes(bytes, *logical)),
            Type::Fixed(fixed) => self.take(fixed.size).and_then(|bytes| self.print_bytes(bytes, fixed.logical)),
        }
    }

    fn record(&mut self, record: &Record, depth: usize) -> Result<(), Fault> {
        self.print('{')?;
        for (position, field) in record.fields.iter().enumerate() {
            self.print(format_args!("{}\"{}\":", comma(position), field.name))?;
            self.value(field.type_id, depth).map_err(|fault| fault.in_field(&excerpt(&field.name)))?;
        }
        self.print('}')
    }

    fn union(&mut self, union: &Union, depth: usize) -> Result<(), Fault> {
        let position = self.position(union.branches.len(), "branch")?;
        let start = self.json.as_ref().map_or(0, |json| json.len());
        self.value(union.branches[position], depth)?;

        let (Some(json), View::Lossless) = (&mut self.json, self.view) else { return Ok(()) };
        let value = &json[start..];
        let is_like_tombstone = depth == 0 && value == "null";
        let needs_name = is_like_tombstone
            || may_be_ambiguous(self.types, union, value)
                && is_ambiguous(self.types, union, position, value, &mut self.union_steps_left);
        if !needs_name {
            return Ok(());
        }

        let name = self.types[union.branches[position]].name().to_string();
        json.insert_str(start, &format!("{{{}:", Quoted(&name)));
        self.print('}')
    }

    /// Reads the blocks of an array or map. A negative count is followed by the size of its block.
    fn blocks(
        &mut self,
        [open, close]: [char; 2],
        item: impl Fn(&mut Self, usize) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        self.print(open)?;
        let mut position = 0;
        loop {
            let count = self.long()?;
            if count == 0 {
                return self.print(close);
            }
            let size = if count < 0 { Some(self.length()?) } else { None };
            let bytes_before = self.rest.len();
            for _ in 0..count.unsigned_abs() {
                self.print(comma(position))?;
                item(self, position)?;
                position += 1;
            }
            if size.is_some_and(|size| size != bytes_before - self.rest.len()) {
                return Err(Fault::new("a block does not have the size that it declares"));
            }
        }
    }

    fn position(&mut self, count: usize, kind: &str) -> Result<usize, Fault> {
        let position = self.long()?;
        let valid = usize::try_from(position).ok().filter(|position| *position < count);
        valid.ok_or_else(|| Fault::new(format!("there is no {kind} {position}; the schema has {count}")))
    }

    fn string(&mut self) -> Result<&'a str, Fault> {
        str::from_utf8(self.bytes()?).map_err(|_| Fault::new("the string is not UTF-8"))
    }

    fn bytes(&mut self) -> Result<&'a [u8], Fault> {
        let length = self.length()?;
        self.take(length)
    }

    fn length(&mut self) -> Result<usize, Fault> {
        let length = self.long()?;
        usize::try_from(length).map_err(|_| Fault::new(format!("{length} is not a length")))
    }

    fn long(&mut self) -> Result<i64, Fault> {
        if self.rest.is_empty() {
            return Err(truncated());
        }
        let zigzag = prost::encoding::decode_varint(&mut self.rest).map_err(|_| Fault::new("a number is malformed"))?;
        Ok((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed())
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], Fault> {
        self.rest.split_off(..length).ok_or_else(truncated)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Fault> {
        self.take(N)?.try_into().map_err(|_| truncated())
    }

    fn print_integer(&mut self, value: i64, logical: Option<Logical>) -> Result<(), Fault> {
        let is_lossless = self.view == View::Lossless;
        self.print(fmt::from_fn(|f| match logical.and_then(|logical| logical.show_integer(value)) {
            Some(json) => f.write_str(&json),
            None if is_lossless && logical.is_some_and(|it| it.is_implausible(value)) => {
                write!(f, "{{\"{NUMBER_KEY}\":{value}}}")
            }
            None => write!(f, "{value}"),
        }))
    }

    fn print_bytes(&mut self, bytes: &[u8], logical: Option<Logical>) -> Result<(), Fault> {
        let show = if self.view == View::Lossless { Logical::show_bytes } else { Logical::show_value };
        self.print(fmt::from_fn(|f| match logical.and_then(|logical| show(logical, bytes)) {
            Some(json) => f.write_str(&json),
            None => match String::from_iter(bytes.iter().copied().map(char::from)) {
                text if logical.is_some() && is_like_text(&text) => write!(f, "{{\"{BYTES_KEY}\":{}}}", Quoted(&text)),
                text => write!(f, "{}", Quoted(&text)),
            },
        }))
    }

    fn print_float(&mut self, value: impl Into<f64> + fmt::Debug + Copy) -> Result<(), Fault> {
        match value.into() {
            f64::INFINITY => self.print("\"Infinity\""),
            f64::NEG_INFINITY => self.print("\"-Infinity\""),
            wide if wide.is_nan() => self.print("\"NaN\""),
            _ => self.print(format_args!("{value:?}")),
        }
    }

    fn print(&mut self, text: impl fmt::Display) -> Result<(), Fault> {
        let Some(json) = &mut self.json else { return Ok(()) };
        write!(Bounded(json), "{text}")
            .map_err(|_| Fault::new(format!("the JSON has more than {JSON_BYTES_MAX} bytes")))
    }
}

/// A text that fails rather than grow beyond [`JSON_BYTES_MAX`].
struct Bounded<'a>(&'a mut String);

impl Write for Bounded<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        if self.0.len() + text.len() > JSON_BYTES_MAX { Err(fmt::Error) } else { self.0.write_str(text) }
    }
}

/// False for the usual optional value, which no other branch could take.
fn may_be_ambiguous(types: &Types, union: &Union, json: &str) -> bool {
    let has_rivals = union.branches.iter().filter(|branch| !matches!(types[**branch], Type::Null)).nth(1).is_some();
    let first_key = json.strip_prefix("{\"").and_then(|rest| rest.split('"').next());
    json != "null" && (has_rivals || first_key.is_some_and(|key| union.position_of(key).is_some()))
}

fn comma(position: usize) -> &'static str {
    if position == 0 { "" } else { "," }
}

fn truncated() -> Fault {
    Fault::new("the payload ends too early")
}
