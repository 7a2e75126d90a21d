//! One schema: its page, which records link to, and its text for the pages of subjects.

use std::borrow::Cow;

use axum::response::Response;
use maud::{Html, html};
use ottla_protocol::registry::{self, Definition, Deleted, Format, Reference, SchemaId, SchemaKey, Stored, Summary};
use serde::Deserialize;

use super::{check_in_use, format_name, layout, versions_table};
use crate::call::Call;
use crate::error::Result;
use crate::html::{count, table, text, tile, value};
use crate::json;

/// The longest JSON that is indented, in bytes. Indentation can multiply its size.
const INDENTED_BYTES_MAX: usize = 256 << 10;

/// The most subjects that the page of a schema lists. Thousands of topics may share the schema of their keys.
const USES_MAX: usize = 100;

#[derive(Deserialize)]
struct Choice {
    id: i32,
}

pub(crate) async fn page(call: Call) -> Result<Response> {
    let id = SchemaId(call.query::<Choice>()?.id);
    check_in_use(&call).await?;
    let Stored { guid, definition, .. } = call.schemas().schema(SchemaKey::Id(id)).await?.schema;
    let uses: Vec<Summary> = call.schemas().registry_as(registry::Call::Uses { id, deleted: Deleted::Include }).await?;
    let format = format_name(definition.format);
    let definition = sections(&call, html! { "Definition" }, definition).await;
    Ok(layout(&call, format!("Schema {id}")).render(html! {
        dl.tiles { (tile("Format", format)) (tile("Schema id", id.0)) (tile("GUID", html! { span.mono { (guid) } })) }
        div.columns.versions {
            div { (definition) }
            section {
                h2 { "Subjects" @if uses.len() > USES_MAX { " " span.faint { "the first " (USES_MAX) " of " (count(uses.len())) } } }
                (versions_table(&call, "subjects", "Version", &uses[..uses.len().min(USES_MAX)]))
            }
        }
    }))
}

/// The text of a schema under `heading`, its references, and what else it has.
pub(super) async fn sections(call: &Call, heading: Html, definition: Definition) -> Html {
    let references = references(call, &definition.references);
    let render = move || {
        html! {
            section { h2 { (heading) } (block(&definition.text, definition.format)) }
            (references)
            @for (label, json) in extras(&definition) { section { h2 { (label) } (block(&json, Format::Json)) } }
        }
    };
    call.offload(render).await
}

/// All that counts for the identity of a schema, as lines to compare.
pub(in crate::pages) fn as_lines(definition: &Definition) -> String {
    let mut lines = indented(&definition.text, definition.format).trim_end().to_owned();
    for Reference { name, subject, version } in &definition.references {
        lines += &format!("\nReference {name}: version {version} of {subject}");
    }
    for (label, json) in extras(definition) {
        lines += &format!("\n{label}: {}", indented(&json, Format::Json));
    }
    lines
}

fn references(call: &Call, references: &[Reference]) -> Html {
    let rows = html! {
        @for Reference { name, subject, version } in references {
            tr {
                td.mono.name { (text::name(name)) }
                td.name { a href=(call.links().subject(subject, Some(*version))) { (text::name(subject)) } }
                td.number { (version) }
            }
        }
    };
    let head = html! { th { "Name" } th { "Subject" } th.number { "Version" } };
    html! { @if !references.is_empty() { section { h2 { "References" } (table("References", head, rows)) } } }
}

fn extras(definition: &Definition) -> impl Iterator<Item = (&'static str, String)> {
    let extras = [("Metadata", &definition.metadata), ("Rules", &definition.rule_set)];
    extras.into_iter().filter_map(|(label, json)| Some((label, json.as_ref()?.to_string())))
}

fn block(schema: &str, format: Format) -> Html {
    html! {
        pre tabindex="0" { code { @if is_indented(schema, format) { (value::indented(schema)) } @else { (text::block(schema)) } } }
    }
}

pub(in crate::pages) fn indented(schema: &str, format: Format) -> Cow<'_, str> {
    match is_indented(schema, format) {
        true => json::indent(schema, |out, token, _| out.push_str(token)).into(),
        false => schema.into(),
    }
}

/// The registry stores Protobuf indented, and the other formats on one line.
fn is_indented(schema: &str, format: Format) -> bool {
    format != Format::Protobuf && schema.len() <= INDENTED_BYTES_MAX && json::is_valid(schema)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_and_metadata_are_compared_too() {
        let definition = Definition {
            text: r#"["null","a.B"]"#.to_owned(),
            references: vec![Reference { name: "a.B".to_owned(), subject: "b".to_owned(), version: 2 }],
            metadata: Some(serde_json::json!({ "owner": "me" })),
            ..Definition::default()
        };
        let expected =
            "[\n  \"null\",\n  \"a.B\"\n]\nReference a.B: version 2 of b\nMetadata: {\n  \"owner\": \"me\"\n}";
        assert_eq!(as_lines(&definition), expected);
    }
}
