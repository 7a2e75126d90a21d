//! `ottla topic create`.

use ottla_admin::topics::{CreatedTopic, NewTopic};
use ottla_protocol::ErrorCode;
use serde::Serialize;

use super::retention::warn_of_large_segments;
use crate::cli::args::name_value;
use crate::cli::connect::Connect;
use crate::cli::terminal::output::Output;

/// The arguments of `ottla topic create`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:
    ottla topic create orders --partitions 6 --config retention.ms=86400000")]
pub(super) struct Create {
    /// The topic's name
    topic: String,

    /// Number of partitions [default: the broker's num.partitions]
    #[arg(short, long, allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,

    /// Replicas per partition [default: default.replication.factor if it is set, or else the number of brokers, up to 3]
    #[arg(short, long, allow_negative_numbers = true, value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,

    /// A topic config; may be repeated
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = name_value::parse)]
    config: Vec<(String, String)>,

    /// Succeed if the topic already exists
    #[arg(long)]
    if_not_exists: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output of `ottla topic create`.
#[derive(Debug, Serialize)]
struct Created<'a> {
    topic: &'a str,
    created: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    partitions: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    replication_factor: Option<i16>,
}

pub(super) fn run(create: &Create) -> anyhow::Result<()> {
    let topic = create.topic.as_str();
    let new_topic = NewTopic {
        name: topic.to_owned(),
        partitions: create.partitions,
        replication_factor: create.replication_factor,
        assignment: Vec::new(),
        configs: create.config.clone(),
    };
    create.connect.run(async |admin| match admin.create_topic(&new_topic).await {
        Ok(CreatedTopic { partitions, replication_factor: factor }) => {
            warn_of_large_segments(admin, topic, create.config.iter().map(|(name, _)| name)).await;
            let report =
                Created { topic, created: true, partitions: Some(partitions), replication_factor: Some(factor) };
            let text = format!("created topic {topic}: partitions {partitions}, replication factor {factor}\n");
            create.output.show(&report, &text)
        }
        Err(error) if create.if_not_exists && error.code() == Some(ErrorCode::TopicAlreadyExists) => {
            let report = Created { topic, created: false, partitions: None, replication_factor: None };
            create.output.show(&report, &format!("topic {topic} already exists\n"))
        }
        Err(error) => Err(error.into()),
    })
}
