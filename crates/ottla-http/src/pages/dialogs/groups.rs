//! The dialogs that reset the offsets of a group, skip a record, and delete the group.

use axum::response::Response;
use maud::html;
use ottla_admin::groups::{GroupType, SkippedRecord};
use ottla_admin::text::counted;
use serde::Deserialize;

use super::{Dialog, Outcome, field, input, tense};
use crate::actions::{self, ResetOffsets, SkipRecord};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::html::{count, or_dash, table, text};
use crate::pages::{id, record};

#[derive(Default, Deserialize)]
#[serde(default)]
struct Fields {
    to: String,
    topic: Option<String>,
    partition: Option<i32>,
    offset: Option<i64>,
    copy_topic: Option<String>,
}

fn of_group<'a>(call: &'a Call, group: &str, verb: &'a str) -> Dialog<'a> {
    let back = call.links().group(group, "");
    let layout = call.layout("Groups", verb).under("Groups", call.links().to("/groups")).under(group, back.clone());
    Dialog { call, layout, verb, is_destructive: true, back, fields: None }
}

pub(crate) async fn reset(call: Call) -> Result<Response> {
    let (call, group) = (&call, &id(&call)?);
    let hint = "beginning, end, an offset, a time such as 2026-11-24T10:00:00Z, how long ago such as 15m, or a shift such as -100.";
    let fields = Some(html! {
        p { "Stop the group's consumers first. They continue from the new offsets when they start again." }
        (input(call, "To", "to", "text", "", hint))
        div.row { (input(call, "Topic", "topic", "text", "all", "")) (input(call, "Partition", "partition", "number", "all", "")) }
    });
    let run = |dry_run| async move {
        let Fields { to, topic, partition, .. } = call.form()?;
        let changes = ResetOffsets { to, topic, partition }.run(call, group, dry_run).await?.changes;
        let steps = || {
            changes
                .iter()
                .filter_map(|change| Some(i128::from(change.new_offset) - i128::from(change.committed_offset?)))
        };
        let (skipped, repeated): (i128, i128) =
            (steps().filter(|step| *step > 0).sum(), steps().filter(|step| *step < 0).sum());
        let summary = html! {
            "The offsets of " (counted(changes.len(), "partition", "partitions")) (tense(dry_run, " will be", " were")) " reset."
            @if skipped > 0 { " The group skips up to " (counted(count(skipped), "record", "records")) "." }
            @if repeated < 0 { " The group reads up to " (counted(count(-repeated), "record", "records")) " again." }
        };
        let rows = html! {
            @for change in &changes {
                tr { td.name { (text::line(change.name.to_string())) } td.number { (or_dash(change.committed_offset)) } td.number { (change.new_offset) } }
            }
        };
        let details = table("Offsets", html! { th { "Partition" } th.number { "Before" } th.number { "After" } }, rows);
        Ok(Outcome { summary, details, pinned: Vec::new(), next: ("Show the group", call.links().group(group, "")) })
    };
    Dialog { fields, ..of_group(call, group, "Reset offsets") }.respond(run).await
}

pub(crate) async fn skip(call: Call) -> Result<Response> {
    let (call, group) = (&call, &id(&call)?);
    let copy_topic = format!("{}.skipped", field(call, "topic").as_deref().unwrap_or("TOPIC"));
    let fields = Some(html! {
        p { "The group continues after its next record, of which a copy is kept. Stop the group's consumers first." }
        div.row { (input(call, "Topic", "topic", "text", "", "")) (input(call, "Partition", "partition", "number", "", "")) }
        (input(call, "Copy to topic", "copy_topic", "text", &copy_topic, "It is created if it does not exist."))
    });
    let run = |dry_run| async move {
        let Fields { topic, partition, offset, copy_topic, .. } = call.form()?;
        let (topic, partition) = topic.zip(partition).ok_or_else(|| Error::invalid("name a topic and a partition"))?;
        let (plan, skipped) = SkipRecord { topic, partition, offset, copy_topic }.run(call, group, dry_run).await?;
        let SkippedRecord { partition, offset, copy_topic, .. } = &skipped;
        let summary = html! {
            "Offset " (offset) " of " code { (text::line(partition.to_string())) } (tense(dry_run, " will be", " was")) " skipped and copied to "
            @if let Some((partition, offset)) = skipped.copy_partition.zip(skipped.copy_offset) {
                a href=(call.links().record(copy_topic, partition, offset, "")) { code { (text::name(copy_topic)) } }
            } @else { code { (text::name(copy_topic)) } }
            "."
        };
        let (pinned, next) = (vec![("offset", offset.to_string())], ("Show the group", call.links().group(group, "")));
        Ok(Outcome { summary, details: record::fields(call.links(), &plan.record, None), pinned, next })
    };
    Dialog { fields, ..of_group(call, group, "Skip record") }.respond(run).await
}

pub(crate) async fn delete(call: Call) -> Result<Response> {
    let call = &call;
    let group = &id(call)?;
    let run = |dry_run| async move {
        let deleted = actions::delete_group(call, group, dry_run).await?;
        let summary = html! {
            "Group " code { (text::name(group)) } (tense(dry_run, " will be", " was")) " deleted with its "
            @if deleted.group_type == GroupType::Share { "progress. Retention no longer waits for its unfinished jobs." }
            @else { "committed offsets. Its consumers start again where " code { "auto.offset.reset" } " says." }
            @if dry_run { " This cannot be undone." }
        };
        let rows = html! {
            @for partition in &deleted.partitions {
                tr {
                    td.name { (text::line(partition.name.to_string())) }
                    td.number { (or_dash(partition.committed_offset)) }
                    td.number { (or_dash(partition.lag.map(count))) }
                }
            }
        };
        let head = html! { th { "Partition" } th.number { "Offset" } th.number { "Lag" } };
        let details = html! { @if !deleted.partitions.is_empty() { (table("Offsets", head, rows)) } };
        Ok(Outcome { summary, details, pinned: Vec::new(), next: ("Show the groups", call.links().to("/groups")) })
    };
    of_group(call, group, "Delete group").respond(run).await
}
