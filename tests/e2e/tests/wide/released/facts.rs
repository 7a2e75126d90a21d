//! [`Facts`]: the parts of the binary's output that programs depend on, as lines of text.

use std::collections::BTreeSet;

use serde_json::Value;

/// The ends of the JSON paths whose values programs compare.
const COMPARED_FIELDS: &[&str] = &[
    ".outcome",
    ".error_code",
    ".headers[].key",
    ".verdict",
    ".caveats[].kind",
    ".schemaType",
    ".compatibilityLevel",
    ".mode",
];

/// The ends of the JSON paths that are null or not, depending on the moment. The OpenAPI document has their types.
const TIMED_FIELDS: [&str; 2] = [".source_end_age_ms", ".time_left_ms"];

#[derive(Default)]
pub(super) struct Facts(BTreeSet<String>);

impl Facts {
    pub(super) fn add(&mut self, fact: String) {
        self.0.insert(fact);
    }

    pub(super) fn append(&mut self, other: &mut Facts) {
        self.0.append(&mut other.0);
    }

    pub(super) fn contains(&self, fact: &str) -> bool {
        self.0.contains(fact)
    }

    pub(super) fn to_text(&self) -> String {
        self.0.iter().flat_map(|fact| [fact, "\n"]).collect()
    }

    /// Adds each option in the short help of a command, with its letter and the values that it takes.
    pub(super) fn add_options(&mut self, command: &str, help: &str) {
        let mut option = String::new();
        for line in help.lines().filter(|line| line.starts_with(' ')).map(str::trim_start) {
            if line.starts_with('-') {
                let syntax = line.split("  ").next().unwrap_or_default();
                let (names, takes_value) = syntax.split_once(" <").map_or((syntax, ""), |(names, _)| (names, " VALUE"));
                option = format!("option of {command}: {names}{takes_value}");
                self.add(option.clone());
            } else if line.starts_with('<') {
                option = format!("argument of {command}");
            }
            let values = line.split_once("[possible values: ").and_then(|(_, rest)| rest.split(']').next());
            values
                .into_iter()
                .flat_map(|values| values.split(", "))
                .for_each(|value| self.add(format!("{option} = {value}")));
        }
    }

    /// Adds the path and type of everything in `value`. A null has no type: the next run may have a value there.
    pub(super) fn add_json(&mut self, path: &str, value: &Value) {
        let kind = match value {
            _ if TIMED_FIELDS.iter().any(|field| path.ends_with(field)) => None,
            Value::Null => None,
            Value::Bool(_) => Some("boolean"),
            Value::Number(_) => Some("number"),
            Value::String(_) => Some("string"),
            Value::Array(_) => Some("array"),
            Value::Object(_) => Some("object"),
        };
        self.add(path.to_owned());
        self.0.extend(kind.map(|kind| format!("{path} is {kind}")));
        if COMPARED_FIELDS.iter().any(|field| path.ends_with(field)) {
            self.add(format!("{path} = {value}"));
        }
        items(value).for_each(|item| self.add_json(&format!("{path}[]"), item));
        fields(value).for_each(|(key, item)| self.add_json(&format!("{path}.{key}"), item));
    }

    /// Adds the names in the output of `ottla config describe --json`.
    pub(super) fn add_settings(&mut self, resource: &str, described: &Value) {
        let names = items(described).filter_map(|setting| setting["name"].as_str());
        self.0.extend(names.map(|name| format!("setting of {resource}: {name}")));
    }

    /// Adds the variables of a job from the output of `env`. Two have another value in each run.
    pub(super) fn add_job_variables(&mut self, output: &str) {
        for line in output.lines().filter(|line| line.starts_with("OTTLA_JOB_")) {
            self.add(match line.split_once('=') {
                Some((name @ ("OTTLA_JOB_TIMESTAMP" | "OTTLA_JOB_TOPIC_ID"), _)) => format!("variable {name}"),
                _ => format!("variable {line}"),
            });
        }
    }

    /// Adds the type and the labels of each metric on the page.
    pub(super) fn add_metrics(&mut self, page: &str) {
        for line in page.lines() {
            if let Some(declaration) = line.strip_prefix("# TYPE ") {
                self.add(format!("metric {}", declaration.replace(' ', " is ")));
            } else if let Some((name, labels)) = line.split_once('{').filter(|_| !line.starts_with('#')) {
                let names: Vec<&str> = labels.split("\",").filter_map(|label| label.split('=').next()).collect();
                self.add(format!("metric {name} by {}", names.join(", ")));
                // A queue has a series for each state and outcome, whatever has happened.
                let is_fixed = |label: &&str| ["state=", "result=", "fate="].iter().any(|it| label.starts_with(it));
                let fixed = labels.split([',', '}']).filter(is_fixed).filter(|_| name.starts_with("ottla_queue_"));
                self.0.extend(fixed.map(|label| format!("metric {name} with {label}")));
            }
        }
    }
}

/// The items of an array; none for any other value.
pub(super) fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// The fields of an object; none for any other value.
pub(super) fn fields(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}
