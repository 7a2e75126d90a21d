//! The pages of the schema registry. They only read, and on a cluster without a registry they do not create its topic.
//!
//! - `subjects.rs`: the lists of all subjects, and of those of a topic.
//! - `subject.rs`: the versions of a subject, and their differences. `schema.rs`: one schema.

pub(crate) mod schema;
pub(crate) mod subject;
pub(crate) mod subjects;

use hyper::StatusCode;
use maud::{Html, html};
use ottla_protocol::registry::{Format, Summary};

use crate::call::Call;
use crate::error::{Error, Result};
use crate::html::layout::Layout;
use crate::html::{Tone, badge, table, text};

/// The frame of a page below the list of subjects.
pub(super) fn layout(call: &Call, title: impl ToString) -> Layout<'_> {
    call.layout("Schemas", title).under("Schemas", call.links().to("/subjects"))
}

/// Errors: the registry is not in use, so that any other call would create its topic.
pub(super) async fn check_in_use(call: &Call) -> Result<()> {
    match call.schemas().is_registry_in_use().await? {
        true => Ok(()),
        false => Err(Error::new(StatusCode::NOT_FOUND, "there are no schemas yet: `ottla schema register` adds one")),
    }
}

/// A table of versions of several subjects. `version_label` is the heading of their numbers.
fn versions_table(call: &Call, label: &str, version_label: &str, versions: &[Summary]) -> Html {
    let head = html! { th { "Subject" } th { "Format" } th.number { (version_label) } th.number.wide { "Schema id" } };
    let rows = html! {
        @for version in versions {
            tr {
                @let url = call.links().subject(&version.subject, Some(version.version));
                td.name { a href=(url) { (text::name(&version.subject)) } }
                td { (format_name(version.format)) }
                td.number { (deleted_badge(version.is_deleted)) (version.version) }
                td.number.wide { (version.id) }
            }
        }
    };
    table(label, head, rows)
}

fn deleted_badge(is_deleted: bool) -> Html {
    html! { @if is_deleted { (badge(Tone::Warning, "deleted")) " " } }
}

pub(super) fn format_name(format: Format) -> &'static str {
    match format {
        Format::Avro => "Avro",
        Format::Protobuf => "Protobuf",
        Format::Json => "JSON Schema",
    }
}
