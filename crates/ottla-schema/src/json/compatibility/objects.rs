//! The rules for objects. An object is *open* if it allows properties that it does not declare, which is the default.

use std::collections::{BTreeMap, BTreeSet};

use super::writer::Writer;
use super::{Check, Goal, Outcome};
use crate::json::excerpt;
use crate::json::graph::{Exhausted, Node, NodeId, Rule, text_steps};
use crate::json::types::Types;

impl<'a> Check<'a> {
    /// Checks that the writer's objects have `names`: all objects, or those with the property `given`.
    pub(super) fn required(
        &mut self,
        names: &BTreeSet<String>,
        given: Option<&str>,
        writer: &Writer,
        path: &str,
    ) -> Outcome {
        for name in names {
            self.budget.spend(writer.size() * (text_steps(name) + given.map_or(0, text_steps)))?;
            let is_required = writer.rules(self.writers).any(|rule| match rule {
                Rule::Required(names) => names.contains(name),
                Rule::DependentRequired(all) => {
                    given.and_then(|given| all.get(given)).is_some_and(|it| it.contains(name))
                }
                _ => false,
            });
            if !is_required {
                let condition = given.map(|given| format!(" beside {}", excerpt(given))).unwrap_or_default();
                let problem = format!("the reader requires the property{condition}, and the writer may omit it");
                self.report(&child(path, name), "REQUIRED_PROPERTY_ADDED", &problem, "make it optional in the reader")?;
            }
        }
        Ok(())
    }

    pub(super) fn property(&mut self, name: &str, reader: NodeId, writer: &Writer, path: &str) -> Outcome {
        let written = self.written_property(name, writer)?;
        if writer.parts(self.writers).any(|part| part.property(name).is_some()) {
            return self.push(reader, written, child(path, name));
        }
        if self.holds(reader, &written)? {
            return Ok(());
        }

        for part in writer.parts(self.writers) {
            let matching = part.matching(name, &mut self.budget)?;
            if matching.is_undecided || !matching.nodes.is_empty() {
                let problem = "the writer's patternProperties allow this name, with values that the reader rejects";
                let remedy = "choose another name, or let the reader accept those values";
                return self.report(&child(path, name), "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", problem, remedy);
            }
        }
        self.report(
            &child(path, name),
            "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
            "only the reader declares the property, but the writer's object is open, so its records may already have a \
             property of this name with a value that the reader rejects; that holds for an optional property too",
            "optional properties can be added to an object that has \"additionalProperties\": false in the writer; to \
             close an object that is open, register one version with the level NONE",
        )
    }

    pub(super) fn pattern_property(&mut self, pattern: &str, reader: NodeId, writer: &Writer, path: &str) -> Outcome {
        self.budget.spend(writer.size() * text_steps(pattern))?;
        let pattern_path = format!("{path}./{}/", excerpt(pattern));
        let same = Vec::from_iter(writer.parts(self.writers).filter_map(|part| part.patterns()?.get(pattern).copied()));
        if !same.is_empty() {
            return self.push_part(reader, same, pattern_path);
        }
        for name in self.declared(writer)? {
            if self.budget.is_match(pattern, name)? != Some(false) {
                let written = self.written_property(name, writer)?;
                self.push(reader, written, child(path, name))?;
            }
        }
        self.undeclared(reader, None, writer, &pattern_path)
    }

    pub(super) fn additional_properties(&mut self, reader: NodeId, goal: &Goal, path: &str) -> Outcome {
        let object = &self.readers[goal.reader];
        let alike = goal.writer.parts(self.writers).filter(|part| declare_the_same(object, part));
        let same = Vec::from_iter(alike.filter_map(Node::additional_properties));
        if !same.is_empty() {
            return self.rest(reader, same, &format!("{path}.*"));
        }
        for name in self.declared(&goal.writer)?.into_iter().filter(|name| object.property(name).is_none()) {
            if !object.matching(name, &mut self.budget)?.nodes.is_empty() {
                continue;
            }
            let written = self.written_property(name, &goal.writer)?;
            if self.readers[reader].types == Types::NONE && written.types != Types::NONE {
                let problem = "the writer may write the property, and the reader's object is closed and lacks it";
                let remedy = "keep it in the reader as an optional property";
                self.report(&child(path, name), "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL", problem, remedy)?;
            } else {
                self.push(reader, written, child(path, name))?;
            }
        }
        self.undeclared(reader, object.patterns(), &goal.writer, &format!("{path}.*"))
    }

    pub(super) fn property_names(&mut self, reader: NodeId, writer: &Writer, path: &str) -> Outcome {
        let rules = writer.rules(self.writers);
        let nodes = rules.filter_map(|rule| if let Rule::PropertyNames(node) = rule { Some(*node) } else { None });
        let names = self.writer_of(nodes)?.of_types(Types::STRING);
        self.push(reader, names, format!("{path} (the names of its properties)"))
    }

    /// Checks that `reader` accepts the properties that the writer does not declare, except those that match `exempt`.
    fn undeclared(
        &mut self,
        reader: NodeId,
        exempt: Option<&BTreeMap<String, NodeId>>,
        writer: &Writer,
        path: &str,
    ) -> Outcome {
        let object = writer.parts(self.writers).find(|part| part.additional_properties().is_some());
        for (pattern, node) in object.and_then(Node::patterns).into_iter().flatten() {
            if !exempt.is_some_and(|exempt| exempt.contains_key(pattern)) {
                self.push_part(reader, [*node], path.to_owned())?;
            }
        }
        self.rest(reader, Vec::from_iter(object.and_then(Node::additional_properties)), path)
    }

    /// Checks that `reader` accepts what the writer's `additionalProperties` allow.
    fn rest(&mut self, reader: NodeId, additional: Vec<NodeId>, path: &str) -> Outcome {
        let written = self.writer_of(additional)?;
        if self.readers[reader].types != Types::NONE || written.types == Types::NONE {
            return self.push(reader, written, path.to_owned());
        }
        let problem = "the writer's object is open, so it may have properties that the reader forbids";
        let remedy = "leave the reader's object open, or register this version with the level NONE";
        self.report(path, "ADDITIONAL_PROPERTIES_REMOVED", problem, remedy)
    }

    /// The names of the writer's properties.
    fn declared(&mut self, writer: &Writer) -> Result<BTreeSet<&'a str>, Exhausted> {
        self.budget.spend(writer.steps(self.writers))?;
        Ok(writer
            .parts(self.writers)
            .filter_map(Node::properties)
            .flat_map(BTreeMap::keys)
            .map(String::as_str)
            .collect())
    }

    /// The values that the writer may give the property `name`.
    fn written_property(&mut self, name: &str, writer: &Writer) -> Result<Writer, Exhausted> {
        self.budget.spend(writer.size() * text_steps(name))?;
        let mut nodes = Vec::new();
        for part in writer.parts(self.writers) {
            nodes.extend(part.applying_to(name, &mut self.budget)?);
        }
        self.writer_of(nodes)
    }
}

/// True if the same properties are additional for both objects.
fn declare_the_same(a: &Node, b: &Node) -> bool {
    [Node::properties, Node::patterns].iter().all(|declared| {
        let names = |object| declared(object).into_iter().flat_map(BTreeMap::keys);
        names(a).eq(names(b))
    })
}

fn child(path: &str, name: &str) -> String {
    format!("{path}.{}", excerpt(name))
}
