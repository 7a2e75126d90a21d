//! [`Types`]: a set of JSON's types.

use std::fmt;
use std::ops::{BitAnd, BitOr, Sub};

use super::number::Number;
use crate::json_value::Json;

/// A set of types. A `number` is an integer or a fraction, so that no two members overlap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Types(u8);

/// `number` comes before its part `integer`.
const NAMES: [(&str, Types); 7] = [
    ("null", Types::NULL),
    ("boolean", Types::BOOLEAN),
    ("number", Types::NUMBER),
    ("integer", Types::INTEGER),
    ("string", Types::STRING),
    ("array", Types::ARRAY),
    ("object", Types::OBJECT),
];

impl Types {
    pub(super) const NONE: Types = Types(0);
    const NULL: Types = Types(1);
    const BOOLEAN: Types = Types(1 << 1);
    const INTEGER: Types = Types(1 << 2);
    pub(super) const FRACTION: Types = Types(1 << 3);
    pub(super) const STRING: Types = Types(1 << 4);
    pub(super) const ARRAY: Types = Types(1 << 5);
    pub(super) const OBJECT: Types = Types(1 << 6);
    pub(super) const NUMBER: Types = Types(Types::INTEGER.0 | Types::FRACTION.0);
    pub(super) const ALL: Types = Types((1 << 7) - 1);

    pub(super) fn named(name: &str) -> Option<Types> {
        NAMES.iter().find(|(known, _)| *known == name).map(|(_, types)| *types)
    }

    pub(super) fn of(value: &Json) -> Types {
        match value {
            Json::Null => Types::NULL,
            Json::Bool(_) => Types::BOOLEAN,
            Json::Number(text) if Number::parse(text).is_some_and(|number| number.is_integer()) => Types::INTEGER,
            Json::Number(_) => Types::FRACTION,
            Json::String(_) => Types::STRING,
            Json::Array(_) => Types::ARRAY,
            Json::Object(_) => Types::OBJECT,
        }
    }

    pub(super) fn overlaps(self, other: Types) -> bool {
        self & other != Types::NONE
    }

    /// Each member as a set of its own.
    pub(super) fn members(self) -> impl Iterator<Item = Types> {
        (0..u8::BITS).map(|bit| Types(1 << bit)).filter(move |member| self.overlaps(*member))
    }
}

impl BitAnd for Types {
    type Output = Types;

    fn bitand(self, other: Types) -> Types {
        Types(self.0 & other.0)
    }
}

impl BitOr for Types {
    type Output = Types;

    fn bitor(self, other: Types) -> Types {
        Types(self.0 | other.0)
    }
}

impl Sub for Types {
    type Output = Types;

    fn sub(self, other: Types) -> Types {
        Types(self.0 & !other.0)
    }
}

impl fmt::Display for Types {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hidden = if self.overlaps(Types::FRACTION) { "integer" } else { "number" };
        let members = NAMES.iter().filter(|(name, types)| self.overlaps(*types) && *name != hidden);
        match *self {
            Types::NONE => f.write_str("no value"),
            Types::ALL => f.write_str("any value"),
            _ => f.write_str(&members.map(|(name, _)| *name).collect::<Vec<_>>().join(" or ")),
        }
    }
}
