//! `ottla backup list`, `now` and `verify`.

use anyhow::ensure;
use ottla_admin::backup::{DamagedObject, Verification};
use ottla_admin::text::{counted, size, time};
use ottla_base::Timestamp;

use super::{Target, named, parse_time};
use crate::cli::terminal::output::note;
use crate::cli::terminal::table::Table;

/// The arguments of `ottla backup list`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A partial point lacks the newest records of some partitions. SIZE is that of one replica; points share their objects.
CLUSTER has written the point: `ottla cluster describe` shows the id of this one.

Examples:
    ottla backup list
    ottla backup list --until 3h"
)]
pub(super) struct List {
    /// Only points up to this time, such as 2026-11-24T10:00:00Z, or 3h for three hours ago
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    until: Option<Timestamp>,

    /// Most points to list
    #[arg(long, value_name = "COUNT", default_value_t = 20)]
    limit: usize,

    /// List all points
    #[arg(long, conflicts_with = "limit")]
    all: bool,

    #[command(flatten)]
    target: Target,
}

/// The arguments of `ottla backup verify`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A broker downloads each object once. The records of damaged objects are uploaded again for the next point.

Examples:
    ottla backup verify
    ottla backup verify --point 1440"
)]
pub(super) struct Verify {
    /// Only this point [default: all]
    #[arg(long, value_name = "NUMBER")]
    point: Option<u64>,

    #[command(flatten)]
    target: Target,
}

pub(super) fn list(List { until, limit, all, target }: &List) -> anyhow::Result<()> {
    target.connect.run(async |admin| {
        let listed = admin.list_restore_points(*until, if *all { usize::MAX } else { *limit }).await?;
        let mut table = Table::new(["point", "time", "state", "topics", "partitions", "size", "cluster"]);
        for it in &listed.points {
            let time = time::format(Timestamp(it.timestamp));
            table.row([
                it.number.to_string(),
                time,
                it.state(),
                it.topics.to_string(),
                it.partitions.to_string(),
                size(it.bytes),
                it.cluster_id.clone(),
            ]);
        }
        target.output.show(&listed.points, &table)?;

        listed.unreadable.iter().for_each(|message| note(format_args!("warning: {message}")));
        if listed.has_more {
            note("there are older points: add --all, or --until TIME");
        }
        Ok(())
    })
}

pub(super) fn now(Target { connect, output }: &Target) -> anyhow::Result<()> {
    connect.run(async |admin| {
        let point = admin.back_up_now().await?;
        let topics = counted(point.topics, "topic", "topics");
        output.show(&point, &format_args!("wrote {}: {topics}, {}\n", named(&point), size(point.bytes)))
    })
}

pub(super) fn verify(Verify { point, target }: &Verify) -> anyhow::Result<()> {
    target.connect.run(async |admin| {
        let verification = admin.verify_backup(*point).await?;
        let Verification { points, objects, bytes, damaged } = &verification;
        let (points, objects) = (counted(points, "point", "points"), counted(objects, "object", "objects"));
        let verdict = if damaged.is_empty() { ": all intact" } else { "" };
        let lines = String::from_iter(damaged.iter().map(line_of));
        target.output.show(
            &verification,
            &format_args!("{lines}checked {points} with {objects}, {}{verdict}\n", size(*bytes)),
        )?;

        ensure!(
            damaged.is_empty(),
            "{} corrupt or missing: if the cluster still has the records, `ottla backup now` writes an intact point; put the objects of \
             evicted records back. The points named above stay damaged until they expire",
            counted(damaged.len(), "object is", "objects are")
        );
        Ok(())
    })
}

fn line_of(DamagedObject { key, fault, content, first_point: first, last_point: last }: &DamagedObject) -> String {
    let points = if first == last { format!("point {first}") } else { format!("points {first} to {last}") };
    format!("{key} {fault}: {content}, for {points}\n")
}
