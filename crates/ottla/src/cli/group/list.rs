//! `ottla group list`.

use std::ops::RangeInclusive;

use anyhow::Context;
use futures_util::future::try_join_all;
use ottla_client::Topics;
use ottla_protocol::messages::list_groups_response::ListedGroup;
use ottla_protocol::messages::{BrokerId, ListGroupsRequest};
use serde::Serialize;

use crate::cli::connect::{Connect, Session};
use crate::cli::output::Output;
use crate::cli::refusal::Refusal;
use crate::cli::table::Table;

/// All versions: later ones add the state and the type of a group.
const VERSIONS: RangeInclusive<i16> = 0..=5;

/// The arguments of `ottla group list`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:
    ottla group list --json")]
pub(super) struct List {
    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output for one group.
#[derive(Debug, Serialize)]
pub(in crate::cli) struct Summary {
    pub(in crate::cli) group: String,
    pub(in crate::cli) state: String,
    protocol_type: String,
    /// `classic`, or `consumer` if the coordinator assigns the partitions (KIP-848).
    pub(in crate::cli) group_type: String,
}

pub(super) fn run(list: &List) -> anyhow::Result<()> {
    list.connect.run(async |session| {
        let mut groups = all(session).await?;
        groups.sort_by(|one, other| one.group.cmp(&other.group));
        if groups.is_empty() && !list.output.json {
            let none = "there are no groups: `ottla consume TOPIC --group NAME` makes one\n";
            return list.output.show(&groups, &none);
        }
        let mut table = Table::new(["group", "state", "protocol type"]);
        for group in &groups {
            table.row([group.group.clone(), group.state.clone(), group.protocol_type.clone()]);
        }
        list.output.show(&groups, &table)
    })
}

/// All groups of the cluster.
pub(in crate::cli) async fn all(session: &Session) -> anyhow::Result<Vec<Summary>> {
    session.retrying(async || list_all(session).await).await
}

/// The group of this name, of any protocol. Errors: there is none.
pub(super) async fn find(session: &Session, group: &str) -> anyhow::Result<Summary> {
    let found = all(session).await?.into_iter().find(|summary| summary.group == group);
    found.with_context(|| format!("there is no group {group}: `ottla group list` shows those that there are"))
}

/// Lists the groups of every broker, because a broker knows only those that it coordinates.
async fn list_all(session: &Session) -> anyhow::Result<Vec<Summary>> {
    let metadata = session.cluster.metadata(Topics::None).await?;
    let requests = metadata.brokers.iter().map(|broker| list_of_broker(session, broker.node_id));
    Ok(try_join_all(requests).await?.into_iter().flatten().collect())
}

async fn list_of_broker(session: &Session, broker_id: BrokerId) -> anyhow::Result<Vec<Summary>> {
    let Some(broker) = session.cluster.broker(broker_id).await? else { return Ok(Vec::new()) };
    let response = broker.call(VERSIONS, &ListGroupsRequest::default()).await?;
    Refusal::check(response.error_code, None)?;
    Ok(response.groups.iter().map(summary).collect())
}

fn summary(group: &ListedGroup) -> Summary {
    Summary {
        group: group.group_id.to_string(),
        state: group.group_state.to_string(),
        protocol_type: group.protocol_type.to_string(),
        // Brokers that do not tell the type have no other.
        group_type: if group.group_type.is_empty() { "classic".to_owned() } else { group.group_type.to_lowercase() },
    }
}
