//! The pages of one subject: its versions with the schema of one, and the differences between two.

use axum::response::Response;
use maud::{Html, html};
use ottla_protocol::registry::{Deleted, Summary, Version, VersionSelector};
use serde::Deserialize;

use super::{check_in_use, deleted_badge, format_name, layout, schema};
use crate::call::Call;
use crate::error::Result;
use crate::html::list::{self, Listed};
use crate::html::{count, diff, empty, or_dash, tile};

type Column = list::Column<Row>;

fn columns() -> Vec<Column> {
    vec![
        Column::new("version", "Version", |Row { summary, .. }, call| {
            let url = call.links().subject(&summary.subject, Some(summary.version));
            html! { (deleted_badge(summary.is_deleted)) a href=(url) { (summary.version) } }
        })
        .numeric(|row| row.summary.version),
        Column::new("id", "Schema id", |row, call| {
            html! { a href=(call.links().schema(row.summary.id)) { (row.summary.id) } }
        })
        .numeric(|row| row.summary.id),
        Column::new("format", "Format", |row, _| html! { (format_name(row.summary.format)) })
            .ascending(|row| format_name(row.summary.format))
            .wide(),
        Column::new("differences", "Differences", |Row { summary, previous }, call| {
            let url = |previous| call.links().differences(&summary.subject, previous, summary.version);
            or_dash(previous.map(|previous| html! { a href=(url(previous)) { "from version " (previous) } }))
        })
        .ascending(|row| &row.previous),
    ]
}

/// A version with the number of the one before it.
struct Row {
    summary: Summary,
    previous: Option<i32>,
}

#[derive(Deserialize)]
struct Choices {
    #[serde(default)]
    name: String,
    /// By default the latest.
    version: Option<i32>,
}

#[derive(Deserialize)]
struct Comparison {
    #[serde(default)]
    name: String,
    from: i32,
    to: i32,
}

pub(crate) async fn page(call: Call) -> Result<Response> {
    let Choices { name, version } = call.query()?;
    check_in_use(&call).await?;
    let registry = call.schemas();
    let versions = registry.schema_versions(&name, Deleted::Include).await?;
    let latest = versions.iter().rfind(|version| !version.is_deleted).map(|latest| latest.version);
    let selector = version.or(latest).map_or(VersionSelector::Latest, VersionSelector::Number);
    let (shown, config, mode) = tokio::join!(
        registry.schema_version(&name, selector, Deleted::Include),
        registry.schema_config(Some(&name)),
        registry.schema_mode(Some(&name)),
    );
    let Version { version, is_deleted, schema, .. } = shown?;
    let tiles = html! {
        (tile("Format", format_name(schema.definition.format)))
        (tile("Latest version", or_dash(latest)))
        (tile("Versions", count(versions.len())))
        (tile("Compatibility", or_dash(config.ok().map(|config| config.level.unwrap_or_default().name()))))
        (tile("Mode", or_dash(mode.ok().map(|mode| mode.name()))))
    };
    let heading = html! { (deleted_badge(is_deleted)) "Version " (version) " " span.faint { "schema " (schema.id) } };
    let definition = schema::sections(&call, heading, schema.definition).await;
    let versions = Listed::new(&call, columns(), rows(versions), |_| Vec::new())?;
    let evolve = call.action("primary", "New version", call.links().register(&name));
    Ok(layout(&call, &name).with_tools(evolve).render(html! {
        dl.tiles { (tiles) }
        div.columns.versions { div { (definition) } section { h2 { "Versions" } (versions.table("versions")) } }
    }))
}

pub(crate) async fn differences(call: Call) -> Result<Response> {
    let Comparison { name, from, to } = call.query()?;
    check_in_use(&call).await?;
    let get = |version| call.schemas().schema_version(&name, VersionSelector::Number(version), Deleted::Include);
    let (old, new) = tokio::try_join!(get(from), get(to))?;
    let compare =
        move || diff::show(&schema::as_lines(&old.schema.definition), &schema::as_lines(&new.schema.definition));
    let differences = call.offload(compare).await;
    let layout = layout(&call, format!("Version {from} to {to}")).under(&name, call.links().subject(&name, None));
    Ok(layout.render(html! {
        (comparison_form(&name, from, to))
        (differences.unwrap_or_else(|| empty("No differences", html! { p { "Both versions have the same schema." } })))
    }))
}

fn comparison_form(name: &str, from: i32, to: i32) -> Html {
    html! {
        form.toolbar {
            input type="hidden" name="name" value=(name);
            label { "From version" input.short type="number" name="from" value=(from) min="1" required; }
            label { "To version" input.short type="number" name="to" value=(to) min="1" required; }
            button { "Compare" }
        }
    }
}

fn rows(versions: Vec<Summary>) -> Vec<Row> {
    let mut previous = None;
    versions.into_iter().map(|summary| Row { previous: previous.replace(summary.version), summary }).collect()
}
