//! `ottla mirror create`.

use std::time::Duration;

use anyhow::ensure;
use ottla_admin::Admin;
use ottla_admin::mirrors::MirrorProblemKind;
use ottla_admin::text::counted;
use ottla_metadata::MirrorSpec;
use serde::Serialize;

use super::selection::SelectionArgs;
use super::{Target, advise, plan, problem_lines};
use crate::cli::args::duration;
use crate::cli::moves::parse_rate;

/// The default timeout. A broker sends many requests to the source, which may be distant, and creates the topics.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The arguments of `ottla mirror create`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Run this against the cluster that receives the copy. Its brokers define the source, which is Apache Kafka or Ottla: start
them with --mirror-source NAME=HOST:PORT, or set mirror.source.NAME.bootstrap.servers.

Records keep their offsets, and the topics are read-only until they are promoted. New topics and partitions follow. Without
--topic and --topic-pattern, all topics are copied. A pattern is a regular expression that matches a whole name. The timeout is
120 seconds by default.

Examples:
    ottla mirror create old --dry-run
    ottla mirror create old --acls --exclude-topic 'test-.*'
    ottla mirror create standby --source main --topic orders --topic-pattern 'pay.*' --keep 7d"
)]
pub(super) struct Create {
    /// The source's name in the brokers' settings [default: the mirror's name]
    #[arg(long, value_name = "NAME", value_parser = parse_source)]
    source: Option<String>,

    #[command(flatten)]
    selection: SelectionArgs,

    /// Copy ACLs too, and delete the copies of those that the source revokes
    #[arg(long)]
    acls: bool,

    /// Copy schemas too, with their ids
    #[arg(long)]
    schemas: bool,

    /// Keep records up to this age even if the source has deleted them
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true, value_parser = duration::parse)]
    keep: Option<Duration>,

    /// Replicas of each partition here [default: the cluster's]
    #[arg(long, value_name = "N", allow_negative_numbers = true, value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,

    /// The most bytes per second that each broker copies, such as 50M
    #[arg(long, value_name = "BYTES_PER_S", allow_negative_numbers = true, value_parser = parse_rate)]
    rate: Option<u64>,

    /// The most connections from each broker to each broker of the source
    #[arg(long, value_name = "N", allow_negative_numbers = true, default_value_t = MirrorSpec::CONNECTIONS)]
    connections: u16,

    /// Show what would be copied and what would not carry over, and change nothing
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    mirror: Target,
}

/// The output of `ottla mirror create`.
#[derive(Debug, Serialize)]
struct Created<'a> {
    name: &'a str,
    source: &'a str,
    /// The topics that it has so far.
    topic_count: Option<usize>,
}

pub(super) fn run(create: &Create) -> anyhow::Result<()> {
    let (mirror, spec) = (&create.mirror, &create.spec());
    mirror.connect.run_within(TIMEOUT, async |admin| {
        let outcome =
            if create.dry_run { preview(admin, mirror, spec).await } else { begin(admin, mirror, spec).await };
        outcome.map_err(|error| advise(error, &mirror.name, &spec.source))
    })
}

async fn preview(admin: &Admin, mirror: &Target, spec: &MirrorSpec) -> anyhow::Result<()> {
    let plan = admin.plan_mirror(&mirror.name, spec).await?;
    mirror.output.show(&plan, &plan::render(&plan))?;
    ensure!(plan.blockers.is_empty(), "the mirror cannot be created like this");
    Ok(())
}

async fn begin(admin: &Admin, Target { name, output, .. }: &Target, spec: &MirrorSpec) -> anyhow::Result<()> {
    admin.create_mirror(name, spec).await?;

    // The mirror exists now, so the command does not fail for the lack of a description.
    let summary = admin.describe_mirror(name).await.ok().map(|mirror| mirror.summary);
    let topic_count = summary.as_ref().map(|summary| summary.topic_count);

    let mut text = format!("created mirror {name} of source {}", spec.source);
    if let Some(count) = topic_count {
        text += &format!(", with {}", counted(count, "topic", "topics"));
    }
    text.push('\n');

    for problem in summary.iter().flat_map(|summary| &summary.problems) {
        // New partitions have no leader for a moment.
        if problem.kind != MirrorProblemKind::NoLeader {
            text += &problem_lines("problem", problem);
        }
    }

    text += &format!("follow its progress with `ottla mirror describe {name}`\n");
    output.show(&Created { name, source: &spec.source, topic_count }, &text)
}

impl Create {
    fn spec(&self) -> MirrorSpec {
        MirrorSpec {
            source: self.source.as_ref().unwrap_or(&self.mirror.name).clone(),
            topics: self.selection.topics(),
            groups: self.selection.groups(),
            copies_acls: self.acls,
            copies_schemas: self.schemas,
            keep_ms: self.keep.map(|keep| u64::try_from(keep.as_millis()).unwrap_or(u64::MAX)),
            replication_factor: self.replication_factor,
            rate_max: self.rate,
            connections: self.connections,
        }
    }
}

/// Rejects an address, which other tools take in this place.
fn parse_source(text: &str) -> Result<String, String> {
    if text.contains(':') {
        return Err(format!("expected a name, not an address: start every broker with `--mirror-source NAME={text}`"));
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        create: Create,
    }

    fn spec(line: &str) -> Result<MirrorSpec, clap::Error> {
        Line::try_parse_from(line.split(' ')).map(|line| line.create.spec())
    }

    #[test]
    fn name_alone_mirrors_all_of_the_source_with_that_name() {
        assert_eq!(spec("create old").unwrap(), MirrorSpec::of("old"));
    }

    #[test]
    fn no_groups_excludes_all_and_allows_no_choice() {
        assert_eq!(spec("create old --no-groups").unwrap().groups.excluded, ["(?s).*"]);
        assert!(spec("create old --no-groups --group billing").is_err());
    }

    #[test]
    fn an_address_is_no_source() {
        assert_eq!(parse_source("old").as_deref(), Ok("old"));
        assert!(parse_source("kafka:9092").unwrap_err().contains("--mirror-source NAME=kafka:9092"));
    }
}
