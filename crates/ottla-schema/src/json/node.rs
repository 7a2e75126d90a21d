//! [`Node`]: a value of a [`Document`], as the library `jsonschema` reads it.
//!
//! The library cannot be stopped. So each look at a node spends the document's allowance, and once that is used up, all arrays,
//! objects and strings seem empty. The check then ends at once, with a verdict that must be ignored.

use std::borrow::Cow;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::ControlFlow;

use jsonschema::JsonType;
use jsonschema::json::{self, Array as _, Node as _, NodeIdentity, Object as _, cmp};
use serde_json::{Number, Value};

use super::document::Document;
use crate::allowance::Allowance;

/// The bytes of a string or a number that take one step to read.
const BYTES_PER_STEP: usize = 8;

/// The longest value that an error may hold a copy of.
const COPY_BYTES_MAX: usize = 256;

/// The name of this representation for the library.
pub(super) struct InPlace;

#[derive(Clone, Copy)]
pub(super) struct Node<'a> {
    document: &'a Document<'a>,
    token: usize,
}

pub(super) struct Array<'a>(Node<'a>);

pub(super) struct Object<'a>(Node<'a>);

/// The items of an array, or the keys of an object.
pub(super) struct Children<'a> {
    parent: Node<'a>,
    next: usize,
}

impl<'a> Node<'a> {
    pub(super) fn root(document: &'a Document<'a>) -> Node<'a> {
        Node { document, token: 0 }
    }

    pub(super) fn allowance(self) -> &'a Allowance {
        self.document.allowance
    }

    pub(super) fn size_in_bytes(self) -> usize {
        self.document.size_in_bytes(self.token)
    }

    /// The keys of an object; none for any other value.
    pub(super) fn keys(self) -> impl Iterator<Item = Node<'a>> {
        self.as_object().into_iter().flat_map(|object| object.0.children())
    }

    /// The values in an array or an object.
    pub(super) fn values(self) -> impl Iterator<Item = Node<'a>> {
        self.as_array().into_iter().flat_map(|array| array.elements()).chain(self.keys().map(Node::value_of_key))
    }

    pub(super) fn value_of_key(self) -> Node<'a> {
        Node { token: self.token + 1, ..self }
    }

    /// The value of a string, such as a key.
    pub(super) fn text(self) -> Cow<'a, str> {
        if self.pay_for_text() { self.document.string(self.token) } else { Cow::Borrowed("") }
    }

    fn kind(self) -> u8 {
        // The next iteration or text notices a failure.
        let _ = self.allowance().spend(1);
        self.document.kind(self.token)
    }

    fn pay_for_text(self) -> bool {
        self.allowance().spend(1 + self.document.scalar(self.token).len() / BYTES_PER_STEP).is_ok()
    }

    fn children(self) -> Children<'a> {
        Children { parent: self, next: self.token + 1 }
    }

    /// The members of an object, by name.
    fn sorted_members(self) -> Vec<(Cow<'a, str>, Node<'a>)> {
        let mut members = Vec::from_iter(Object(self).members());
        members.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        members
    }

    fn equals(self, other: Node<'_>) -> bool {
        match (self.json_type(), other.json_type()) {
            (JsonType::String, JsonType::String) => self.text() == other.text(),
            (JsonType::Number, JsonType::Number) => {
                self.as_number().zip(other.as_number()).is_some_and(|(a, b)| cmp::equal_numbers(&a, &b))
            }
            (JsonType::Array, JsonType::Array) => {
                self.children().count() == other.children().count()
                    && self.children().zip(other.children()).all(|(a, b)| a.equals(b))
            }
            (JsonType::Object, JsonType::Object) => {
                let (own, others) = (self.sorted_members(), other.sorted_members());
                own.len() == others.len() && own.iter().zip(&others).all(|(a, b)| a.0 == b.0 && a.1.equals(b.1))
            }
            _ => self.kind() == other.kind(),
        }
    }

    /// A hash that equal values share.
    fn fingerprint(self) -> u64 {
        let mut hasher = DefaultHasher::new();
        match self.json_type() {
            JsonType::String => self.text().hash(&mut hasher),
            // Adding zero makes -0 positive.
            JsonType::Number => {
                self.as_number().and_then(|it| it.as_f64()).map(|it| (it + 0.0).to_bits()).hash(&mut hasher)
            }
            JsonType::Array => self.children().for_each(|item| item.fingerprint().hash(&mut hasher)),
            JsonType::Object => {
                self.sorted_members()
                    .into_iter()
                    .for_each(|(name, value)| (name, value.fingerprint()).hash(&mut hasher));
            }
            _ => self.kind().hash(&mut hasher),
        }
        hasher.finish()
    }
}

impl<'a> Iterator for Children<'a> {
    type Item = Node<'a>;

    fn next(&mut self) -> Option<Node<'a>> {
        let Node { document, token: parent } = self.parent;
        let has_keys = document.kind(parent) == b'{';
        while self.next < document.after(parent) && document.allowance.spend(1).is_ok() {
            let token = self.next;
            self.next = document.after(token + usize::from(has_keys));
            if !(has_keys && document.is_replaced(token)) {
                return Some(Node { document, token });
            }
        }
        None
    }
}

impl json::Json for InPlace {
    type Node<'a> = Node<'a>;
    type PreparedKey = String;
    type StringBuffer = ();

    // A lookup goes through the members, so one pass over them beats any number of lookups.
    const KEYS_PER_LOOKUP: usize = 1 << 16;
    const MEMBERS_PER_PROPERTY: usize = 1 << 16;
    const ACYCLIC: bool = true;

    fn prepare_key(key: &str) -> String {
        key.to_owned()
    }

    fn with_string_node<T>(_: &mut (), string: &str, visit: impl FnOnce(Node<'_>) -> T) -> T {
        let (text, allowance) = (Value::from(string).to_string(), Allowance::default());
        let document = Document::read(&text, &allowance).expect("one string is within all limits");
        visit(Node::root(&document))
    }
}

impl<'a> json::Node<'a, InPlace> for Node<'a> {
    type Object = Object<'a>;
    type Array = Array<'a>;
    type Number = Number;

    fn as_object(&self) -> Option<Object<'a>> {
        (self.kind() == b'{').then_some(Object(*self))
    }

    fn as_array(&self) -> Option<Array<'a>> {
        (self.kind() == b'[').then_some(Array(*self))
    }

    fn as_string(&self) -> Option<Cow<'a, str>> {
        (self.kind() == b'"').then(|| self.text())
    }

    fn as_number(&self) -> Option<Number> {
        let parse = || self.pay_for_text().then(|| crate::json_value::number_of(self.document.scalar(self.token)))?;
        self.is_number().then(|| parse().unwrap_or(Number::from(0)))
    }

    fn as_boolean(&self) -> Option<bool> {
        Some(self.kind()).filter(|kind| matches!(kind, b't' | b'f')).map(|kind| kind == b't')
    }

    fn is_null(&self) -> bool {
        self.kind() == b'n'
    }

    fn is_number(&self) -> bool {
        self.json_type() == JsonType::Number
    }

    fn json_type(&self) -> JsonType {
        match self.kind() {
            b'{' => JsonType::Object,
            b'[' => JsonType::Array,
            b'"' => JsonType::String,
            b't' | b'f' => JsonType::Boolean,
            b'n' => JsonType::Null,
            _ => JsonType::Number,
        }
    }

    fn equals_value(&self, expected: &Value) -> bool {
        match expected {
            Value::Null => self.is_null(),
            Value::Bool(expected) => self.as_boolean() == Some(*expected),
            Value::Number(expected) => self.as_number().is_some_and(|number| cmp::equal_numbers(&number, expected)),
            Value::String(expected) => self.as_string().is_some_and(|text| text == expected.as_str()),
            Value::Array(expected) => self.as_array().is_some_and(|array| {
                array.len() == expected.len() && array.elements().zip(expected).all(|(item, it)| item.equals_value(it))
            }),
            Value::Object(expected) => self.as_object().is_some_and(|object| {
                let is_expected = |(name, value): (Cow<'_, str>, Node<'_>)| {
                    expected.get(&*name).is_some_and(|it| value.equals_value(it))
                };
                object.len() == expected.len() && object.members().all(is_expected)
            }),
        }
    }

    /// Only errors ask for this, and their messages leave values out. So all but short strings are null.
    fn to_value(&self) -> Cow<'a, Value> {
        let text = (self.size_in_bytes() <= COPY_BYTES_MAX).then(|| self.as_string()).flatten();
        Cow::Owned(text.map_or(Value::Null, Value::from))
    }

    fn identity(&self) -> Option<NodeIdentity> {
        Some(NodeIdentity::new(self.document.address(self.token)))
    }
}

impl<'a> json::Object<'a, InPlace> for Object<'a> {
    type Node = Node<'a>;
    type MemberName = Cow<'a, str>;
    type MembersIter = std::iter::Map<Children<'a>, fn(Node<'a>) -> (Cow<'a, str>, Node<'a>)>;

    fn len(&self) -> usize {
        self.0.children().count()
    }

    fn get(&self, name: &String) -> Option<Node<'a>> {
        self.0.children().find(|key| key.text() == name.as_str()).map(Node::value_of_key)
    }

    fn members(&self) -> Self::MembersIter {
        let member: fn(Node<'a>) -> (Cow<'a, str>, Node<'a>) = |key| (key.text(), key.value_of_key());
        self.0.children().map(member)
    }

    fn try_for_each_name_node<B>(&self, _: &mut (), visit: impl FnMut(Node<'_>) -> ControlFlow<B>) -> ControlFlow<B> {
        self.0.children().try_for_each(visit)
    }
}

impl<'a> json::Array<'a, InPlace> for Array<'a> {
    type Node = Node<'a>;
    type ElementsIter = Children<'a>;

    fn len(&self) -> usize {
        self.0.children().count()
    }

    fn elements(&self) -> Children<'a> {
        self.0.children()
    }

    fn is_unique(&self) -> bool {
        let mut items = Vec::from_iter(self.elements().map(|item| (item.fingerprint(), item.token)));
        items.sort_unstable();

        let node = |token| Node { token, ..self.0 };
        let differ = |a, b| self.0.allowance().spend(1).is_ok() && !node(a).equals(node(b));
        items.chunk_by(|a, b| a.0 == b.0).all(|alike| {
            (1..alike.len()).all(|later| alike[..later].iter().all(|earlier| differ(earlier.1, alike[later].1)))
        })
    }
}
