//! `ottla topic delete-records`.

use std::collections::BTreeMap;

use anyhow::{anyhow, bail};
use ottla_admin::offsets::OffsetSpec;
use ottla_admin::text::counted;
use ottla_admin::topics::{Hazard, LowWatermarks};
use ottla_admin::{Error, Rejection};
use ottla_protocol::ErrorCode;
use serde::Serialize;

use crate::cli::args::offset_spec;
use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::confirm;
use crate::cli::terminal::output::{Output, note};
use crate::cli::terminal::table::{Table, or_dash};

/// The arguments of `ottla topic delete-records`.
#[derive(Debug, clap::Args)]
#[command(after_help = "--before takes `end`, an offset, a time, or an age:
    end    42    2030-01-31T10:00:00Z    12h

Examples:
    ottla topic delete-records orders --before 12h
    ottla topic delete-records orders --partition 3 --before 1500 --yes")]
pub(super) struct DeleteRecords {
    /// The topic's name
    topic: String,

    /// The first record to keep; `end` keeps none
    #[arg(long, value_name = "WHERE", value_parser = offset_spec::parse)]
    before: OffsetSpec,

    /// Partitions, as in 0,2 [default: all]
    #[arg(short, long, value_delimiter = ',')]
    partition: Vec<i32>,

    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output for one partition.
#[derive(Debug, Serialize)]
struct Outcome {
    partition: i32,
    old_beginning: i64,
    new_beginning: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

pub(super) fn run(delete: &DeleteRecords) -> anyhow::Result<()> {
    let topic = &delete.topic;
    if let Some(consequence) = Hazard::DeleteRecords.consequence(topic) {
        note(format_args!("warning: {consequence}"));
    }
    delete.connect.run(async |admin| {
        let plan =
            admin.plan_record_deletion(topic, &delete.partition, delete.before).await.map_err(|error| match error {
                Error::OffsetBeyondEnd { .. } => anyhow!("{error}: nothing was deleted"),
                other => other.into(),
            })?;
        for loss in &plan.stopped_at {
            note(format_args!(
                "warning: {} keeps its records from offset {} on, because the lost ones there may be newer: put their \
                 files back, run `ottla partition acknowledge-loss {topic}`, or pass an offset",
                loss.partition, plan.offsets[&loss.partition.partition]
            ));
        }
        if plan.records_max > 0 {
            super::readers::warn_of_backlog(admin, std::slice::from_ref(topic)).await;
        }
        if plan.records_max > 0 && !delete.yes {
            confirm(&format!(
                "This permanently deletes up to {} of {topic}",
                counted(plan.records_max, "record", "records")
            ))?;
        }
        show(&admin.delete_records(topic, &plan.offsets).await?, &plan.start_offsets, delete.output)
    })
}

fn show(results: &LowWatermarks, start_offsets: &BTreeMap<i32, i64>, output: Output) -> anyhow::Result<()> {
    let (mut table, mut outcomes) = (Table::new(["partition", "old start", "new start"]), Vec::new());
    for ((&partition, result), &old_beginning) in results.iter().zip(start_offsets.values()) {
        let (new_beginning, error) = (result.as_ref().ok().copied(), result.as_ref().err().map(explain));
        table.row([partition.to_string(), old_beginning.to_string(), or_dash(new_beginning)]);
        outcomes.push(Outcome { partition, old_beginning, new_beginning, error });
    }
    output.show(&outcomes, &table)?;
    match outcomes.into_iter().find_map(|outcome| Some((outcome.partition, outcome.error?))) {
        Some((partition, error)) => bail!("partition {partition}: {error}"),
        None => Ok(()),
    }
}

fn explain(rejection: &Rejection) -> String {
    let reason = match rejection.code() {
        Some(ErrorCode::PolicyViolation) => {
            "the topic's cleanup.policy is compact, without delete, or the topic is a read-only mirror"
        }
        Some(ErrorCode::InvalidTopic) => "records of internal topics cannot be deleted",
        Some(ErrorCode::RequestTimedOut) => {
            "too few replicas have confirmed the deletion: see `ottla cluster describe`"
        }
        _ => return rejection.to_string(),
    };
    reason.to_owned()
}
