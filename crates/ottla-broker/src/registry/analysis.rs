//! [`Analysis`]: parses a submitted schema and checks its compatibility. It can take long, so it runs on a worker.

use std::time::Duration;

use ottla_base::{Clock, Instant, memory};
use ottla_coordinator::registry::{Baseline, Digest, Findings, Inputs, Parsed, SchemaEntry, Step};
use ottla_protocol::registry::{Definition, Error, ErrorKind, Level};
use ottla_schema::Schema;
use ottla_schema::limits::{IMPORT_BYTES_MAX, INCOMPATIBILITIES_MAX, TEXT_BYTES_MAX};

/// The time after which no further version is checked. Other registrations wait meanwhile.
const CHECK_TIME_MAX: Duration = Duration::from_secs(4);

/// The longest sentence in an error, in bytes. Sentences quote names, which can be as long as the schema.
const SENTENCE_BYTES_MAX: usize = 2000;

/// The work on one submission.
pub(super) struct Analysis<'a> {
    definition: &'a Definition,
    clock: &'a dyn Clock,
    began_at: Instant,
    schema: Option<Schema>,
    findings: Findings,
}

impl<'a> Analysis<'a> {
    pub(super) fn new(definition: &'a Definition, clock: &'a dyn Clock) -> Analysis<'a> {
        Analysis { definition, clock, began_at: clock.now(), schema: None, findings: Findings::default() }
    }

    pub(super) fn findings(&self) -> &Findings {
        &self.findings
    }

    pub(super) fn into_findings(self) -> Findings {
        self.findings
    }

    /// Does the work that the shard has asked for. Errors: `TooLarge`, `Unavailable`.
    pub(super) fn run(&mut self, step: Step) -> Result<(), Error> {
        match step {
            Step::Done(_) | Step::Reserve(_) => {}
            Step::Parse(inputs) => {
                let (schema, parsed) = match parse(self.definition, &inputs, &inputs.imports(IMPORT_BYTES_MAX)?) {
                    Ok((schema, parsed)) => (Some(schema), Ok(parsed)),
                    Err(reason) => (None, Err(shortened(reason))),
                };
                self.schema = schema;
                self.findings = Findings { parsed: Some((inputs, parsed)), conflicts: None };
            }
            Step::Check(baseline) => {
                let conflicts = self.check(&baseline)?;
                self.findings.conflicts = Some((baseline, conflicts));
            }
        }
        Ok(())
    }

    fn check(&self, Baseline { level, versions }: &Baseline) -> Result<Vec<String>, Error> {
        let new = self.schema.as_ref().expect("the shard asks for a check only of a schema that has parsed");
        let mut conflicts = Vec::new();
        for (number, old) in versions {
            if conflicts.len() >= INCOMPATIBILITIES_MAX {
                break;
            }
            if self.clock.now().since(self.began_at) > CHECK_TIME_MAX {
                // The node may only be busy, so clients must retry.
                let remedy = "retry; if that persists, delete old versions, or use a level that is not transitive";
                let message = format!("Checking {} versions has timed out: {remedy}", versions.len());
                return Err(Error::new(ErrorKind::Unavailable, message));
            }
            conflicts.extend(conflicts_with(new, *number, old, *level).into_iter().map(shortened));
        }
        Ok(conflicts)
    }
}

fn parse(definition: &Definition, inputs: &Inputs, imports: &[(String, String)]) -> Result<(Schema, Parsed), String> {
    check_memory(Schema::bytes_to_parse(definition.format, &definition.text, imports), memory::limit())?;

    let parse = |text: &str| Schema::parse(definition.format, text, imports).map_err(|error| error.to_string());
    let digest = |schema: &Schema| Digest::of_identity(definition, &schema.identity());
    let mut schema = parse(&definition.text)?;
    let original_digest = digest(&schema);
    let mut parsed = Parsed { text: schema.text(), digest: original_digest, original_digest };
    if inputs.normalize {
        parsed.text = schema.normalized_text();
        schema = parse(&parsed.text)?;
        parsed.digest = digest(&schema);
    }
    match parsed.text.len() {
        ..=TEXT_BYTES_MAX => Ok((schema, parsed)),
        len => Err(format!("the schema has {len} bytes as it is stored, and the limit is {TEXT_BYTES_MAX}")),
    }
}

/// A submitted schema may take half of the node's memory. Stored ones are not held to this, so that their records stay readable.
fn check_memory(bytes: usize, node_bytes: Option<u64>) -> Result<(), String> {
    let Some(node_bytes) = node_bytes.filter(|node_bytes| bytes as u64 > node_bytes / 2) else { return Ok(()) };
    Err(format!(
        "the schema takes about {} MiB to parse, more than half of the node's memory limit of {} MiB: split it, or raise that limit",
        bytes >> 20,
        node_bytes >> 20
    ))
}

/// A sentence for each incompatibility between `new` and version `number`, in the directions of `level`.
fn conflicts_with(new: &Schema, number: i32, old: &SchemaEntry, level: Level) -> Vec<String> {
    let old = match Schema::of(&old.resolved()) {
        Ok(old) => old,
        Err(error) => {
            return vec![format!("Version {number} does not parse: delete it, or use the level NONE ({error})")];
        }
    };
    let (backward, forward) = match level {
        Level::None => (Vec::new(), Vec::new()),
        Level::Backward | Level::BackwardTransitive => (new.check_reads(&old), Vec::new()),
        Level::Forward | Level::ForwardTransitive => (Vec::new(), old.check_reads(new)),
        Level::Full | Level::FullTransitive => (new.check_reads(&old), old.check_reads(new)),
    };
    let backward =
        backward.iter().map(|it| format!("The new schema (reader) cannot read version {number} (writer): {it}"));
    let forward =
        forward.iter().map(|it| format!("Version {number} (reader) cannot read the new schema (writer): {it}"));
    backward.chain(forward).collect()
}

fn shortened(mut sentence: String) -> String {
    if sentence.len() > SENTENCE_BYTES_MAX {
        sentence.replace_range(sentence.floor_char_boundary(SENTENCE_BYTES_MAX).., "...");
    }
    sentence
}

#[cfg(test)]
mod tests {
    use ottla_protocol::registry::Format;

    use super::*;

    #[test]
    fn a_small_node_rejects_many_declarations_but_not_long_comments() {
        let fits = |text: &str, mib: Option<u64>| {
            check_memory(Schema::bytes_to_parse(Format::Protobuf, text, &[]), mib.map(|mib| mib << 20)).is_ok()
        };
        let fields = "int32 a = 1;".repeat(60_000);
        assert_eq!([Some(256), Some(1024), None].map(|mib| fits(&fields, mib)), [false, true, true]);
        assert!(fits(&format!("/* {fields} */ message A {{}}"), Some(64)));
    }
}
