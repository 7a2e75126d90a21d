//! [`Validator`]: checks records, with the library `jsonschema`. It is built without access to files and the network.

use std::collections::BTreeSet;
use std::sync::Arc;

use jsonschema::json::Node as _;
use jsonschema::paths::LocationSegment;
use jsonschema::{Draft, Keyword, PatternOptions, Registry, ValidationError};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::document::Document;
use super::graph::{Graph, Rule};
use super::node::{InPlace, Node};
use super::pattern::{Compiler, Pattern};
use super::{error_cost, excerpt, parse};
use crate::Error;
use crate::allowance::Exhausted;
use crate::json_value::Json;
use crate::limits::DEPTH_MAX;

/// The most steps back that the library takes in one match of `patternProperties`.
const BACKTRACKS_MAX: usize = 100_000;

/// An estimate of the memory that the library takes for each pattern of `patternProperties`.
const NAME_PATTERN_BYTES: usize = 32 << 10;

/// The most subschemas that may apply within each other. The library follows them by recursion.
const RECURSION_MAX: usize = 1000;

/// The most subschemas that references lead to.
const TARGETS_MAX: usize = 5000;

/// The drafts by a part of their `$schema`. For a schema that names none, the first that it is valid in counts.
const DRAFTS: [(&str, Draft); 5] = [
    ("/2020-12/", Draft::Draft202012),
    ("/2019-09/", Draft::Draft201909),
    ("draft-07", Draft::Draft7),
    ("draft-06", Draft::Draft6),
    ("draft-04", Draft::Draft4),
];

#[derive(Debug)]
pub(super) struct Validator {
    compiled: jsonschema::Validator<InPlace>,
    /// The patterns of `patternProperties` that backtrack. The library matches those itself, and counts no steps. So the names
    /// of a record are matched here first, to see that they are affordable.
    name_patterns: Vec<Arc<Pattern>>,
    pub(super) pattern_bytes: usize,
    /// The most subschemas that apply within each other to one value.
    chain_length: usize,
}

/// The keyword `pattern`, in place of the library's.
struct PatternKeyword {
    text: String,
    pattern: Arc<Pattern>,
}

impl Validator {
    /// Compiles the canonical `document`, which has `graph`.
    pub(super) fn new(document: &Json, imports: &[(String, Json)], graph: &Graph) -> Result<Validator, Error> {
        let chain_length = chain_length(graph);
        check_references(graph, chain_length)?;

        let mut patterns = Compiler::default();
        let name_patterns = name_patterns(graph, &mut patterns).map_err(|error| unusable(&error))?;
        let patterns = Arc::new(Mutex::new(patterns));

        let documents = linked(document, imports)?;
        let declared = document.get("$schema").and_then(Json::as_str).unwrap_or_default();
        let declared = DRAFTS.into_iter().find(|(name, _)| declared.contains(name));
        let drafts = if declared.is_some() { declared.as_slice() } else { &DRAFTS };

        // Behind a `$ref`, a schema is not held to its meta-schema. Registries have many with a harmless flaw.
        let indirect = json!({"$ref": uri_of(imports.len())});
        let roots = [&documents[imports.len()], &indirect];
        let mut attempts =
            Vec::from_iter(roots.iter().flat_map(|root| drafts.iter().map(move |(_, draft)| (root, *draft))));
        // Draft 4 ignores keywords such as `const`, so it comes last.
        attempts.sort_by_key(|(_, draft)| *draft == Draft::Draft4);

        let mut first_error = None;
        for (root, draft) in attempts {
            match compile(root, &documents, draft, patterns.clone()) {
                Ok(compiled) => {
                    let pattern_bytes = patterns.lock().size_in_bytes();
                    return Ok(Validator { compiled, name_patterns, pattern_bytes, chain_length });
                }
                Err(error) => first_error.get_or_insert(error),
            };
        }
        Err(unusable(&first_error.unwrap_or_default()))
    }

    pub(super) fn check(&self, document: &Document<'_>, graph: &Graph) -> Result<(), Error> {
        if (document.depth + 1) * self.chain_length > RECURSION_MAX {
            return Err(Error(format!("the check could go through more than {RECURSION_MAX} nested subschemas")));
        }

        let value = Node::root(document);
        if !self.name_patterns.is_empty() {
            self.pay_for_names(value)?;
        }
        let is_valid = self.compiled.is_valid(value);
        document.allowance.spend(0)?;
        if is_valid {
            return Ok(());
        }

        let reason = error_cost::is_affordable(graph, value).then(|| self.compiled.validate(value).err()).flatten();
        let reason = reason.filter(|_| document.allowance.spend(0).is_ok());
        Err(reason.map_or_else(|| Error("$: the value does not match the schema".to_owned()), |it| describe(&it)))
    }

    fn pay_for_names(&self, value: Node<'_>) -> Result<(), Exhausted> {
        for name in value.keys().map(Node::text) {
            self.name_patterns.iter().try_for_each(|pattern| pattern.is_match(&name, value.allowance()).map(drop))?;
        }
        value.values().try_for_each(|inner| self.pay_for_names(inner))
    }
}

impl<'a> Keyword<'a, InPlace> for PatternKeyword {
    fn validate(&self, value: Node<'a>) -> Result<(), ValidationError<'a>> {
        match self.is_valid(value) {
            true => Ok(()),
            false => Err(ValidationError::custom(format!("the value does not match \"{}\"", self.text))),
        }
    }

    fn is_valid(&self, value: Node<'a>) -> bool {
        value.as_string().is_none_or(|text| self.pattern.is_match(&text, value.allowance()) == Ok(true))
    }
}

fn unusable(problem: &str) -> Error {
    Error(format!("the schema cannot check records: {}", excerpt(problem)))
}

/// The library takes seconds to compile long chains of references, also through properties and items.
fn check_references(graph: &Graph, chain_length: usize) -> Result<(), Error> {
    if chain_length > RECURSION_MAX {
        return Err(unusable(&format!("it has a chain of more than {RECURSION_MAX} nested subschemas")));
    }
    let rules = graph.nodes.iter().flat_map(|node| &node.rules);
    let targets = rules.filter_map(|rule| if let Rule::Ref(target) = rule { Some(target) } else { None });
    if BTreeSet::from_iter(targets).len() > TARGETS_MAX {
        return Err(unusable(&format!("its references lead to more than {TARGETS_MAX} different subschemas")));
    }
    Ok(())
}

/// See [`Validator::name_patterns`]. An invalid pattern is left to the library, which knows whether it is ever used.
fn name_patterns(graph: &Graph, patterns: &mut Compiler) -> Result<Vec<Arc<Pattern>>, String> {
    let texts = BTreeSet::from_iter(graph.nodes.iter().filter_map(|node| node.patterns()).flat_map(|it| it.keys()));
    let mut backtracking = Vec::new();
    for text in texts {
        patterns.reserve(NAME_PATTERN_BYTES)?;
        backtracking.extend(patterns.compile(text).ok().filter(|it| matches!(**it, Pattern::Backtracking(_))));
    }
    Ok(backtracking)
}

/// `format` and the keywords for content are only annotations.
fn compile(
    root: &Value,
    documents: &[Value],
    draft: Draft,
    patterns: Arc<Mutex<Compiler>>,
) -> Result<jsonschema::Validator<InPlace>, String> {
    let resources = documents.iter().enumerate().map(|(position, document)| (uri_of(position), document));
    let registry = Registry::new().draft(draft).extend(resources).and_then(|builder| builder.prepare());
    let registry = registry.map_err(|error| error.to_string())?;

    let options = jsonschema::options_for::<InPlace>()
        .offline()
        .should_validate_formats(false)
        .without_content_encoding_support("base64")
        .without_content_media_type_support("application/json")
        .with_pattern_options(PatternOptions::fancy_regex().backtrack_limit(BACKTRACKS_MAX))
        .with_keyword("pattern", move |_, text, _| {
            let text = text.as_str().ok_or_else(|| ValidationError::custom("a pattern must be a string"))?;
            let pattern = patterns.lock().compile(text).map_err(ValidationError::custom)?;
            Ok(Box::new(PatternKeyword { text: excerpt(text), pattern }) as Box<dyn for<'a> Keyword<'a, InPlace>>)
        });
    options.with_draft(draft).with_registry(&registry).build(root).map_err(|error| error.to_string())
}

/// The imports and then the document, which refer to each other by [`uri_of`]. Names of references need not be URIs, nor unique.
fn linked(document: &Json, imports: &[(String, Json)]) -> Result<Vec<Value>, Error> {
    let targets = parse::imported_targets(document, imports)?;
    let relink = |text: &str| match targets.get(&std::ptr::from_ref(text)) {
        Some(position) => format!("{}#{}", uri_of(*position), text.split_once('#').unwrap_or_default().1),
        None => text.to_owned(),
    };

    let mut documents = Vec::new();
    for document in imports.iter().map(|(_, import)| import).chain([document]) {
        let mut document = document.to_value(&relink);
        // The library would want to fetch a meta-schema that it does not know.
        if Draft::default().detect(&document) == Draft::Unknown
            && let Some(members) = document.as_object_mut()
        {
            members.remove("$schema");
        }
        escape_uris(&mut document);
        documents.push(document);
    }
    Ok(documents)
}

/// Generators write names such as `Map<a, b>` into ids and references, which the library takes only as valid URIs.
fn escape_uris(schema: &mut Value) {
    let escape = |byte: u8| match byte.is_ascii_graphic() && !br#""<>[]\^`{|}"#.contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    schema.as_array_mut().into_iter().flatten().for_each(escape_uris);
    for (keyword, value) in schema.as_object_mut().into_iter().flatten() {
        match (keyword.as_str(), value) {
            ("$id" | "$ref", Value::String(uri)) => *uri = uri.bytes().map(escape).collect(),
            ("const" | "enum", _) => {}
            (_, value) => escape_uris(value),
        }
    }
}

fn uri_of(position: usize) -> String {
    format!("json-schema:///document-{position}")
}

/// An upper bound for [`Validator::chain_length`].
fn chain_length(graph: &Graph) -> usize {
    let mut edges = Vec::new();
    let mut dynamic_references = 0;
    for (id, node) in graph.nodes.iter().enumerate().rev() {
        for rule in &node.rules {
            edges.extend(rule.operands().iter().map(|operand| (id, *operand)));
            if let Rule::Opaque(keyword, nodes) = rule
                && !matches!(*keyword, "contains" | "unevaluatedItems" | "unevaluatedProperties")
            {
                edges.extend(nodes.values().map(|operand| (id, *operand)));
                dynamic_references += usize::from(keyword.starts_with('$'));
            }
        }
    }

    let mut lengths = vec![1; graph.nodes.len()];
    for _ in 0..DEPTH_MAX {
        let before = lengths.clone();
        edges.iter().for_each(|(id, operand)| lengths[*id] = lengths[*id].max(lengths[*operand] + 1));
        if lengths == before {
            // A dynamic reference can lead to the start of any chain.
            return graph.nodes.len().min(lengths.into_iter().max().unwrap_or(1) * (dynamic_references + 1));
        }
    }
    graph.nodes.len()
}

/// The message leaves the value out: it may be large, and brokers log rejections.
fn describe(error: &ValidationError<'_>) -> Error {
    let path = String::from_iter(error.instance_path().iter().map(|segment| match segment {
        LocationSegment::Property(name) => format!(".{name}"),
        LocationSegment::Index(position) => format!("[{position}]"),
    }));
    Error(format!("${}: {}", excerpt(&path), excerpt(&error.masked_with("the value").to_string())))
}
