//! Reads the keywords of one subschema as [`Rule`]s, and checks the types of their values.
//!
//! The keywords of all drafts count in each draft, since many schemas declare none or the wrong one. Unknown keywords
//! are ignored, as the specification demands. `parse.rs` reads those that name and refer to subschemas.

use std::cmp::Ordering::{self, Greater, Less};
use std::collections::{BTreeMap, BTreeSet};

use super::graph::{Bound, NodeId, Rule};
use super::number::Number;
use super::parse::{Parser, Place, ResourceId};
use super::types::Types;
use super::uri::member;
use crate::Error;
use crate::json_value::Json;

/// The drafts, as far as they contradict each other.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Draft {
    Four,
    SixOrSeven,
    Later,
    Unknown,
}

/// The keyword of each bound, the types to which it applies, and the side on which values are valid.
const BOUNDS: [(&str, Types, Ordering); 10] = [
    ("minimum", Types::NUMBER, Greater),
    ("maximum", Types::NUMBER, Less),
    ("exclusiveMinimum", Types::NUMBER, Greater),
    ("exclusiveMaximum", Types::NUMBER, Less),
    ("minLength", Types::STRING, Greater),
    ("maxLength", Types::STRING, Less),
    ("minItems", Types::ARRAY, Greater),
    ("maxItems", Types::ARRAY, Less),
    ("minProperties", Types::OBJECT, Greater),
    ("maxProperties", Types::OBJECT, Less),
];

/// The keywords that apply subschemas to the value itself, and so can evaluate its properties.
const IN_PLACE: [&str; 9] =
    ["$ref", "$dynamicRef", "$recursiveRef", "allOf", "anyOf", "oneOf", "if", "dependentSchemas", "dependencies"];

impl Draft {
    /// The draft that the value of `$schema` names.
    pub(super) fn of(uri: &str) -> Draft {
        let names = [("draft-04", Draft::Four), ("draft-0", Draft::SixOrSeven), ("/draft/20", Draft::Later)];
        names.into_iter().find(|(name, _)| uri.contains(name)).map_or(Draft::Unknown, |(_, draft)| draft)
    }
}

/// The rules of `schema`, apart from its references.
pub(super) fn rules<'a>(
    parser: &mut Parser<'a>,
    schema: &'a Json,
    resource: ResourceId,
    draft: Draft,
    place: &Place<'_>,
) -> Result<Vec<Rule>, Error> {
    let members = match schema {
        Json::Bool(true) => return Ok(Vec::new()),
        Json::Bool(false) => return Ok(vec![Rule::Type(Types::NONE)]),
        Json::Object(members) => members,
        _ => return Err(place.must_be("a schema: an object, true or false")),
    };
    let mut reader = Keywords { parser, schema, resource, draft, rules: Vec::new() };
    for (keyword, value) in members {
        let rule = reader.read(keyword, value, &place.child(keyword))?;
        reader.rules.extend(rule);
    }
    let is_only_ref = matches!(draft, Draft::Four | Draft::SixOrSeven) && reader.has("$ref");
    Ok(if is_only_ref { Vec::new() } else { reader.rules })
}

struct Keywords<'p, 'a> {
    parser: &'p mut Parser<'a>,
    schema: &'a Json,
    resource: ResourceId,
    draft: Draft,
    rules: Vec<Rule>,
}

impl<'a> Keywords<'_, 'a> {
    fn read(&mut self, keyword: &str, value: &'a Json, place: &Place<'_>) -> Result<Option<Rule>, Error> {
        let has_tuple = matches!(member(self.schema, "items"), Some(Json::Array(_)));
        Ok(match keyword {
            "properties" => Some(Rule::Properties(self.map(value, place)?)),
            "patternProperties" => Some(Rule::PatternProperties(self.map(value, place)?)),
            "additionalProperties" => Some(Rule::AdditionalProperties(self.one(value, place)?)),
            "propertyNames" => Some(Rule::PropertyNames(self.one(value, place)?)),
            "items" if has_tuple && !self.has("prefixItems") => Some(Rule::PrefixItems(self.list(value, place)?)),
            "items" => Some(Rule::Items(self.one(value, place)?)),
            "prefixItems" => Some(Rule::PrefixItems(self.list(value, place)?)),
            "additionalItems" => has_tuple.then_some(Rule::Items(self.one(value, place)?)),
            "allOf" => Some(Rule::AllOf(self.operands(value, place)?)),
            "anyOf" => Some(Rule::AnyOf(self.operands(value, place)?)),
            "oneOf" => Some(Rule::OneOf(self.operands(value, place)?)),
            "$defs" | "definitions" => self.map(value, place).map(|_| None)?,
            _ => return self.read_rare(keyword, value, place),
        })
    }

    fn read_rare(&mut self, keyword: &str, value: &'a Json, place: &Place<'_>) -> Result<Option<Rule>, Error> {
        let is_alone = || !self.has("additionalProperties") && !IN_PLACE.iter().any(|other| self.has(other));
        Ok(match keyword {
            "unevaluatedProperties" if is_alone() => Some(Rule::AdditionalProperties(self.one(value, place)?)),
            "unevaluatedProperties" => Some(self.opaque("unevaluatedProperties", value, place)?),
            "unevaluatedItems" => Some(self.opaque("unevaluatedItems", value, place)?),
            "not" => Some(self.opaque("not", value, place)?),
            "if" => Some(self.condition(place)?),
            "then" | "else" => self.one(value, place).map(|_| None)?,
            "contains" => Some(self.contains(value, place)?),
            "dependentSchemas" => Some(Rule::Opaque("dependentSchemas", self.map(value, place)?)),
            "dependencies" | "dependentRequired" => self.dependencies(keyword == "dependencies", value, place)?,
            _ => return self.read_plain(keyword, value, place),
        })
    }

    /// Reads a keyword that has no subschema.
    fn read_plain(&self, keyword: &str, value: &Json, place: &Place<'_>) -> Result<Option<Rule>, Error> {
        let text = || value.as_str().ok_or_else(|| place.must_be("a string"));
        let flag = || if let Json::Bool(flag) = value { Ok(*flag) } else { Err(place.must_be("true or false")) };
        Ok(match keyword {
            "type" => Some(Rule::Type(types(value, place)?)),
            "enum" => Some(Rule::Enum(array(value, place)?.iter().cloned().collect())),
            "const" => Some(Rule::Enum(BTreeSet::from([value.clone()]))),
            "required" => Some(Rule::Required(names(value, place)?)),
            "pattern" => Some(Rule::Pattern(text()?.to_owned())),
            "uniqueItems" => flag()?.then_some(Rule::UniqueItems),
            "multipleOf" => {
                let divisor = number(value).filter(|divisor| divisor.sign().is_gt());
                Some(Rule::MultipleOf(divisor.ok_or_else(|| place.must_be("a number above 0"))?))
            }
            "exclusiveMinimum" | "exclusiveMaximum" if self.modifies_bound(value) => flag().map(|_| None)?,
            "minContains" | "maxContains" => count(value, place).map(|_| None)?,
            "title" | "description" | "format" | "$comment" => text().map(|_| None)?,
            _ => self.bound(keyword, value, place)?.map(Rule::Bound),
        })
    }

    /// In draft 4, `exclusiveMinimum` is a flag of `minimum`.
    fn modifies_bound(&self, value: &Json) -> bool {
        self.draft == Draft::Four || (self.draft == Draft::Unknown && matches!(value, Json::Bool(_)))
    }

    /// `None` if `keyword` is no bound, or one that rejects nothing.
    fn bound(&self, keyword: &str, value: &Json, place: &Place<'_>) -> Result<Option<Bound>, Error> {
        let is_set = |flag| member(self.schema, flag) == Some(&Json::Bool(true));
        let keyword = match keyword {
            "minimum" if is_set("exclusiveMinimum") => "exclusiveMinimum",
            "maximum" if is_set("exclusiveMaximum") => "exclusiveMaximum",
            _ => keyword,
        };
        let Some((keyword, types, side)) = BOUNDS.into_iter().find(|bound| bound.0 == keyword) else { return Ok(None) };
        let limit = match types {
            Types::NUMBER => number(value).ok_or_else(|| place.must_be("a number"))?,
            _ => count(value, place)?,
        };
        let is_void = types != Types::NUMBER && side.is_gt() && limit.sign().is_eq();
        Ok((!is_void).then(|| Bound { keyword, types, side, is_exclusive: keyword.starts_with("exclusive"), limit }))
    }

    fn opaque(&mut self, keyword: &'static str, value: &'a Json, place: &Place<'_>) -> Result<Rule, Error> {
        Ok(Rule::Opaque(keyword, BTreeMap::from([(String::new(), self.one(value, place)?)])))
    }

    /// `if`, `then` and `else` are one rule.
    fn condition(&mut self, place: &Place<'_>) -> Result<Rule, Error> {
        let mut nodes = BTreeMap::new();
        for keyword in ["if", "then", "else"] {
            if let Some(value) = member(self.schema, keyword) {
                nodes.insert(keyword.to_owned(), self.one(value, &place.sibling(keyword))?);
            }
        }
        Ok(Rule::Opaque("if", nodes))
    }

    /// The label has the counts, so that a change of them is a change of the rule.
    fn contains(&mut self, value: &'a Json, place: &Place<'_>) -> Result<Rule, Error> {
        let counts = ["minContains", "maxContains"].map(|keyword| member(self.schema, keyword).unwrap_or(&Json::Null));
        let label = format!("{} {}", counts[0], counts[1]);
        Ok(Rule::Opaque("contains", BTreeMap::from([(label, self.one(value, place)?)])))
    }

    fn dependencies(&mut self, takes_schemas: bool, value: &'a Json, place: &Place<'_>) -> Result<Option<Rule>, Error> {
        let mut needed = BTreeMap::new();
        let mut schemas = BTreeMap::new();
        for (name, value) in object(value, place)? {
            if takes_schemas && value.as_array().is_none() {
                schemas.insert(name.clone(), self.one(value, &place.child(name))?);
            } else {
                needed.insert(name.clone(), names(value, &place.child(name))?);
            }
        }
        self.rules.push(Rule::DependentRequired(needed));
        Ok((!schemas.is_empty()).then_some(Rule::Opaque("dependentSchemas", schemas)))
    }

    fn has(&self, keyword: &str) -> bool {
        member(self.schema, keyword).is_some()
    }

    fn one(&mut self, value: &'a Json, place: &Place<'_>) -> Result<NodeId, Error> {
        self.parser.subschema(value, self.resource, place)
    }

    fn list(&mut self, value: &'a Json, place: &Place<'_>) -> Result<Vec<NodeId>, Error> {
        let items = array(value, place)?.iter().enumerate();
        items.map(|(position, item)| self.one(item, &place.child(&position.to_string()))).collect()
    }

    fn operands(&mut self, value: &'a Json, place: &Place<'_>) -> Result<Vec<NodeId>, Error> {
        let nodes = self.list(value, place)?;
        if nodes.is_empty() { Err(place.must_be("an array of at least one schema")) } else { Ok(nodes) }
    }

    fn map(&mut self, value: &'a Json, place: &Place<'_>) -> Result<BTreeMap<String, NodeId>, Error> {
        let mut nodes = BTreeMap::new();
        for (name, value) in object(value, place)? {
            nodes.insert(name.clone(), self.one(value, &place.child(name))?);
        }
        Ok(nodes)
    }
}

fn types(value: &Json, place: &Place<'_>) -> Result<Types, Error> {
    let names = value.as_array().unwrap_or(std::slice::from_ref(value));
    let types = names.iter().try_fold(Types::NONE, |all, name| Some(all | Types::named(name.as_str()?)?));
    let expected = "null, boolean, integer, number, string, array or object in quotes, or an array of them";
    types.filter(|types| *types != Types::NONE).ok_or_else(|| place.must_be(expected))
}

fn names(value: &Json, place: &Place<'_>) -> Result<BTreeSet<String>, Error> {
    let names = value.as_array().and_then(|names| names.iter().map(|name| name.as_str().map(str::to_owned)).collect());
    names.ok_or_else(|| place.must_be("an array of property names"))
}

fn number(value: &Json) -> Option<Number> {
    if let Json::Number(text) = value { Number::parse(text) } else { None }
}

fn count(value: &Json, place: &Place<'_>) -> Result<Number, Error> {
    let count = number(value).filter(|count| count.is_integer() && count.sign().is_ge());
    count.ok_or_else(|| place.must_be("an integer of at least 0"))
}

fn array<'a>(value: &'a Json, place: &Place<'_>) -> Result<&'a [Json], Error> {
    value.as_array().ok_or_else(|| place.must_be("an array"))
}

fn object<'a>(value: &'a Json, place: &Place<'_>) -> Result<&'a [(String, Json)], Error> {
    value.as_object().ok_or_else(|| place.must_be("an object"))
}
