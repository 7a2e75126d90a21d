//! The dialogs that create, alter and delete a topic.

use std::collections::BTreeMap;

use axum::response::Response;
use maud::html;
use ottla_admin::configs::Source;
use ottla_admin::text::{counted, size};
use ottla_base::CollectMap as _;
use serde::Deserialize;

use super::{Dialog, Outcome, field, input, tense, text_area, warnings};
use crate::actions::{self, AlterTopic, CreateTopic};
use crate::api::views::topic_configs;
use crate::call::Call;
use crate::error::{Error, Result};
use crate::html::{Tone, count, notice, or_dash, table, text, unresponsive};
use crate::pages::readers;

const SETTINGS_HINT: &str = "One NAME=VALUE on each line, such as retention.ms=86400000 or cleanup.policy=compact.";

#[derive(Default, Deserialize)]
#[serde(default)]
struct Fields {
    topic: String,
    partitions: Option<i32>,
    replication_factor: Option<i16>,
    start_groups: bool,
    configs: String,
    /// The settings that the form was filled in with. Only the user's edits are applied, so a change of somebody else's stays.
    shown_configs: String,
}

/// A dialog about the topic in the path.
pub(super) fn of_topic<'a>(call: &'a Call, title: &str, verb: &'a str) -> Dialog<'a> {
    let (topic, back) = (call.param("topic"), call.links().topic(call.param("topic"), "/records"));
    let layout = call.layout("Topics", title).under("Topics", call.links().to("/topics")).under(topic, back.clone());
    Dialog { call, layout, verb, is_destructive: false, back, fields: None }
}

pub(crate) async fn create(call: Call) -> Result<Response> {
    let (call, back) = (&call, call.links().to("/topics"));
    let fields = Some(html! {
        (input(call, "Name", "topic", "text", "", "Letters, digits, dots, dashes and underscores."))
        div.row {
            (input(call, "Partitions", "partitions", "number", "default", "At most this many consumers of a group work in parallel."))
            (input(call, "Replication factor", "replication_factor", "number", "default", "The number of brokers that have a copy."))
        }
        (text_area(call, "Settings", "configs", 4, "", SETTINGS_HINT))
    });
    let layout = call.layout("Topics", "Create topic").under("Topics", back.clone());
    let run = |dry_run| async move {
        let Fields { topic, partitions, replication_factor, configs, .. } = call.form()?;
        let configs = parse_settings(&configs)?;
        let rows = html! { @for (name, value) in &configs { tr { td.mono.name { (text::name(name)) } td.mono.name { (text::name(value)) } } } };
        let settings =
            (!configs.is_empty()).then(|| table("Settings", html! { th { "Setting" } th { "Value" } }, rows));
        let created = CreateTopic { topic: topic.trim().to_owned(), partitions, replication_factor, configs }
            .run(call, dry_run)
            .await?;
        let summary = html! {
            "Topic " code { (created.topic) } (tense(dry_run, " will be", " was")) " created with "
            (counted(created.partitions, "partition", "partitions")) " and replication factor " (created.replication_factor) "."
        };
        let details = html! { (warnings(&created.warnings)) (settings.unwrap_or_default()) };
        Ok(Outcome {
            summary,
            details,
            pinned: Vec::new(),
            next: ("Open the topic", call.links().topic(&created.topic, "/records")),
        })
    };
    Dialog { call, layout, verb: "Create topic", is_destructive: false, back, fields }.respond(run).await
}

pub(crate) async fn alter(call: Call) -> Result<Response> {
    let (call, topic) = (&call, call.param("topic"));
    let partition_count = call.views().topic(topic).await?.partitions.len().to_string();
    let overrides = topic_configs(call).await?.into_iter().filter(|config| config.source == Source::Topic);
    let overrides =
        String::from_iter(overrides.map(|config| format!("{}={}\n", config.name, config.value.unwrap_or_default())));
    let fields = Some(html! {
        (input(call, "Partitions", "partitions", "number", &partition_count, "The count can only grow."))
        label.check {
            input type="checkbox" name="start_groups" value="true" checked[call.body.is_empty() || field(call, "start_groups").is_some()];
            "Start stopped groups at the beginning of new partitions, so that they skip no record"
        }
        (text_area(call, "Settings", "configs", 8, &overrides, &format!("{SETTINGS_HINT} Remove a line to return to the default.")))
        input type="hidden" name="shown_configs" value=(field(call, "shown_configs").unwrap_or(overrides));
    });
    let run = |dry_run| async move {
        let Fields { partitions, start_groups, configs, shown_configs, .. } = call.form()?;
        let configs = edits(parse_settings(&shown_configs)?, parse_settings(&configs)?);
        let altered = AlterTopic { partitions, start_groups, configs }.run(call, topic, dry_run).await?;
        let grows = altered.partitions > altered.previous_partitions;
        if !grows && altered.configs.is_empty() {
            return Err(Error::invalid("nothing would change"));
        }
        let rows = html! {
            @if grows { tr { td { "Partitions" } td { (altered.previous_partitions) } td { (altered.partitions) } } }
            @for change in &altered.configs {
                tr {
                    td.mono.name { (text::name(&change.name)) }
                    td.mono.name { (or_dash(change.before.as_deref().map(text::name))) }
                    td.mono.name { @if let Some(after) = &change.after { (text::name(after)) } @else { span.faint { "default" } } }
                }
            }
        };
        let started =
            altered.groups_at_risk.iter().filter(|it| it.started || (dry_run && start_groups && it.can_start()));
        let started = Vec::from_iter(started.map(|it| it.group.as_str())).join(", ");
        let details = html! {
            (warnings(&altered.risks))
            @if !started.is_empty() {
                (notice(Tone::Plain, html! { "These stopped groups " (tense(dry_run, "will start", "start")) " at the beginning of the new partitions: " (text::line(&started)) "." }))
            }
            (warnings(&altered.warnings))
            (table("Changes", html! { th { "Setting" } th { "Before" } th { "After" } }, rows))
        };
        let summary = html! { "Topic " code { (topic) } (tense(dry_run, " will be", " was")) " altered." @if grows && dry_run { " Partitions cannot be removed again." } };
        Ok(Outcome {
            summary,
            details,
            pinned: Vec::new(),
            next: ("Show the settings", call.links().topic(topic, "/settings")),
        })
    };
    Dialog { fields, ..of_topic(call, "Alter", "Alter topic") }.respond(run).await
}

pub(crate) async fn delete(call: Call) -> Result<Response> {
    let (call, topic) = (&call, call.param("topic"));
    let run = |dry_run| async move {
        let deleted = actions::delete_topic(call, topic, field(call, "topic_id").as_deref(), dry_run).await?;
        let summary = html! {
            "Topic " code { (topic) } (tense(dry_run, " will be", " was")) " deleted with its "
            @if deleted.summary.compacted { "records" } @else { (counted(count(deleted.summary.records), "record", "records")) }
            " (" (size(deleted.summary.bytes)) ")." @if dry_run { " This cannot be undone." }
        };
        let details = html! {
            @if dry_run { (unresponsive(&deleted.unresponsive_brokers)) }
            @if dry_run && !deleted.affected_readers.is_empty() {
                p { "These readers lose their progress, and the records that they have not finished:" }
                (readers::list(call, &deleted.affected_readers, deleted.summary.partitions))
            }
        };
        Ok(Outcome {
            summary,
            details,
            pinned: vec![("topic_id", deleted.topic_id)],
            next: ("Show the topics", call.links().to("/topics")),
        })
    };
    Dialog { is_destructive: true, ..of_topic(call, "Delete", "Delete topic") }.respond(run).await
}

fn parse_settings(text: &str) -> Result<BTreeMap<String, String>> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let setting = |line: &str| {
        let (name, value) =
            line.split_once('=').ok_or_else(|| Error::invalid(format_args!("{line:?} is not NAME=VALUE")))?;
        Ok((name.trim().to_owned(), value.trim().to_owned()))
    };
    lines.map(setting).collect()
}

/// The changes that turn `before` into `after`; `None` removes a setting.
fn edits(before: BTreeMap<String, String>, after: BTreeMap<String, String>) -> BTreeMap<String, Option<String>> {
    let removed =
        Vec::from_iter(before.keys().filter(|name| !after.contains_key(*name)).map(|name| (name.clone(), None)));
    let changed = after.into_iter().filter(|(name, value)| before.get(name) != Some(value));
    changed.map(|(name, value)| (name, Some(value))).chain(removed).collect_map()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_edited_lines_are_changes() {
        let changes =
            edits(parse_settings("a=1\r\nb=2\r\nc=3").unwrap(), parse_settings(" a = 1 \n\n# c\nb=x=y\nd=").unwrap());
        let expected = [("b", Some("x=y")), ("c", None), ("d", Some(""))];
        assert_eq!(Vec::from_iter(changes.iter().map(|(name, value)| (name.as_str(), value.as_deref()))), expected);
        assert!(parse_settings("retention.ms 5").is_err());
    }
}
