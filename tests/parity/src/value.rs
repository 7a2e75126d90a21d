//! [`Value`]: a message, or the lines of a tool, as a tree. `yaml` has its text.

use std::borrow::Cow;
use std::error::Error;
use std::str::FromStr;

use anyhow::{Context as _, Result};
use indexmap::IndexMap;

/// The fields of a structure. They keep their order, which equality ignores.
pub(crate) type Fields = IndexMap<String, Value>;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Value {
    Null,
    Bool(bool),
    Int(i64),
    Float(f64),
    Text(String),
    List(Vec<Value>),
    Struct(Fields),
}

impl Value {
    /// The answer of a step that has none.
    pub(crate) const NOTHING: Value = Value::List(Vec::new());

    /// The field with this name, or null.
    pub(crate) fn get(&self, name: &str) -> &Value {
        self.field(name).unwrap_or(&Value::Null)
    }

    pub(crate) fn field(&self, name: &str) -> Option<&Value> {
        match self {
            Value::Struct(fields) => fields.get(name),
            _ => None,
        }
    }

    /// The first field with this name at any depth, or null.
    pub(crate) fn find(&self, name: &str) -> &Value {
        self.find_all(name).first().unwrap_or(&&Value::Null)
    }

    /// All fields with this name, at any depth.
    pub(crate) fn find_all(&self, name: &str) -> Vec<&Value> {
        self.field(name).into_iter().chain(self.children().flat_map(|child| child.find_all(name))).collect()
    }

    /// The elements of a list. Other values have none.
    pub(crate) fn elements(&self) -> &[Value] {
        match self {
            Value::List(elements) => elements,
            _ => &[],
        }
    }

    /// The fields of a structure. Other values have none.
    pub(crate) fn fields(&self) -> impl Iterator<Item = (&String, &Value)> {
        let fields = match self {
            Value::Struct(fields) => Some(fields),
            _ => None,
        };
        fields.into_iter().flatten()
    }

    /// The elements of a list, or the values of a structure.
    pub(crate) fn children(&self) -> impl Iterator<Item = &Value> {
        self.elements().iter().chain(self.fields().map(|(_, value)| value))
    }

    /// A text without quotes, or any other value as it is printed.
    pub(crate) fn text(&self) -> Cow<'_, str> {
        match self {
            Value::Text(text) => text.into(),
            other => other.to_string().into(),
        }
    }

    /// The value as a number or a boolean, whether or not it was quoted.
    pub(crate) fn to<T: FromStr<Err: Error + Send + Sync + 'static>>(&self) -> Result<T> {
        self.text().parse().with_context(|| format!("read {self} as {}", std::any::type_name::<T>()))
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Value {
        Value::Text(text.to_owned())
    }
}

impl FromIterator<Value> for Value {
    fn from_iter<I: IntoIterator<Item = Value>>(elements: I) -> Value {
        Value::List(elements.into_iter().collect())
    }
}
