//! The dialog that registers a schema. Its preview has the registry's verdict, and the differences from the latest version.

use axum::response::Response;
use hyper::StatusCode;
use maud::{Html, html};
use ottla_admin::schemas::FromReply as _;
use ottla_protocol::registry::{
    self, Candidate, Definition, Deleted, ErrorKind, Format, Imported, Reference, Version, VersionSelector,
};
use serde::Deserialize;

use super::{Dialog, Outcome, field, input, text_area, warnings};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::html::{Tone, diff, notice, sentence, text};
use crate::pages::schemas::{format_name, layout, schema};

const FORMATS: [Format; 3] = [Format::Avro, Format::Protobuf, Format::Json];

/// The subject that a link has chosen. A form would change the line breaks in its name.
#[derive(Deserialize)]
struct Linked {
    name: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Fields {
    subject: String,
    format: Format,
    schema: String,
    references: String,
    /// The version that the preview has compared with; 0 for none.
    previous_version: Option<i32>,
}

pub(crate) async fn register(call: Call) -> Result<Response> {
    let call = &call;
    let linked = call.query::<Linked>()?.name;
    let shown = match linked.as_deref().filter(|_| call.body.is_empty()) {
        Some(subject) => latest(call, subject).await?.map(|latest| latest.schema.definition),
        None => None,
    };

    let layout = match &linked {
        Some(subject) => layout(call, "New version").under(subject, call.links().subject(subject, None)),
        None => layout(call, "Register schema"),
    };
    let back = linked.as_deref().map_or_else(|| call.links().to("/subjects"), |it| call.links().subject(it, None));
    let fields = Some(form(call, linked.is_none(), shown.unwrap_or_default()));

    let dialog = Dialog { call, layout, verb: "Register schema", is_destructive: false, back, fields };
    dialog.respond_or_object(|dry_run| run(call, linked, dry_run)).await
}

fn form(call: &Call, asks_for_subject: bool, shown: Definition) -> Html {
    let chosen = field(call, "format").unwrap_or_else(|| shown.format.name().to_owned());
    let references = shown.references.iter().map(|it| format!("{}={}:{}\n", it.name, it.subject, it.version));
    let hint = "One NAME=SUBJECT:VERSION on each line, for an Avro name, an import or a $ref.";
    html! {
        div.row {
            @if asks_for_subject { (input(call, "Subject", "subject", "text", "", "TOPIC-value or TOPIC-key, for the records of a topic.")) }
            label { "Format" select name="format" {
                @for format in FORMATS { option value=(format.name()) selected[format.name() == chosen] { (format_name(format)) } }
            } }
        }
        (text_area(call, "Schema", "schema", 18, &schema::indented(&shown.text, shown.format), ""))
        (text_area(call, "References", "references", 2, &String::from_iter(references), hint))
    }
}

async fn run(call: &Call, linked: Option<String>, dry_run: bool) -> Result<Result<Outcome, Html>> {
    let fields: Fields = call.form()?;
    let subject = linked.unwrap_or_else(|| fields.subject.trim().to_owned());
    if subject.is_empty() {
        return Err(Error::invalid("the schema needs a subject"));
    }

    let latest = latest(call, &subject).await?;
    let previous_version = latest.as_ref().map_or(0, |latest| latest.version);
    if fields.previous_version.is_some_and(|previewed| previewed != previous_version) {
        return Err(Error::new(StatusCode::CONFLICT, "the subject has changed since the preview"));
    }

    let old = latest.map(|latest| latest.schema.definition);
    let candidate = Candidate { subject, definition: fields.definition(old.as_ref())?, normalize: None };
    if !dry_run {
        return confirm(call, candidate).await.map(Ok);
    }

    let verdict = preview(call, candidate, old).await?;
    Ok(verdict.map(|outcome| Outcome { pinned: vec![("previous_version", previous_version.to_string())], ..outcome }))
}

/// Changes nothing, so it does not ask a registry that is not in use: that would create its topic.
async fn preview(call: &Call, candidate: Candidate, old: Option<Definition>) -> Result<Result<Outcome, Html>> {
    let registry = call.schemas();
    if !candidate.definition.references.is_empty() {
        crate::pages::schemas::check_in_use(call).await?;
    }

    let parsed = registry.parse_definition(&candidate.definition).await?;
    let parsed = parsed.map_err(|error| Error::invalid(format_args!("the schema is invalid: {error}")))?;
    let new = Definition { text: parsed.text(), ..candidate.definition.clone() };
    let is_first = old.is_none();
    let compare = move || diff::show(&old.as_ref().map(schema::as_lines).unwrap_or_default(), &schema::as_lines(&new));
    let differences = call.offload(compare).await.unwrap_or_default();

    let subject = html! { code { (text::name(&candidate.subject)) } };
    let summary = if is_first {
        html! { "This will be the first version of " (subject) "." }
    } else {
        if let Some(known) = registry.find_schema(candidate.clone()).await? {
            return Ok(Err(notice(Tone::Warning, html! { "Version " (known.version) " has this schema already." })));
        }

        let level = registry.schema_config(Some(&candidate.subject)).await?.level.unwrap_or_default().name();
        let conflicts = registry.check_schema(candidate.clone(), None).await?;
        if !conflicts.is_empty() {
            let verdict = html! { strong { "Incompatible" } " at the level " (level) ":" @for it in &conflicts { p { (sentence(it)) } } };
            return Ok(Err(html! { (notice(Tone::Bad, verdict)) (differences) }));
        }
        html! { "Compatible at the level " (level) ". This will be the next version of " (subject) "." }
    };

    let details = html! { (warnings(&registry.schema_warnings(&candidate, None).await?)) (differences) };
    Ok(Ok(Outcome { summary, details, pinned: Vec::new(), next: ("", String::new()) }))
}

async fn confirm(call: &Call, candidate: Candidate) -> Result<Outcome> {
    let register = registry::Call::Register { candidate, imported: Imported::default() };
    let reply = call.schemas().registry_within(call.changes().timeout(), register).await?;
    let Version { subject, version, schema, .. } = Version::from_reply(reply)?;

    Ok(Outcome {
        summary: html! { "Registered as version " (version) " of " code { (text::name(&subject)) } ", with id " (schema.id) "." },
        details: html! {},
        pinned: Vec::new(),
        next: ("Open the subject", call.links().subject(&subject, Some(version))),
    })
}

async fn latest(call: &Call, subject: &str) -> Result<Option<Version>> {
    if !call.schemas().is_registry_in_use().await? {
        return Ok(None);
    }
    match call.schemas().schema_version(subject, VersionSelector::Latest, Deleted::Exclude).await {
        Err(error) if matches!(error.kind, ErrorKind::SubjectNotFound | ErrorKind::VersionNotFound) => Ok(None),
        found => Ok(Some(found?)),
    }
}

impl Fields {
    /// The form has no fields for metadata and rules, so those of the `old` version stay.
    fn definition(&self, old: Option<&Definition>) -> Result<Definition> {
        let lines = self.references.lines().map(str::trim).filter(|line| !line.is_empty());
        let invalid = || Error::invalid("a reference is NAME=SUBJECT:VERSION");
        Ok(Definition {
            format: self.format,
            // Browsers send every line break as CRLF.
            text: self.schema.replace("\r\n", "\n"),
            references: lines.map(|line| reference(line).ok_or_else(invalid)).collect::<Result<_>>()?,
            metadata: old.and_then(|old| old.metadata.clone()),
            rule_set: old.and_then(|old| old.rule_set.clone()),
        })
    }
}

/// Splits at the last `=`, because a `$ref` may have a query.
fn reference(line: &str) -> Option<Reference> {
    let (name, target) = line.rsplit_once('=')?;
    let (subject, version) = target.rsplit_once(':')?;
    Some(Reference {
        name: name.trim().to_owned(),
        subject: subject.trim().to_owned(),
        version: version.trim().parse().ok()?,
    })
}
