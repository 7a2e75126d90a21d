//! Builds the [`Graph`] of a document and its imports: finds the subschemas and their names, resolves `$ref`, and
//! rejects cycles. `keywords.rs` reads the keywords of one subschema.

use std::collections::BTreeMap;

use super::graph::{Graph, Node, NodeId, Rule};
use super::keywords::{self, Draft};
use super::types::Types;
use super::{excerpt, uri};
use crate::Error;
use crate::json_value::Json;

/// The most subschemas of a schema with its imports. Three bytes of text make one, which takes far more memory.
const SUBSCHEMAS_MAX: usize = 100_000;

/// The most [`Node::steps`] of all subschemas. A `$ref` can point into a `const` or `enum`, whose rest is then copied
/// again at each level.
const RULE_STEPS_MAX: usize = 2_000_000;

/// The longest URI without its fragment. Each relative `$id` and `$ref` copies its base.
const URI_BYTES_MAX: usize = 1024;

/// Builds the graph. All values are canonical.
pub(super) fn graph(document: &Json, imports: &[(String, Json)]) -> Result<Graph, Error> {
    let mut parser = Parser::default();
    let root = parser.documents(document, imports)?;
    let links = parser.link()?;
    let mut nodes = parser.nodes;
    let Err(mut cycle) = narrow_types(&mut nodes) else { return Ok(Graph { nodes, root }) };
    cycle.sort_unstable();
    let link = links.iter().find(|link| cycle.binary_search(&link.node).is_ok());
    let target = excerpt(link.map_or("", |link| link.target));
    Err(Error(format!("the $ref \"{target}\" leads back to itself without entering a property or an item")))
}

/// The position of the import that each reference to one means, by the address of the reference's text.
pub(super) fn imported_targets(
    document: &Json,
    imports: &[(String, Json)],
) -> Result<BTreeMap<*const str, usize>, Error> {
    let mut parser = Parser::default();
    parser.documents(document, imports)?;

    let mut targets = BTreeMap::new();
    for link in parser.link()? {
        let name = link.target.split('#').next().filter(|name| !name.is_empty());
        let Some(resource) = name.and_then(|name| parser.resource_named(name, link.resource)) else { continue };
        let Resource { root, document, .. } = parser.resources[resource];
        if imports.get(document).is_some_and(|(_, import)| std::ptr::eq(import, root)) {
            targets.insert(std::ptr::from_ref(link.target), document);
        }
    }
    Ok(targets)
}

#[derive(Default)]
pub(super) struct Parser<'a> {
    nodes: Vec<Node>,
    /// The sum of their steps.
    steps: usize,
    /// The node and the resource of each value that has been read as a subschema.
    read: BTreeMap<*const Json, (NodeId, ResourceId)>,
    resources: Vec<Resource<'a>>,
    /// The key also has the position of the document, because two versions of an import may share a name or an `$id`.
    resources_by_uri: BTreeMap<(String, usize), ResourceId>,
    anchors: BTreeMap<(ResourceId, &'a str), NodeId>,
    unresolved: Vec<Link<'a>>,
}

pub(super) type ResourceId = usize;

/// A document, or a subschema with an `$id`. It is the base of the references in it.
struct Resource<'a> {
    uri: String,
    root: &'a Json,
    document: usize,
    draft: Draft,
}

/// A `$ref`, or one of its dynamic kinds.
struct Link<'a> {
    node: NodeId,
    resource: ResourceId,
    keyword: &'static str,
    target: &'a str,
}

/// The JSON pointer of a value, for errors.
pub(super) struct Place<'p> {
    parent: Option<&'p Place<'p>>,
    token: &'p str,
}

impl<'a> Parser<'a> {
    /// Reads the imports and then `document`, whose node it returns.
    fn documents(&mut self, document: &'a Json, imports: &'a [(String, Json)]) -> Result<NodeId, Error> {
        let mut root = 0;
        let imports = imports.iter().map(|(name, import)| (name.as_str(), import));
        for (position, (name, value)) in imports.chain([("", document)]).enumerate() {
            let resource = self.add_resource(uri::join("", name), value, position, Draft::Unknown)?;
            self.resources_by_uri.insert((name.to_owned(), position), resource);
            root = self.subschema(value, resource, &Place { parent: None, token: &format!("{name}#") })?;
        }
        Ok(root)
    }

    /// Reads `value` and the subschemas in it. [`Json::parse`] has bounded the depth.
    pub(super) fn subschema(&mut self, value: &'a Json, outer: ResourceId, place: &Place<'_>) -> Result<NodeId, Error> {
        if let Some((node, _)) = self.read.get(&std::ptr::from_ref(value)) {
            return Ok(*node);
        }
        let node = self.nodes.len();
        if node == SUBSCHEMAS_MAX {
            return Err(Error(format!("the schema has more than {SUBSCHEMAS_MAX} subschemas")));
        }
        self.nodes.push(Node::new(Vec::new()));
        let resource = self.identify(value, node, outer, place)?;
        self.read.insert(value, (node, resource));
        let draft = self.resources[resource].draft;
        let rules = keywords::rules(self, value, resource, draft, place)?;
        for keyword in ["$ref", "$dynamicRef", "$recursiveRef"] {
            let target = text(value, keyword, place)?;
            self.unresolved.extend(target.map(|target| Link { node, resource, keyword, target }));
        }
        self.nodes[node] = Node::new(rules);
        self.steps += self.nodes[node].steps;
        if self.steps > RULE_STEPS_MAX {
            return Err(Error(format!("the schema has more than {RULE_STEPS_MAX} keywords, names and values")));
        }
        Ok(node)
    }

    /// Notes the names that `value` gives itself, and returns the resource to which it belongs.
    fn identify(
        &mut self,
        value: &'a Json,
        node: NodeId,
        outer: ResourceId,
        place: &Place<'_>,
    ) -> Result<ResourceId, Error> {
        let draft = text(value, "$schema", place)?.map_or(self.resources[outer].draft, Draft::of);
        let id = text(value, if draft == Draft::Four { "id" } else { "$id" }, place)?.unwrap_or_default();
        let (name, fragment) = id.split_once('#').unwrap_or((id, ""));
        let mut resource = outer;
        if !name.is_empty() {
            let Resource { uri: base, document, .. } = &self.resources[outer];
            resource = self.add_resource(uri::join(base, name), value, *document, draft)?;
        }
        if std::ptr::eq(self.resources[outer].root, value) {
            // A document begins as a resource before its `$schema` is known.
            self.resources[outer].draft = draft;
        }
        let anchors = [Some(fragment), text(value, "$anchor", place)?, text(value, "$dynamicAnchor", place)?];
        for anchor in anchors.into_iter().flatten().filter(|anchor| !anchor.is_empty()) {
            self.anchors.entry((resource, anchor)).or_insert(node);
        }
        Ok(resource)
    }

    fn add_resource(
        &mut self,
        uri: String,
        root: &'a Json,
        document: usize,
        draft: Draft,
    ) -> Result<ResourceId, Error> {
        if uri.len() > URI_BYTES_MAX {
            return Err(Error(format!("the URI {} is longer than {URI_BYTES_MAX} bytes", excerpt(&uri))));
        }
        let resource = self.resources.len();
        self.resources_by_uri.entry((uri.clone(), document)).or_insert(resource);
        self.resources.push(Resource { uri, root, document, draft });
        Ok(resource)
    }

    /// Resolves all references, and returns them. A target below an unknown keyword is read only now, and may add more.
    fn link(&mut self) -> Result<Vec<Link<'a>>, Error> {
        let mut resolved = Vec::new();
        while let Some(link) = self.unresolved.pop() {
            let target = self.target(&link)?;
            let node = &mut self.nodes[link.node];
            node.steps += 1;
            node.rules.push(match link.keyword {
                "$ref" => Rule::Ref(target),
                dynamic => Rule::Opaque(dynamic, BTreeMap::from([(String::new(), target)])),
            });
            resolved.push(link);
        }
        Ok(resolved)
    }

    fn target(&mut self, link: &Link<'a>) -> Result<NodeId, Error> {
        let error = |problem: &str| Error(format!("the {} \"{}\" {problem}", link.keyword, excerpt(link.target)));
        let (name, fragment) = link.target.split_once('#').unwrap_or((link.target, ""));
        let resource = self.resource_named(name, link.resource).ok_or_else(|| {
            error("is neither an $id nor the name of a reference; register that schema, and add it to the references")
        })?;
        let fragment = uri::percent_decoded(fragment).unwrap_or_else(|| fragment.to_owned());
        if !fragment.is_empty() && !fragment.starts_with('/') {
            return self.anchors.get(&(resource, fragment.as_str())).copied().ok_or_else(|| error("names no anchor"));
        }
        let value = uri::follow(self.resources[resource].root, &fragment).ok_or_else(|| error("points to nothing"))?;
        self.subschema(value, resource, &Place { parent: None, token: link.target })
    }

    /// Finds a resource by its URI, or an import by its name as written. The nearest document before `from` wins.
    fn resource_named(&self, name: &str, from: ResourceId) -> Option<ResourceId> {
        if name.is_empty() {
            return Some(from);
        }
        let Resource { uri: base, document, .. } = &self.resources[from];
        let find = |uri: String| self.resources_by_uri.range((uri.clone(), 0)..=(uri, *document)).next_back();
        let (_, resource) = find(uri::join(base, name)).or_else(|| find(name.to_owned()))?;
        // An import's own `$id` replaces its name as the base.
        self.read.get(&std::ptr::from_ref(self.resources[*resource].root)).map(|(_, resource)| *resource)
    }
}

impl<'p> Place<'p> {
    pub(super) fn child(&'p self, token: &'p str) -> Place<'p> {
        Place { parent: Some(self), token }
    }

    pub(super) fn sibling(&self, token: &'p str) -> Place<'p> {
        Place { parent: self.parent, token }
    }

    /// The error for a value at this place that is not `expected`.
    pub(super) fn must_be(&self, expected: &str) -> Error {
        let places = std::iter::successors(Some(self), |place| place.parent);
        let mut tokens: Vec<String> = places.map(|place| excerpt(place.token)).collect();
        tokens.reverse();
        Error(format!("{} must be {expected}", tokens.join("/")))
    }
}

fn text<'a>(object: &'a Json, keyword: &str, place: &Place<'_>) -> Result<Option<&'a str>, Error> {
    let value = uri::member(object, keyword);
    value.map(|value| value.as_str().ok_or_else(|| place.child(keyword).must_be("a string"))).transpose()
}

/// Sets the `types` of each node after those of its operands. Errors: the nodes of a cycle, which no validator leaves.
fn narrow_types(nodes: &mut [Node]) -> Result<(), Vec<NodeId>> {
    let operands = |node: &Node| node.rules.iter().flat_map(Rule::operands).copied().collect::<Vec<_>>();
    let mut waiting_for: Vec<Vec<NodeId>> = nodes.iter().map(operands).collect();
    let mut is_begun = vec![false; nodes.len()];
    let mut is_done = vec![false; nodes.len()];
    for start in 0..nodes.len() {
        // A chain of references can be longer than the thread's stack allows.
        let mut stack = vec![start];
        while let Some(&node) = stack.last() {
            is_begun[node] = true;
            match waiting_for[node].pop() {
                Some(operand) if is_done[operand] => {}
                Some(operand) if is_begun[operand] => {
                    return Err(stack.into_iter().skip_while(|node| *node != operand).collect());
                }
                Some(operand) => stack.push(operand),
                None => {
                    nodes[node].types = nodes[node].rules.iter().fold(Types::ALL, |all, rule| all & types(rule, nodes));
                    is_done[node] = true;
                    stack.pop();
                }
            }
        }
    }
    Ok(())
}

/// The types of the values that can satisfy `rule`.
fn types(rule: &Rule, nodes: &[Node]) -> Types {
    let operands = rule.operands().iter().map(|operand| nodes[*operand].types);
    match rule {
        Rule::Type(types) => *types,
        Rule::Enum(values) => values.iter().map(Types::of).fold(Types::NONE, |all, types| all | types),
        Rule::AnyOf(_) | Rule::OneOf(_) => operands.fold(Types::NONE, |all, types| all | types),
        _ => operands.fold(Types::ALL, |all, types| all & types),
    }
}
