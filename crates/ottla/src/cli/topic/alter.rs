//! `ottla topic alter`.

use std::fmt;

use anyhow::ensure;
use ottla_admin::configs::{ConfigChange, Resource};
use ottla_admin::reassignments::Goal;
use ottla_admin::text::counted;
use ottla_admin::topics::{AlteredTopic, GroupAtRisk, Growth, Hazard};
use serde::Serialize;

use super::retention::warn_of_large_segments;
use crate::cli::config::alter::{Changes, VALIDATED, describe_change, warn_of_ignored};
use crate::cli::connect::Connect;
use crate::cli::moves::{self, PlanOptions};
use crate::cli::terminal::confirm::confirm_hazard;
use crate::cli::terminal::output::{Output, note};

/// The arguments of `ottla topic alter`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
    ottla topic alter orders --set retention.ms=86400000 --delete retention.bytes
    ottla topic alter orders --partitions 12
    ottla topic alter orders --replication-factor 3 --throttle 50M")]
pub(super) struct Alter {
    /// The topic's name
    topic: String,

    /// New partition count; it can only grow, and keys may then map to other partitions
    #[arg(short, long, allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,

    /// Start the topic's stopped groups at the beginning of the new partitions, so that they skip no record [default: true]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", requires = "partitions", conflicts_with = "replication_factor")]
    start_groups: Option<bool>,

    #[command(flatten)]
    changes: Changes,

    /// New replication factor; shows the reassignment, asks for confirmation, and waits until it completes
    #[arg(short, long, value_name = "NUMBER", conflicts_with_all = ["partitions", "Changes"], allow_negative_numbers = true, value_parser = clap::value_parser!(u16).range(1..))]
    replication_factor: Option<u16>,

    #[command(flatten)]
    plan: PlanOptions,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output of `ottla topic alter`.
#[derive(Debug, Serialize)]
struct Report<'a> {
    topic: &'a str,
    dry_run: bool,
    partitions: i32,
    previous_partitions: i32,
    settings: Vec<ConfigChange>,
    groups_at_risk: &'a [GroupAtRisk],
}

pub(super) fn run(alter: &Alter) -> anyhow::Result<()> {
    let (topic, dry_run) = (alter.topic.as_str(), alter.plan.dry_run);
    if let Some(factor) = alter.replication_factor {
        return alter.connect.run(async |session| {
            session.topic(topic).await?;
            let goal = Goal::Replicate { topic: topic.to_owned(), factor: factor.into() };
            alter.plan.execute(session, moves::topology(session).await?, goal, None, alter.output).await
        });
    }
    ensure!(alter.plan.throttle.is_none(), "--throttle requires --replication-factor");
    ensure!(
        alter.partitions.is_some() || !alter.changes.operations().is_empty(),
        "nothing to change: pass --partitions, --replication-factor, --set, --delete, --append or --subtract"
    );
    let operations = alter.changes.operations();
    for hazard in alter.partitions.map(|_| Hazard::AddPartitions).into_iter().chain(Hazard::of_configs(&operations)) {
        confirm_hazard(topic, hazard, alter.plan.yes || dry_run)?;
    }
    alter.connect.run(async |admin| {
        let mut growth = admin.plan_growth(topic, alter.partitions).await?;
        let starts_groups = alter.start_groups.unwrap_or(true);
        if let Some(growth) = &growth {
            // A change that the cluster rejects needs no warning.
            admin.alter_topic(topic, alter.partitions, &operations, true).await?;
            growth.warnings(starts_groups).iter().for_each(|warning| note(format_args!("warning: {warning}")));
        }
        let AlteredTopic { partitions, previous_partitions, configs } =
            admin.alter_topic(topic, alter.partitions, &operations, dry_run).await?;
        warn_of_ignored(&Resource::Topic(topic.to_owned()), &operations);
        if !dry_run {
            warn_of_large_segments(admin, topic, operations.iter().map(|(name, _)| name)).await;
        }
        if let Some(growth) = growth.as_mut().filter(|_| !dry_run) {
            if starts_groups {
                admin.start_groups(growth).await;
            }
            if let Some(names) = growth.names(|group| !group.started) {
                note(format_args!(
                    "to have {names} read the new partitions from their beginning, run for each while it is stopped: \
                     ottla group reset-offsets GROUP --topic {} --to beginning --execute",
                    growth.selection()
                ));
            }
        }
        let groups_at_risk = growth.as_ref().map_or(&[][..], |growth| &growth.groups);
        let report = Report { topic, dry_run, partitions, previous_partitions, settings: configs, groups_at_risk };
        alter.output.show(&report, &report)?;
        let failures = growth.as_ref().map(Growth::failures).unwrap_or_default();
        ensure!(failures.is_empty(), failures.join("; "));
        Ok(())
    })
}

impl fmt::Display for Report<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Report { topic, dry_run, partitions, previous_partitions, settings, groups_at_risk } = self;
        if *dry_run {
            return f.write_str(VALIDATED);
        }
        if partitions != previous_partitions || settings.is_empty() {
            writeln!(
                f,
                "topic {topic} has {}, had {previous_partitions}",
                counted(partitions, "partition", "partitions")
            )?;
        }
        for GroupAtRisk { group, .. } in groups_at_risk.iter().filter(|group| group.started) {
            writeln!(f, "group {} starts at the beginning of the new partitions", group.escape_debug())?;
        }
        settings.iter().try_for_each(|change| f.write_str(&describe_change(change)))
    }
}
