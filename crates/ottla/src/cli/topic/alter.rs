//! `ottla topic alter`.

use std::fmt;
use std::ops::RangeInclusive;

use anyhow::{Context as _, ensure};
use ottla_protocol::messages::CreatePartitionsRequest;
use ottla_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use serde::Serialize;

use super::{find, topic_name};
use crate::cli::config::Resource;
use crate::cli::config::alter::{ALLOWED, Altered, Changes};
use crate::cli::connect::{Connect, Session};
use crate::cli::moves::{Goal, Moving, Survey};
use crate::cli::output::{Output, counted};
use crate::cli::refusal::Refusal;

const VERSIONS: RangeInclusive<i16> = 0..=3;

/// The arguments of `ottla topic alter`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
    ottla topic alter orders --set retention.ms=86400000 --delete retention.bytes
    ottla topic alter orders --partitions 12
    ottla topic alter orders --replication-factor 3 --throttle 50M")]
pub(super) struct Alter {
    /// The topic's name
    topic: String,

    /// How many partitions to have; the number can only grow, and a key may then belong to another partition
    #[arg(short, long, allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,

    #[command(flatten)]
    changes: Changes,

    /// How many replicas each partition is to have; shows what would be copied, asks, and follows it to the end
    #[arg(short, long, value_name = "NUMBER", conflicts_with_all = ["partitions", "Changes"], allow_negative_numbers = true, value_parser = clap::value_parser!(u16).range(1..))]
    replication_factor: Option<u16>,

    #[command(flatten)]
    moving: Moving,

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
    settings: Vec<Altered>,
}

pub(super) fn run(alter: &Alter) -> anyhow::Result<()> {
    let (topic, dry_run) = (alter.topic.as_str(), alter.moving.dry_run);
    if let Some(factor) = alter.replication_factor {
        return alter.connect.run(async |session| {
            find(session, topic).await?;
            let goal = Goal::Replicate { topic: topic.to_owned(), factor: factor.into() };
            alter.moving.reach(session, &Survey::take_for_plan(session).await?, &goal, None, alter.output).await
        });
    }
    ensure!(alter.moving.throttle.is_none(), "--throttle is for --replication-factor");
    ensure!(
        alter.partitions.is_some() || !alter.changes.is_empty(),
        "say what to change: --partitions, --replication-factor, --set, --delete, --append or --subtract"
    );
    alter.connect.run(async |session| {
        let previous_partitions = i32::try_from(find(session, topic).await?.partitions.len())?;
        let partitions = alter.partitions.unwrap_or(previous_partitions);
        ensure!(
            partitions >= previous_partitions,
            "topic {topic} has {previous_partitions} partitions, and none can be taken away"
        );
        // Partitions are checked first and added last, so that a mistake in any option changes nothing.
        let grows = partitions > previous_partitions;
        if grows {
            grow(session, topic, partitions, true).await?;
        }
        let settings = alter.changes.apply(session, &Resource::Topic(topic.to_owned()), dry_run).await?;
        if grows && !dry_run {
            grow(session, topic, partitions, false).await?;
        }
        let report = Report { topic, dry_run, partitions, previous_partitions, settings };
        alter.output.show(&report, &report)
    })
}

/// Adds partitions until the topic has `count`.
async fn grow(session: &Session, topic: &str, count: i32, validate_only: bool) -> anyhow::Result<()> {
    let topic = CreatePartitionsTopic::default().with_name(topic_name(topic)).with_count(count).with_assignments(None);
    let request = CreatePartitionsRequest::default()
        .with_topics(vec![topic])
        .with_timeout_ms(session.timeout_ms())
        .with_validate_only(validate_only);
    let create = async || {
        let response = session.cluster.controller().await?.call(VERSIONS, &request).await?;
        let result = response.results.first().context("the broker tells nothing of the topic")?;
        Ok(Refusal::check(result.error_code, result.error_message.as_ref())?)
    };
    session.retrying(create).await
}

impl fmt::Display for Report<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Report { topic, dry_run, partitions, previous_partitions, settings } = self;
        if *dry_run {
            return f.write_str(ALLOWED);
        }
        if partitions != previous_partitions || settings.is_empty() {
            writeln!(
                f,
                "topic {topic} has {}, had {previous_partitions}",
                counted(partitions, "partition", "partitions")
            )?;
        }
        settings.iter().try_for_each(|setting| setting.fmt(f))
    }
}
