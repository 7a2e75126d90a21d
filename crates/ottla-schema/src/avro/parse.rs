//! [`Parser`]: from the JSON of schemas to their [`Types`].
//!
//! It accepts what Java's parser accepts when that checks neither defaults nor namespaces, except a name that is used
//! before its definition. It visits each JSON value once, so the limits on the text bound its time and its stack.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::excerpt;
use super::logical::Logical;
use super::spelling::{self, member};
use super::types::{Enum, Field, Fixed, Name, Named, Record, Type, TypeId, Types, Union};
use crate::Error;
use crate::fault::Fault;
use crate::json_value::Json;

/// The longest name, namespace, alias or symbol, in bytes. It bounds the cost of comparing two.
const NAME_BYTES_MAX: usize = 1000;

const COMPLEX_KEYWORDS: [&str; 6] = ["record", "error", "enum", "fixed", "array", "map"];

/// Parses schemas, each of which can use the named types of those before it.
#[derive(Default)]
pub(super) struct Parser {
    types: Types,
    definitions: BTreeMap<Name, TypeId>,
    /// The names that the current schema has defined.
    own_names: BTreeSet<Name>,
}

impl Parser {
    /// Adds the types of a schema, returns the outermost, and normalizes the spelling of `json`.
    pub(super) fn parse(&mut self, json: &mut Json) -> Result<TypeId, Error> {
        self.own_names.clear();
        let root_name = excerpt(json.get("name").and_then(Json::as_str).unwrap_or_default());
        self.any(json, &Arc::default()).map_err(|fault| fault.into_error(&root_name))
    }

    pub(super) fn finish(self) -> Types {
        self.types
    }

    fn any(&mut self, json: &mut Json, namespace: &Arc<str>) -> Result<TypeId, Fault> {
        match json {
            Json::String(name) => match primitive(name, None) {
                Some(primitive) => Ok(self.types.add(primitive)),
                None => self.reference(name, namespace),
            },
            Json::Array(branches) => self.union(branches, namespace),
            Json::Object(_) => self.object(json, namespace),
            Json::Null => Err(Fault::new("null is not a type; write \"null\" in quotes")),
            Json::Bool(_) | Json::Number(_) => Err(Fault::new("a type is a name, an object or an array")),
        }
    }

    fn object(&mut self, json: &mut Json, namespace: &Arc<str>) -> Result<TypeId, Fault> {
        let new = match string(json, "type")? {
            "record" | "error" | "enum" | "fixed" => return self.definition(json, namespace),
            "array" => Type::Array(self.any(required(json, "items")?, namespace)?),
            "map" => Type::Map(self.any(required(json, "values")?, namespace)?),
            name => match primitive(name, Logical::of(json, None)) {
                Some(primitive) => primitive,
                None => return self.any(required(json, "type")?, namespace),
            },
        };
        Ok(self.types.add(new))
    }

    /// Finds the type that `text` names, and gives `text` its shortest form.
    fn reference(&self, text: &mut String, namespace: &Arc<str>) -> Result<TypeId, Fault> {
        let Some(id) = self.find(text, namespace) else {
            let hint = "define it before its first use, or add a reference to its subject";
            return Err(Fault::new(format!("the type \"{}\" is unknown; {hint}", excerpt(text))));
        };
        let name = self.types[id].name();
        let is_keyword = COMPLEX_KEYWORDS.contains(&name.simple.as_str());
        let is_short = !is_keyword && self.find(&name.simple, namespace) == Some(id);
        *text = if is_short { name.simple } else { name.qualified() };
        Ok(id)
    }

    /// Like Java, it looks for a simple name in the null namespace too.
    fn find(&self, text: &str, namespace: &Arc<str>) -> Option<TypeId> {
        let within = |namespace: &Arc<str>| self.definitions.get(&Name::new(text, namespace)).copied();
        within(namespace).or_else(|| within(&Arc::default()))
    }

    fn union(&mut self, branches: &mut [Json], namespace: &Arc<str>) -> Result<TypeId, Fault> {
        let mut union = Union::default();
        for branch in branches {
            if branch.as_array().is_some() {
                return Err(Fault::new("a union cannot be a branch of a union"));
            }
            let id = self.any(branch, namespace)?;
            if union.positions.insert(self.types[id].name(), union.branches.len()).is_some() {
                return Err(Fault::new(format!("the union has {} twice", self.types[id])));
            }
            union.branches.push(id);
        }
        Ok(self.types.add(Type::Union(Box::new(union))))
    }

    fn definition(&mut self, json: &mut Json, enclosing: &Arc<str>) -> Result<TypeId, Fault> {
        let named = named(json, enclosing)?;
        spelling::normalize_named(json, &named, enclosing);
        let name = named.name.clone();
        if !self.own_names.insert(name.clone()) {
            return Err(Fault::new(format!("{name} is defined twice; write only its name the second time")));
        }
        let id = self.types.add(match string(json, "type")? {
            "enum" => Type::Enum(Box::new(enumeration(json, named)?)),
            "fixed" => Type::Fixed(Box::new(fixed(json, named)?)),
            _ => Type::Record(Box::new(Record { named, fields: Vec::new(), positions: BTreeMap::new() })),
        });
        // The name is known before the fields are parsed, since they can use it.
        let imported = self.definitions.insert(name.clone(), id);
        if matches!(self.types[id], Type::Record(_)) {
            self.add_fields(id, json, &name.namespace)?;
        }
        match imported {
            Some(imported) if !self.is_repetition(imported, id) => {
                Err(Fault::new(format!("{name} has another definition in a reference")))
            }
            _ => Ok(id),
        }
    }

    fn add_fields(&mut self, id: TypeId, json: &mut Json, namespace: &Arc<str>) -> Result<(), Fault> {
        let Some(Json::Array(items)) = member(json, "fields") else {
            return Err(Fault::new("a record needs \"fields\", an array"));
        };
        let mut fields = Vec::new();
        for item in items {
            let name = identifier(string(item, "name")?)?.to_owned();
            fields.push(self.field(item, &name, namespace).map_err(|fault| fault.in_field(&excerpt(&name)))?);
        }
        if let Type::Record(record) = &mut self.types[id] {
            record.positions = positions(fields.iter().map(|field| &field.name), "field")?;
            record.fields = fields;
        }
        Ok(())
    }

    fn field(&mut self, json: &mut Json, name: &str, namespace: &Arc<str>) -> Result<Field, Fault> {
        let type_id = self.any(required(json, "type")?, namespace)?;
        let order = optional_string(json, "order")?.map(str::to_ascii_lowercase);
        if !matches!(order.as_deref(), None | Some("ascending" | "descending" | "ignore")) {
            return Err(Fault::new("\"order\" must be ascending, descending or ignore"));
        }
        let aliases = strings(json, "aliases")?.unwrap_or_default();
        spelling::normalize_field(json, &aliases);
        Ok(Field { name: name.to_owned(), aliases, type_id, default: json.get("default").cloned() })
    }

    /// Two references often contain the same type. Named types within it have been compared on their own.
    fn is_repetition(&self, first: TypeId, second: TypeId) -> bool {
        let outline = |field: &Field| (field.name.clone(), self.types[field.type_id].name());
        match (&self.types[first], &self.types[second]) {
            (Type::Record(a), Type::Record(b)) => a.fields.iter().map(outline).eq(b.fields.iter().map(outline)),
            (Type::Enum(a), Type::Enum(b)) => a.symbols == b.symbols,
            (Type::Fixed(a), Type::Fixed(b)) => a.size == b.size,
            _ => false,
        }
    }
}

fn primitive(name: &str, logical: Option<Logical>) -> Option<Type> {
    Some(match name {
        "null" => Type::Null,
        "boolean" => Type::Boolean,
        "int" => Type::Int(logical),
        "long" => Type::Long(logical),
        "float" => Type::Float,
        "double" => Type::Double,
        "bytes" => Type::Bytes(logical),
        "string" => Type::String(logical),
        _ => return None,
    })
}

fn named(json: &Json, enclosing: &Arc<str>) -> Result<Named, Fault> {
    let namespace = optional_string(json, "namespace")?.map_or_else(|| enclosing.clone(), Arc::from);
    let name = Name::new(string(json, "name")?, &namespace);
    bounded(&name.qualified())?;
    if primitive(identifier(&name.simple)?, None).is_some() {
        return Err(Fault::new(format!("\"{}\" is the name of a primitive type", name.simple)));
    }
    let aliases = strings(json, "aliases")?.unwrap_or_default();
    Ok(Named { aliases: aliases.iter().map(|alias| Name::new(alias, &name.namespace)).collect(), name })
}

fn enumeration(json: &Json, named: Named) -> Result<Enum, Fault> {
    let symbols = strings(json, "symbols")?.ok_or_else(|| missing("symbols"))?;
    symbols.iter().try_for_each(|symbol| identifier(symbol).map(drop))?;
    let positions = positions(symbols.iter(), "symbol")?;
    match json.get("default").and_then(Json::as_str) {
        Some(default) if !positions.contains_key(default) => {
            Err(Fault::new(format!("the default \"{}\" is not a symbol of {}", excerpt(default), named.name)))
        }
        default => Ok(Enum { named, symbols, positions, has_default: default.is_some() }),
    }
}

fn fixed(json: &Json, named: Named) -> Result<Fixed, Fault> {
    let size = match json.get("size") {
        Some(Json::Number(size)) => size.parse::<i32>().ok().and_then(|size| usize::try_from(size).ok()),
        _ => None,
    };
    let size = size.ok_or_else(|| Fault::new("a fixed needs \"size\", a number of bytes"))?;
    Ok(Fixed { named, size, logical: Logical::of(json, Some(size)) })
}

fn positions<'a>(names: impl Iterator<Item = &'a String>, kind: &str) -> Result<BTreeMap<String, usize>, Fault> {
    let mut positions = BTreeMap::new();
    for (position, name) in names.enumerate() {
        if positions.insert(name.clone(), position).is_some() {
            return Err(Fault::new(format!("the {kind} \"{name}\" occurs twice")));
        }
    }
    Ok(positions)
}

/// Like Java, it allows the letters of all scripts. None of them needs an escape in JSON.
fn identifier(text: &str) -> Result<&str, Fault> {
    let begins_well = text.starts_with(|c: char| c.is_alphabetic() || c == '_');
    if begins_well && text.chars().all(|c| c.is_alphanumeric() || c == '_') {
        return Ok(text);
    }
    let rule = "a name has letters, digits and underscores, and does not begin with a digit";
    Err(Fault::new(format!("\"{}\" is not a valid name; {rule}", excerpt(text))))
}

fn required<'a>(json: &'a mut Json, key: &str) -> Result<&'a mut Json, Fault> {
    member(json, key).ok_or_else(|| missing(key))
}

fn string<'a>(json: &'a Json, key: &str) -> Result<&'a str, Fault> {
    optional_string(json, key)?.ok_or_else(|| missing(key))
}

fn optional_string<'a>(json: &'a Json, key: &str) -> Result<Option<&'a str>, Fault> {
    match json.get(key) {
        None | Some(Json::Null) => Ok(None),
        Some(Json::String(text)) => bounded(text).map(Some),
        Some(_) => Err(Fault::new(format!("\"{key}\" must be a string"))),
    }
}

fn strings(json: &Json, key: &str) -> Result<Option<Vec<String>>, Fault> {
    let Some(value) = json.get(key) else { return Ok(None) };
    let wrong = || Fault::new(format!("\"{key}\" must be an array of strings"));
    let items = value.as_array().ok_or_else(wrong)?.iter();
    items.map(|item| bounded(item.as_str().ok_or_else(wrong)?).map(str::to_owned)).collect::<Result<_, _>>().map(Some)
}

fn bounded(name: &str) -> Result<&str, Fault> {
    if name.len() > NAME_BYTES_MAX {
        return Err(Fault::new(format!("the name \"{}\" has more than {NAME_BYTES_MAX} bytes", excerpt(name))));
    }
    Ok(name)
}

fn missing(key: &str) -> Fault {
    Fault::new(format!("\"{key}\" is missing"))
}
