//! [`Judge`]: compares Ottla's answers with Kafka's, and holds the declared differences against the pages that explain them.

use anyhow::Result;
use indexmap::IndexMap;

use crate::answers;
use crate::options::Options;
use crate::protocol::{Api, Protocol};
use crate::script::Step;
use crate::value::Value;

/// The codes at which clients do more than report a failure, besides those at which they try again.
const ACTED_ON: &[&str] = &[
    "DUPLICATE_SEQUENCE_NUMBER",
    "FENCED_INSTANCE_ID",
    "GROUP_ID_NOT_FOUND",
    "ILLEGAL_GENERATION",
    "INVALID_PRODUCER_EPOCH",
    "MEMBER_ID_REQUIRED",
    "MESSAGE_TOO_LARGE",
    "OFFSET_OUT_OF_RANGE",
    "OUT_OF_ORDER_SEQUENCE_NUMBER",
    "PRODUCER_FENCED",
    "REBALANCE_IN_PROGRESS",
    "REBOOTSTRAP_REQUIRED",
    "TELEMETRY_TOO_LARGE",
    "TOPIC_ALREADY_EXISTS",
    "UNKNOWN_MEMBER_ID",
    "UNKNOWN_PRODUCER_ID",
    "UNKNOWN_SUBSCRIPTION_ID",
    "UNSUPPORTED_COMPRESSION_TYPE",
    "UNSUPPORTED_VERSION",
];

#[derive(Debug)]
pub(crate) struct Judge<'p> {
    protocol: &'p Protocol,
    /// The declarations of the steps compared so far, by their places.
    declared: IndexMap<String, Declared>,
}

#[derive(Debug)]
struct Declared {
    row: String,
    is_needed: bool,
}

impl<'p> Judge<'p> {
    pub(crate) fn new(protocol: &'p Protocol) -> Judge<'p> {
        Judge { protocol, declared: IndexMap::new() }
    }

    /// Returns the step's place and its differences, each once with all its versions, or nothing. `api` is as in [`answers`].
    pub(crate) fn findings(&mut self, step: &Step, api: Option<&Api>, ottlas: &[(i16, Value)]) -> Result<Vec<String>> {
        let mut differences: IndexMap<String, Vec<i16>> = IndexMap::new();
        for (version, ottla) in ottlas {
            for line in self.compare(&step.options, &answers::load(step, api, *version)?, ottla) {
                differences.entry(line).or_default().push(*version);
            }
        }
        let heading = (!differences.is_empty()).then(|| format!("{}: {}", step.place, step.name()));
        let lines = differences.iter().map(|(line, versions)| {
            if versions.len() < ottlas.len() { format!("  {line}  in {versions:?}") } else { format!("  {line}") }
        });
        Ok(heading.into_iter().chain(lines).collect())
    }

    /// Returns a line for each declaration that no comparison has needed, or whose row `pages` lack.
    pub(crate) fn wrong_declarations(&self, pages: &str) -> Vec<String> {
        let mut findings = Vec::new();
        for (place, Declared { row, is_needed }) in &self.declared {
            if !is_needed {
                findings.push(format!("{place}: nothing differs like this"));
            } else if !pages.contains(&format!("\n| {row} |")) {
                findings.push(format!("{place}: differences.md has no row \"{row}\""));
            }
        }
        findings
    }

    /// Returns a line for each value that only one of the answers has, unless the options declare that.
    fn compare(&mut self, options: &Options, kafka: &Value, ottla: &Value) -> Vec<String> {
        for declaration in &options.differs {
            let declared = Declared { row: declaration.row.clone(), is_needed: false };
            self.declared.entry(declaration.place.clone()).or_insert(declared);
        }
        let (kafkas, ottlas) = (lines(kafka, options), lines(ottla, options));
        let (only_kafkas, only_ottlas) = (without(&kafkas, &ottlas), without(&ottlas, &kafkas));
        let differences = only_kafkas.iter().map(|line| format!("Kafka: {line}"));
        let mut findings = Vec::new();
        for line in differences.chain(only_ottlas.iter().map(|line| format!("Ottla: {line}"))) {
            let Some(declaration) = options.differs.iter().find(|it| it.pattern.is_in(&line)) else {
                findings.push(line);
                continue;
            };
            self.declared[&declaration.place].is_needed = true;
            if self.is_acted_on(&line) {
                findings.push(format!("{line} (clients act on this code, so it must not differ)"));
            }
        }
        // The values of a response have their places in their paths. The lines of a tool do not.
        if matches!(kafka, Value::List(_)) && without(&kafkas, &only_kafkas) != without(&ottlas, &only_ottlas) {
            findings.push(format!("Ottla has another order: [{}]", ottlas.join(", ")));
        }
        findings
    }

    fn is_acted_on(&self, line: &str) -> bool {
        let code = line.rsplit_once("errorCode: ").or(line.rsplit_once("ErrorCode: "));
        code.is_some_and(|(_, code)| ACTED_ON.contains(&code) || self.protocol.is_retriable(code))
    }
}

/// Removes one line for each of `others`.
fn without(lines: &[String], others: &[String]) -> Vec<String> {
    let mut rest = lines.to_vec();
    for other in others {
        if let Some(at) = rest.iter().position(|line| line == other) {
            rest.remove(at);
        }
    }
    rest
}

/// The lines of a tool, or "path: value" for each value of a response.
fn lines(answer: &Value, options: &Options) -> Vec<String> {
    match answer {
        Value::List(lines) => lines.iter().map(|line| line.text().into_owned()).collect(),
        Value::Struct(fields) => {
            let mut lines = vec!["a response".to_owned()];
            fields.iter().for_each(|(name, value)| flatten(name, value, options, &mut lines));
            lines
        }
        _ => vec![answer.text().into_owned()],
    }
}

fn flatten(path: &str, value: &Value, options: &Options, lines: &mut Vec<String>) {
    if value.children().next().is_none() {
        return lines.push(format!("{path}: {value}"));
    }
    for (name, value) in value.fields() {
        flatten(&format!("{path}.{name}"), value, options, lines);
    }
    // Where the order means nothing, entries go by their names, so that an additional one does not shift the others.
    let is_unordered = options.is_unordered(path.rsplit('.').next().unwrap_or(path));
    for (i, element) in value.elements().iter().enumerate() {
        let name = element.get("name");
        let label = if is_unordered && *name != Value::Null { name.text() } else { i.to_string().into() };
        flatten(&format!("{path}[{label}]"), element, options, lines);
    }
}
