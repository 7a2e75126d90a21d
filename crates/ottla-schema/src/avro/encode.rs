//! Writes JSON in Avro's binary encoding. It takes the JSON of `decode.rs` and Avro's own JSON encoding, also mixed.
//!
//! In a union, an object whose only key names a branch, such as `{"long": 5}`, selects that branch if its value fits.
//! Any other value goes to a branch that it fits, preferably to one from which it is decoded unchanged.

use super::logical::{BYTES_KEY, Logical, NUMBER_KEY, hyphenated_uuid};
use super::readings::{self, Reading};
use super::types::{Field, Record, Type, TypeId, Types, Union};
use super::{Schema, decimal, excerpt, put_bytes, put_long, some_of};
use crate::fault::Fault;
use crate::json_value::Json;
use crate::limits::{DEPTH_MAX, JSON_BYTES_MAX, STEPS_MAX};
use crate::{Allowance, DecimalStrings, Error};

/// Defaults can contain defaults, and unions are tried branch by branch, so the work can be exponential. A step is a value
/// or one of its bytes. [`STEPS_MAX`] are allowed, and this many for each byte of JSON.
const STEPS_PER_BYTE_MAX: usize = 16;

/// The steps that a branch counts as if the value does not fit it.
const MISMATCH_STEPS: usize = 8;

/// No decimal is decoded to a longer fraction.
const DECIMAL_BYTES_MAX: usize = decimal::DIGITS_MAX as usize + 1;

/// Encodes `json`, whose text had `json_bytes`.
pub(super) fn from_json(
    schema: &Schema,
    json: &Json,
    json_bytes: usize,
    decimals: DecimalStrings,
    allowance: &Allowance,
) -> Result<Vec<u8>, Error> {
    let steps_left = json_bytes.saturating_mul(STEPS_PER_BYTE_MAX).saturating_add(STEPS_MAX);
    let mut encoder = Encoder { decimals, ..Encoder::new(&schema.types, steps_left) };
    encoder.value(schema.root, json, 0).map_err(|fault| fault.into_error(schema.root_name()))?;
    allowance.spend(steps_left - encoder.steps_left)?;
    Ok(encoder.payload)
}

/// True if `json`, a value of the branch at `position`, could be encoded as something else unless it names that branch.
pub(super) fn is_ambiguous(types: &Types, union: &Union, position: usize, json: &str, steps_left: &mut usize) -> bool {
    let mut encoder = Encoder::new(types, *steps_left);
    let Some(json) = encoder.spend(json.len()).ok().and_then(|()| Json::parse_record(json).ok()) else {
        *steps_left = encoder.steps_left;
        return true;
    };

    let chosen = encoder.union(union, &json, 0);
    *steps_left = encoder.steps_left;
    chosen.map_or(*steps_left == 0, |chosen| chosen.position != position || chosen.is_named)
}

struct Encoder<'a> {
    types: &'a Types,
    payload: Vec<u8>,
    steps_left: usize,
    /// True within a default, which has the form of the underlying type for every reader.
    is_in_default: bool,
    decimals: DecimalStrings,
    /// True once a string has had two readings. No other branch may take it then.
    has_met_ambiguity: bool,
}

/// A way to write a value of a union.
#[derive(Clone, Copy)]
struct Choice<'j> {
    position: usize,
    value: &'j Json,
    /// True if the value stood under the name of its branch, as in Avro's own JSON.
    is_named: bool,
}

impl Encoder<'_> {
    fn new(types: &Types, steps_left: usize) -> Encoder<'_> {
        Encoder {
            types,
            payload: Vec::new(),
            steps_left,
            is_in_default: false,
            decimals: DecimalStrings::Numerals,
            has_met_ambiguity: false,
        }
    }

    /// Writes a value that is within `depth` records, arrays and maps.
    fn value(&mut self, id: TypeId, json: &Json, depth: usize) -> Result<(), Fault> {
        self.spend(match json {
            Json::String(text) | Json::Number(text) => 1 + text.len(),
            _ => 1,
        })?;
        match (&self.types[id], json) {
            (Type::Union(union), _) => self.union(union, json, depth).map(drop),
            (_, Json::Object(_) | Json::Array(_)) if depth == DEPTH_MAX => {
                Err(Fault::new(format!("the value is nested deeper than {DEPTH_MAX} levels")))
            }
            (Type::Record(record), Json::Object(members)) => self.record(record, members, depth + 1),
            (Type::Array(item_type), Json::Array(items)) => self.block(items, |encoder, position, item| {
                encoder.value(*item_type, item, depth + 1).map_err(|fault| fault.in_element(position))
            }),
            (Type::Map(value_type), Json::Object(members)) => self.block(members, |encoder, _, (key, value)| {
                encoder.spend(key.len())?;
                encoder.put_bytes(key.as_bytes());
                encoder.value(*value_type, value, depth + 1).map_err(|fault| fault.in_field(&excerpt(key)))
            }),
            (Type::Bytes(_) | Type::Fixed(_), _) => self.bytes(&self.types[id], json, false),
            (scalar, _) => self.scalar(scalar, json).ok_or_else(|| scalar_mismatch(scalar, json)),
        }
    }

    fn record(&mut self, record: &Record, members: &[(String, Json)], depth: usize) -> Result<(), Fault> {
        self.spend(record.fields.len() + members.len())?;
        let mut values = vec![None; record.fields.len()];
        for (key, value) in members {
            let unknown = || Fault::new(format!("{} has no such field", record.named.name)).in_field(&excerpt(key));
            values[*record.positions.get(key).ok_or_else(unknown)?] = Some(value);
        }
        let mut fields = record.fields.iter().zip(values);
        fields.try_for_each(|(field, value)| {
            self.field(field, value, depth).map_err(|fault| fault.in_field(&excerpt(&field.name)))
        })
    }

    fn field(&mut self, field: &Field, value: Option<&Json>, depth: usize) -> Result<(), Fault> {
        let Some(default) = field.default.as_ref().filter(|_| value.is_none()) else {
            let value = value.ok_or_else(|| Fault::new("the field is missing, and has no default"))?;
            return self.value(field.type_id, value, depth);
        };

        let was_in_default = std::mem::replace(&mut self.is_in_default, true);
        let written = match &self.types[field.type_id] {
            // A default belongs to the first branch that it fits, and never names one.
            Type::Union(union) => {
                let choices =
                    (0..union.branches.len()).map(|position| Choice { position, value: default, is_named: false });
                self.first_fit(union, choices, default, depth).map(drop)
            }
            _ => self.value(field.type_id, default, depth),
        };
        self.is_in_default = was_in_default;

        written.map_err(|mut fault| {
            const CONTEXT: &str = "the field is missing, and its default cannot be used: ";
            if !fault.problem.starts_with(CONTEXT) {
                fault.problem.insert_str(0, CONTEXT);
            }
            fault
        })
    }

    fn block<T>(&mut self, items: &[T], put: impl Fn(&mut Self, usize, &T) -> Result<(), Fault>) -> Result<(), Fault> {
        if !items.is_empty() {
            self.put_long(items.len() as i64);
        }
        items.iter().enumerate().try_for_each(|(position, item)| put(self, position, item))?;
        self.put_long(0);
        Ok(())
    }

    fn union<'j>(&mut self, union: &Union, json: &'j Json, depth: usize) -> Result<Choice<'j>, Fault> {
        let named = match json.as_object() {
            Some([(key, value)]) => {
                self.spend(key.len())?;
                union.position_of(key).map(|position| Choice { position, value, is_named: true })
            }
            _ => None,
        };
        // The branches are ranked only if the named one does not fit.
        let types = self.types;
        let ranked = std::iter::once_with(|| {
            let rank = |(position, branch): (usize, &TypeId)| Some((rank(&types[*branch], json)?, position));
            let mut ranked: Vec<_> = union.branches.iter().enumerate().filter_map(rank).collect();
            ranked.sort_unstable();
            ranked.into_iter().map(|(_, position)| Choice { position, value: json, is_named: false })
        });
        self.first_fit(union, named.into_iter().chain(ranked.flatten()), json, depth)
    }

    /// Writes the first of `choices` that fits, and returns it. Otherwise the error is the one that came furthest into `json`.
    fn first_fit<'j>(
        &mut self,
        union: &Union,
        choices: impl Iterator<Item = Choice<'j>>,
        json: &Json,
        depth: usize,
    ) -> Result<Choice<'j>, Fault> {
        // Ranking a branch is much less work than trying it.
        self.spend(union.branches.len() / MISMATCH_STEPS)?;
        let start = self.payload.len();
        let mut furthest: Option<Fault> = None;
        for choice in choices {
            let Err(fault) = self.branch(union, choice, depth) else { return Ok(choice) };
            if self.has_met_ambiguity {
                return Err(fault);
            }

            self.payload.truncate(start);
            self.spend(MISMATCH_STEPS)?;
            if furthest.as_ref().is_none_or(|furthest| fault.steps.len() > furthest.steps.len()) {
                furthest = Some(fault);
            }
        }
        Err(furthest.unwrap_or_else(|| {
            let branches = some_of(union.branches.iter().map(|branch| self.types[*branch].to_string()));
            mismatch(&format!("one of [{branches}]"), json)
        }))
    }

    fn branch(
        &mut self,
        union: &Union,
        Choice { position, value, is_named }: Choice<'_>,
        depth: usize,
    ) -> Result<(), Fault> {
        let id = union.branches[position];
        self.put_long(position as i64);

        match (&self.types[id], value) {
            (bytes @ (Type::Bytes(_) | Type::Fixed(_)), Json::String(text)) => {
                self.spend(1 + text.len())?;
                self.bytes(bytes, value, is_named)
            }
            _ => self.value(id, value, depth),
        }
    }

    /// Writes a value that contains no others. `None` if it does not fit.
    fn scalar(&mut self, scalar: &Type, json: &Json) -> Option<()> {
        match (scalar, json) {
            (Type::Null, Json::Null) => {}
            (Type::Boolean, Json::Bool(value)) => self.payload.push(u8::from(*value)),
            (Type::Int(logical), _) => self.put_long(i32::try_from(self.integer(json, *logical)?).ok()?.into()),
            (Type::Long(logical), _) => self.put_long(self.integer(json, *logical)?),
            (Type::Float, _) => self.payload.extend(float::<f32>(json)?.to_le_bytes()),
            (Type::Double, _) => self.payload.extend(float::<f64>(json)?.to_le_bytes()),
            (Type::String(Some(Logical::Uuid)), Json::String(text)) if !self.is_in_default => {
                self.put_bytes(hyphenated_uuid(text)?.as_bytes())
            }
            (Type::String(_), Json::String(text)) => self.put_bytes(text.as_bytes()),
            (Type::Enum(enumeration), Json::String(symbol)) => {
                self.put_long(*enumeration.positions.get(symbol)? as i64)
            }
            _ => return None,
        }
        Some(())
    }

    fn integer(&self, json: &Json, logical: Option<Logical>) -> Option<i64> {
        let Some(logical) = logical else { return whole_number(json) };
        match json {
            Json::String(text) => logical.parse_integer(text),
            Json::Object(members) if members.len() == 1 => whole_number(json.get(NUMBER_KEY)?),
            _ => whole_number(json).filter(|value| self.is_in_default || !logical.is_implausible(*value)),
        }
    }

    /// Writes a bytes or a fixed. `is_named` is true if `json` stood under the name of its branch.
    fn bytes(&mut self, of: &Type, json: &Json, is_named: bool) -> Result<(), Fault> {
        let size = if let Type::Fixed(fixed) = of { Some(fixed.size) } else { None };
        self.spend(size.unwrap_or(0))?;

        let bytes = match (of.logical(), json) {
            (None, _) => plain_bytes(json, size),
            (Some(_), Json::Object(members)) if members.len() == 1 => {
                json.get(BYTES_KEY).and_then(|bytes| plain_bytes(bytes, size))
            }
            (Some(logical), _) if self.is_in_default => {
                plain_bytes(json, size).or_else(|| logical.parse_bytes(json, size))
            }
            (Some(logical), _) => match readings::of(json, logical, size, self.decimals, is_named) {
                Reading::Text => logical.parse_bytes(json, size),
                Reading::Bytes => plain_bytes(json, size).filter(|bytes| self.admits(logical, bytes)),
                Reading::Ambiguous(problem) => {
                    self.has_met_ambiguity = true;
                    return Err(Fault::new(problem));
                }
            },
        };

        let bytes = bytes.ok_or_else(|| mismatch(&expectation(of), json))?;
        match size {
            Some(_) => self.payload.extend(bytes),
            None => self.put_bytes(&bytes),
        }
        Ok(())
    }

    /// Where any text counts as bytes, a typed amount must not pass as a decimal beyond the precision.
    fn admits(&self, logical: Logical, bytes: &[u8]) -> bool {
        let is_checked = self.decimals != DecimalStrings::Numerals && matches!(logical, Logical::Decimal { .. });
        !is_checked || logical.show_bytes(bytes).is_some()
    }

    fn put_bytes(&mut self, bytes: &[u8]) {
        put_bytes(bytes, &mut self.payload);
    }

    fn put_long(&mut self, value: i64) {
        put_long(value, &mut self.payload);
    }

    /// Once the steps are used up, every call fails, so that no other branch is tried.
    fn spend(&mut self, steps: usize) -> Result<(), Fault> {
        self.steps_left = if self.payload.len() > JSON_BYTES_MAX { 0 } else { self.steps_left.saturating_sub(steps) };
        if self.steps_left == 0 { Err(Fault::new("the value is too large or too complex to encode")) } else { Ok(()) }
    }
}

/// The order in which a branch is tried for `json`, lowest first. `None` if it takes no JSON of that kind.
fn rank(branch: &Type, json: &Json) -> Option<u8> {
    let logical = branch.logical();
    match (json, branch, logical) {
        (Json::Null, Type::Null, _) | (Json::Bool(_), Type::Boolean, _) | (Json::Array(_), Type::Array(_), _) => {
            Some(0)
        }
        (Json::Object(members), Type::Record(record), _) => {
            Some(if members.len() == record.fields.len() { 0 } else { 2 })
        }
        (Json::Object(_), Type::Map(_), _) => Some(1),
        (Json::Object(_), Type::Bytes(_) | Type::Fixed(_) | Type::Int(_) | Type::Long(_), Some(_)) => Some(3),
        (Json::Number(number), _, _) => rank_for_number(branch, logical, number),
        (Json::String(_), Type::Enum(_), _) => Some(0),
        (Json::String(_), Type::String(_), _) => Some(1),
        (Json::String(_), Type::Int(_) | Type::Long(_), Some(_)) | (Json::String(_), _, Some(Logical::Uuid)) => Some(2),
        (Json::String(text), Type::Float | Type::Double, _) if is_not_finite(text) => Some(2),
        (Json::String(_), Type::Bytes(_) | Type::Fixed(_), _) => Some(if logical.is_none() { 3 } else { 4 }),
        _ => None,
    }
}

fn rank_for_number(branch: &Type, logical: Option<Logical>, number: &str) -> Option<u8> {
    let is_shown_as_integer =
        || number.parse().is_ok_and(|value| logical.and_then(|logical| logical.show_integer(value)).is_none());
    let has_scale = |scale: u32| {
        let mut backwards = number.bytes().rev().take(DECIMAL_BYTES_MAX).enumerate();
        match backwards.find(|(_, byte)| matches!(byte, b'.' | b'e' | b'E')) {
            Some((fraction_digits, byte)) => byte == b'.' && fraction_digits == scale as usize,
            None => scale == 0,
        }
    };
    match (branch, logical) {
        (Type::Int(_) | Type::Long(_), _) => Some(if is_shown_as_integer() { 0 } else { 4 }),
        (_, Some(Logical::Decimal { scale, .. })) => Some(if has_scale(scale) { 1 } else { 4 }),
        (_, Some(Logical::BigDecimal)) => Some(4),
        (Type::Double, _) => Some(2),
        (Type::Float, _) => Some(3),
        _ => None,
    }
}

fn whole_number(json: &Json) -> Option<i64> {
    let Json::Number(number) = json else { return None };
    number.parse().ok().or_else(|| decimal::unscaled(number, 19, 0)?.try_into().ok())
}

fn float<T: std::str::FromStr + Into<f64> + Copy>(json: &Json) -> Option<T> {
    match json {
        Json::Number(number) => number.parse().ok().filter(|value: &T| (*value).into().is_finite()),
        Json::String(text) if is_not_finite(text) => text.parse().ok(),
        _ => None,
    }
}

pub(super) fn is_not_finite(text: &str) -> bool {
    matches!(text, "NaN" | "Infinity" | "-Infinity")
}

/// The bytes of a string that has one character for each.
pub(super) fn plain_bytes(json: &Json, size: Option<usize>) -> Option<Vec<u8>> {
    let bytes: Vec<u8> = json.as_str()?.chars().map(|character| u8::try_from(character).ok()).collect::<Option<_>>()?;
    size.is_none_or(|size| size == bytes.len()).then_some(bytes)
}

fn expectation(expected: &Type) -> String {
    if let Some(logical) = expected.logical() {
        return logical.example();
    }
    match expected {
        Type::Bytes(_) => "bytes, as a string of characters up to \\u00ff".to_owned(),
        Type::Fixed(fixed) => format!("{} bytes, as a string of characters up to \\u00ff", fixed.size),
        Type::Enum(enumeration) => format!("one of the symbols {}", some_of(enumeration.symbols.iter())),
        _ => expected.to_string(),
    }
}

/// A [`mismatch`] with the reason, if the value is nearly right.
fn scalar_mismatch(expected: &Type, json: &Json) -> Fault {
    let mut fault = mismatch(&expectation(expected), json);
    let (Type::Int(Some(logical)) | Type::Long(Some(logical))) = expected else { return fault };

    if json.as_str().is_some_and(|text| logical.is_too_precise(text)) {
        fault.problem += &format!(", which is more precise than {logical}: round it, or use a finer type");
    } else if whole_number(json).is_some() {
        fault.problem += &format!(", which is out of range as {}", logical.counts());
    }
    fault
}

fn mismatch(expected: &str, json: &Json) -> Fault {
    let found = match json {
        Json::Null | Json::Bool(_) => json.to_string(),
        Json::Number(number) => excerpt(number),
        Json::String(text) => Json::String(excerpt(text)).to_string(),
        Json::Array(_) => "an array".to_owned(),
        Json::Object(_) => "an object".to_owned(),
    };
    Fault::new(format!("expected {expected}, found {found}"))
}
