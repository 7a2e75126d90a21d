//! Random Avro schemas for tests. The proof `avro-compatibility` includes this file too.
//!
//! Every decision is a hash of the seed and of its place in the schema. A variant changes a few decisions and leaves the
//! others, so the variants of a seed are like versions of one schema, and each is valid.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use serde_json::{Value, json};

const PRIMITIVES: [&str; 8] = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];
const NAMESPACES: [&str; 3] = ["shop", "shop.orders", "crm"];
const NAMES: [&str; 5] = ["A", "B", "C", "D", "E"];
const LOGICAL_TYPES: [(&str, &str); 7] = [
    ("int", "date"),
    ("int", "time-millis"),
    ("long", "timestamp-millis"),
    ("long", "local-timestamp-nanos"),
    ("long", "unknown"),
    ("bytes", "decimal"),
    ("string", "uuid"),
];

/// The text of a schema. The variant 0 has no changes.
pub(crate) fn schema(seed: u64, variant: u64) -> String {
    let mut generator = Generator { seed, variant, defined: BTreeSet::new() };
    let root = match hash(seed) % 4 {
        0 => generator.any("", "", 0),
        _ => generator.named("", "", true),
    };
    root.to_string()
}

/// A number that depends only on `value`.
pub(crate) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

struct Generator {
    seed: u64,
    variant: u64,
    defined: BTreeSet<String>,
}

impl Generator {
    /// A number below `count`.
    fn choose(&self, place: &str, decision: &str, count: usize) -> usize {
        let rarity = 6 << (self.seed % 4);
        let is_changed = hash((self.seed, self.variant, place, decision, "changed")).is_multiple_of(rarity);
        hash((self.seed, if is_changed { self.variant } else { 0 }, place, decision)) as usize % count
    }

    fn any(&mut self, place: &str, namespace: &str, depth: usize) -> Value {
        if self.choose(place, "union", 3) > 0 {
            return self.branch(place, namespace, depth);
        }
        // The first branch is the type that the place has without a union.
        let mut names = BTreeSet::new();
        let mut branches = Vec::new();
        for position in 0..1 + self.choose(place, "branches", 4) {
            let place = format!("{place}{}", "|".repeat(position));
            let defined = self.defined.clone();
            let branch = self.branch(&place, namespace, depth);
            if names.insert(self.branch_name(&place, &branch)) {
                branches.push(branch);
            } else {
                self.defined = defined;
            }
        }
        Value::Array(branches)
    }

    fn branch_name(&self, place: &str, branch: &Value) -> String {
        match branch.as_str().or(branch["type"].as_str()) {
            Some(keyword) if PRIMITIVES.contains(&keyword) || ["array", "map"].contains(&keyword) => keyword.to_owned(),
            _ => format!("{:?}", self.name(self.slot(place))),
        }
    }

    fn branch(&mut self, place: &str, namespace: &str, depth: usize) -> Value {
        let primitive = PRIMITIVES[self.choose(place, "primitive", PRIMITIVES.len())];
        match self.choose(place, "kind", 12) {
            0 if depth < 2 => json!({"type": "array", "items": self.any(&format!("{place}[]"), namespace, depth + 1)}),
            1 if depth < 2 => json!({"type": "map", "values": self.any(&format!("{place}{{}}"), namespace, depth + 1)}),
            2..=5 => self.named(place, namespace, false),
            6 => {
                let (underlying, logical) = LOGICAL_TYPES[self.choose(place, "logical", LOGICAL_TYPES.len())];
                json!({"type": underlying, "logicalType": logical, "precision": 9, "scale": self.choose(place, "scale", 3)})
            }
            7 => json!({"type": primitive}),
            _ => json!(primitive),
        }
    }

    /// One of the few named types of the schema. They are few so that they are used twice, and within themselves.
    fn slot(&self, place: &str) -> usize {
        self.choose(place, "slot", NAMES.len())
    }

    /// The namespace and the name. Two slots can share one or both.
    fn name(&self, slot: usize) -> (&'static str, &'static str) {
        let place = format!("#{slot}");
        let name = NAMES[(slot + self.choose(&place, "name", 4) / 3) % NAMES.len()];
        (NAMESPACES[self.choose(&place, "namespace", NAMESPACES.len())], name)
    }

    fn named(&mut self, place: &str, enclosing: &str, is_record: bool) -> Value {
        let slot = self.slot(place);
        let (namespace, name) = self.name(slot);
        let full_name = format!("{namespace}.{name}");
        let can_be_short = namespace == enclosing && self.choose(place, "short", 2) == 0;
        if !self.defined.insert(full_name.clone()) {
            return json!(if can_be_short { name } else { &full_name });
        }
        let place = &format!("#{slot}");
        let mut definition = match self.choose(place, "definition", 5) {
            0 if !is_record => json!({"type": "fixed", "size": 1 + self.choose(place, "size", 3)}),
            1 | 2 if !is_record => self.enumeration(place),
            _ => json!({"type": "record", "fields": self.fields(place, namespace)}),
        };
        let is_split = self.choose(place, "split", 2) == 0;
        definition["name"] = json!(if can_be_short || is_split { name } else { &full_name });
        if is_split {
            definition["namespace"] = json!(namespace);
        }
        let alias = NAMES[(slot + self.choose(place, "alias", 2)) % NAMES.len()];
        match self.choose(place, "aliases", 4) {
            0 => definition["aliases"] = json!([alias]),
            1 => definition["aliases"] = json!(NAMESPACES.map(|namespace| format!("{namespace}.{alias}"))),
            _ => definition["doc"] = json!("a \"doc\" // with é\n"),
        }
        definition
    }

    fn enumeration(&self, place: &str) -> Value {
        let optional = ["X", "Y", "Z"].into_iter().filter(|symbol| self.choose(place, symbol, 2) == 0);
        let mut definition = json!({"type": "enum", "symbols": optional.chain(["OTHER"]).collect::<Vec<_>>()});
        if self.choose(place, "default", 3) == 0 {
            definition["default"] = json!("OTHER");
        }
        definition
    }

    fn fields(&mut self, record: &str, namespace: &str) -> Vec<Value> {
        let mut fields = Vec::new();
        let first = self.choose(record, "first", 4);
        for position in 0..4 {
            let number = (first + position) % 4;
            let place = &format!("{record}.{number}");
            if self.choose(place, "present", 3) == 0 {
                continue;
            }
            let names = [format!("f{number}"), format!("g{number}")];
            let name = self.choose(place, "name", 2);
            let mut field = json!({"name": names[name], "type": self.any(place, namespace, 0)});
            if self.choose(place, "aliases", 2) == 0 {
                field["aliases"] = json!([names[1 - name]]);
            }
            // Compatibility depends only on the presence of a default.
            if self.choose(place, "default", 2) == 0 {
                field["default"] = Value::Null;
            }
            fields.push(field);
        }
        fields
    }
}
