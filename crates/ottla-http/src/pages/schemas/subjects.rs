//! The lists of subjects: all of them, and those of a topic.

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::schemas::Part;
use ottla_protocol::registry::{self, Deleted, Page, Summary};
use serde::Deserialize;

use super::versions_table;
use crate::call::Call;
use crate::error::Result;
use crate::html::links::{encode, with_query};
use crate::html::{count, empty};

const PAGE_LEN: usize = 100;

/// The registry filters and pages the list, which may be far longer than that of topics.
#[derive(Deserialize)]
struct Choices {
    #[serde(default)]
    prefix: String,
    page: Option<u32>,
}

pub(crate) async fn list(call: Call) -> Result<Response> {
    let Choices { prefix, page } = call.query()?;
    let page = page.unwrap_or(1).max(1) as usize;
    let offset = (page - 1) * PAGE_LEN;
    // One more shows that there is a next page.
    let mut subjects = latest_versions(&call, &prefix, Page { offset, limit: Some(PAGE_LEN + 1) }).await?;
    let has_next = subjects.len() > PAGE_LEN;
    subjects.truncate(PAGE_LEN);
    let link = |page: usize| with_query(call.query_string(), &[("page", Some(&page.to_string()))]);
    let filter = html! {
        form.filter role="search" {
            input type="search" name="prefix" value=(prefix) placeholder="Subjects that begin with" aria-label="Filter subjects";
        }
        (call.action("primary", "Register schema", call.links().to("/subject/register")))
    };
    Ok(call.layout("Schemas", "Schemas").with_tools(filter).render(html! {
        @if !subjects.is_empty() {
            (versions_table(&call, "subjects", "Latest version", &subjects))
            @if page > 1 || has_next {
                nav.pager aria-label="Pages" {
                    span.faint { (count(offset + 1)) "–" (count(offset + subjects.len())) }
                    @if page > 1 { a.button href=(link(page - 1)) rel="prev" { "Previous" } }
                    @if has_next { a.button href=(link(page + 1)) rel="next" { "Next" } }
                }
            }
        } @else if prefix.is_empty() && page == 1 {
            (empty("No schemas yet", advice("users-value")))
        } @else {
            (empty("No subjects match", html! { p { a href="?" { "Clear the filter" } } }))
        }
    }))
}

pub(crate) async fn of_topic(call: Call) -> Result<Response> {
    let topic = call.param("topic");
    call.views().topic(topic).await?;
    let subjects = Vec::from_iter(topic_subjects(&call, topic).await?.into_iter().flatten());
    let missing = Some(Part::Value.subject(topic)).filter(|own| subjects.iter().all(|it| it.subject != *own));
    let similar = call.links().to(&format!("/subjects?prefix={}", encode(topic)));
    let content = html! {
        @if subjects.is_empty() { (empty("No subject for its keys or values", advice(&Part::Value.subject(topic)))) }
        @else { (versions_table(&call, "subjects", "Latest version", &subjects)) }
        @if let Some(subject) = &missing { p { (call.action("", "Register schema", call.links().register(subject))) } }
        p { a href=(similar) { "All subjects that begin with the topic's name" } }
    };
    Ok(crate::pages::topic::frame(&call, "Schemas", content))
}

/// The latest versions of the subjects for the keys and the values of `topic`.
pub(crate) async fn topic_subjects(call: &Call, topic: &str) -> Result<[Option<Summary>; 2]> {
    let find = |subject: String| async move {
        // A subject sorts before all others that begin with it.
        let mut first = latest_versions(call, &subject, Page { offset: 0, limit: Some(1) }).await?;
        Ok::<_, crate::error::Error>(first.pop().filter(|first| first.subject == subject))
    };
    Ok(tokio::try_join!(find(Part::Key.subject(topic)), find(Part::Value.subject(topic)))?.into())
}

async fn latest_versions(call: &Call, prefix: &str, page: Page) -> Result<Vec<Summary>> {
    if !call.schemas().is_registry_in_use().await? {
        return Ok(Vec::new());
    }
    let list = registry::Call::ListSubjects { prefix: prefix.to_owned(), deleted: Deleted::Exclude, page };
    Ok(call.schemas().registry_as(list).await?)
}

fn advice(subject: &str) -> Html {
    html! {
        p { "Register an Avro, Protobuf or JSON schema, and records that use it are shown as JSON:" }
        pre { code { "ottla schema register " (subject) " schema.avsc" } }
        p { "Serializers register their own, at the URL that " code { "ottla start --registry" } " serves." }
    }
}
