//! `ottla partition reassignments`.

use std::ops::RangeInclusive;

use ottla_client::BrokerClient;
use ottla_protocol::messages::{BrokerId, ListPartitionReassignmentsRequest};
use serde::Serialize;

use super::Name;
use crate::cli::connect::{Connect, Session};
use crate::cli::output::Output;
use crate::cli::refusal::Refusal;
use crate::cli::table::{Table, list};

const VERSIONS: RangeInclusive<i16> = 0..=0;

/// The arguments of `ottla partition reassignments`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:
    ottla partition reassignments")]
pub(super) struct Reassignments {
    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// A partition that is moving.
#[derive(Debug, Serialize)]
pub(in crate::cli) struct Reassignment {
    #[serde(flatten)]
    pub(in crate::cli) name: Name,
    /// All replicas for now.
    pub(in crate::cli) replicas: Vec<i32>,
    /// Those of `replicas` that copy the records.
    pub(in crate::cli) adding: Vec<i32>,
    /// Those of `replicas` that leave afterwards.
    pub(in crate::cli) removing: Vec<i32>,
}

pub(super) fn run(command: &Reassignments) -> anyhow::Result<()> {
    command.connect.run(async |session| {
        let moving = session.retrying(async || reassignments(session).await).await?;
        if moving.is_empty() && !command.output.json {
            return command.output.show(&moving, &"no partition is moving\n");
        }
        let mut table = Table::new(["topic", "partition", "replicas", "adding", "removing"]);
        for Reassignment { name, replicas, adding, removing } in &moving {
            table.row([name.topic.clone(), name.partition.to_string(), list(replicas), list(adding), list(removing)]);
        }
        command.output.show(&moving, &table)
    })
}

/// The partitions that are moving.
pub(in crate::cli) async fn reassignments(session: &Session) -> anyhow::Result<Vec<Reassignment>> {
    reassignments_at(session, &session.cluster.controller().await?).await
}

/// The partitions that are moving, as far as `broker` knows.
pub(in crate::cli) async fn reassignments_at(
    session: &Session,
    broker: &BrokerClient,
) -> anyhow::Result<Vec<Reassignment>> {
    let request = ListPartitionReassignmentsRequest::default().with_timeout_ms(session.timeout_ms()).with_topics(None);
    let response = broker.call(VERSIONS, &request).await?;
    Refusal::check(response.error_code, response.error_message.as_ref())?;
    let ids = |ids: &[BrokerId]| ids.iter().map(|id| id.0).collect();
    let moving = response.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| Reassignment {
            name: Name::new(topic.name.as_str(), partition.partition_index),
            replicas: ids(&partition.replicas),
            adding: ids(&partition.adding_replicas),
            removing: ids(&partition.removing_replicas),
        })
    });
    let mut moving: Vec<Reassignment> = moving.collect();
    moving.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(moving)
}
