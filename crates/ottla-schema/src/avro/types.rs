//! [`Types`]: the types of a schema as a graph. A use of a named type is an edge, so the graph can have cycles.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::{Index, IndexMut};
use std::sync::Arc;

use super::logical::Logical;
use crate::json_value::Json;

/// All types of a schema and its imports.
#[derive(Debug, Default)]
pub(super) struct Types(Vec<Type>);

/// A position in [`Types`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TypeId(usize);

#[derive(Debug)]
pub(super) enum Type {
    Null,
    Boolean,
    Int(Option<Logical>),
    Long(Option<Logical>),
    Float,
    Double,
    Bytes(Option<Logical>),
    String(Option<Logical>),
    Array(TypeId),
    Map(TypeId),
    Union(Box<Union>),
    Record(Box<Record>),
    Enum(Box<Enum>),
    Fixed(Box<Fixed>),
}

/// A full name. Names share their namespace, so that a long one does not multiply the size of a schema.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("{}", self.within(""))]
pub(super) struct Name {
    pub(super) simple: String,
    /// Empty for the null namespace.
    pub(super) namespace: Arc<str>,
}

/// The names of a record, enum or fixed.
#[derive(Debug)]
pub(super) struct Named {
    pub(super) name: Name,
    pub(super) aliases: BTreeSet<Name>,
}

#[derive(Debug, Default)]
pub(super) struct Union {
    /// None of them is a union.
    pub(super) branches: Vec<TypeId>,
    /// The position of each branch by its [`Type::name`].
    pub(super) positions: BTreeMap<Name, usize>,
}

#[derive(Debug)]
pub(super) struct Record {
    pub(super) named: Named,
    pub(super) fields: Vec<Field>,
    /// The position of each field by its name.
    pub(super) positions: BTreeMap<String, usize>,
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) aliases: Vec<String>,
    pub(super) type_id: TypeId,
    /// It is checked only when a record needs it: registries hold many schemas with a default of the wrong type.
    pub(super) default: Option<Json>,
}

#[derive(Debug)]
pub(super) struct Enum {
    pub(super) named: Named,
    pub(super) symbols: Vec<String>,
    /// The position of each symbol.
    pub(super) positions: BTreeMap<String, usize>,
    pub(super) has_default: bool,
}

#[derive(Debug)]
pub(super) struct Fixed {
    pub(super) named: Named,
    pub(super) size: usize,
    pub(super) logical: Option<Logical>,
}

impl Types {
    pub(super) fn add(&mut self, new: Type) -> TypeId {
        self.0.push(new);
        TypeId(self.0.len() - 1)
    }
}

impl Index<TypeId> for Types {
    type Output = Type;

    fn index(&self, id: TypeId) -> &Type {
        &self.0[id.0]
    }
}

impl IndexMut<TypeId> for Types {
    fn index_mut(&mut self, id: TypeId) -> &mut Type {
        &mut self.0[id.0]
    }
}

impl Type {
    /// Avro's word for the kind of type.
    pub(super) fn keyword(&self) -> &'static str {
        match self {
            Type::Null => "null",
            Type::Boolean => "boolean",
            Type::Int(_) => "int",
            Type::Long(_) => "long",
            Type::Float => "float",
            Type::Double => "double",
            Type::Bytes(_) => "bytes",
            Type::String(_) => "string",
            Type::Array(_) => "array",
            Type::Map(_) => "map",
            Type::Union(_) => "union",
            Type::Record(_) => "record",
            Type::Enum(_) => "enum",
            Type::Fixed(_) => "fixed",
        }
    }

    pub(super) fn logical(&self) -> Option<Logical> {
        match self {
            Type::Int(logical) | Type::Long(logical) | Type::Bytes(logical) | Type::String(logical) => *logical,
            Type::Fixed(fixed) => fixed.logical,
            _ => None,
        }
    }

    pub(super) fn named(&self) -> Option<&Named> {
        match self {
            Type::Record(record) => Some(&record.named),
            Type::Enum(enumeration) => Some(&enumeration.named),
            Type::Fixed(fixed) => Some(&fixed.named),
            _ => None,
        }
    }

    /// The name that tells it from the other branches of a union: its full name, or else its keyword.
    pub(super) fn name(&self) -> Name {
        self.named().map_or_else(|| Name::new(self.keyword(), &Arc::default()), |named| named.name.clone())
    }
}

impl Union {
    /// The position of the branch with the full name `name`.
    pub(super) fn position_of(&self, name: &str) -> Option<usize> {
        self.positions.get(&Name::new(name, &Arc::default())).copied()
    }
}

impl Name {
    /// The name that `text` stands for within `namespace`.
    pub(super) fn new(text: &str, namespace: &Arc<str>) -> Name {
        match text.rsplit_once('.') {
            Some((namespace, simple)) => Name { simple: simple.to_owned(), namespace: namespace.into() },
            None => Name { simple: text.to_owned(), namespace: namespace.clone() },
        }
    }

    /// The shortest text from which [`Name::new`] makes this name within `namespace`.
    pub(super) fn within(&self, namespace: &str) -> String {
        if *self.namespace == *namespace { self.simple.clone() } else { self.qualified() }
    }

    /// The text that stands for this name within any namespace.
    pub(super) fn qualified(&self) -> String {
        format!("{}.{}", self.namespace, self.simple)
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.named() {
            Some(named) => write!(f, "{} {}", self.keyword(), named.name),
            None => f.write_str(self.keyword()),
        }
    }
}
