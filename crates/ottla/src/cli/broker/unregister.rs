//! `ottla broker unregister`.

use std::ops::RangeInclusive;

use ottla_protocol::messages::{BrokerId, UnregisterBrokerRequest};
use serde::Serialize;

use crate::cli::connect::{Connect, Session};
use crate::cli::output::{Output, note};
use crate::cli::refusal::Refusal;

const VERSIONS: RangeInclusive<i16> = 0..=0;

/// The arguments of `ottla broker unregister`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Stop the broker first. Its replicas stay assigned to it until `ottla broker drain` moves them. If it starts again, it is
back.

Example:
    ottla broker unregister 3"
)]
pub(super) struct Unregister {
    /// The broker's node.id
    #[arg(value_name = "NODE", allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(0..))]
    node: i32,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output of `ottla broker unregister`.
#[derive(Debug, Serialize)]
struct Unregistered {
    broker: i32,
    unregistered: bool,
}

pub(super) fn run(Unregister { node, connect, output }: Unregister) -> anyhow::Result<()> {
    connect.run(async |session| session.retrying(async || unregister(session, node).await).await)?;
    show(node, output)
}

/// Says that the cluster has forgotten a broker.
pub(super) fn show(node: i32, output: Output) -> anyhow::Result<()> {
    output.show(&Unregistered { broker: node, unregistered: true }, &format_args!("unregistered broker {node}\n"))
}

/// Has the cluster forget a broker.
pub(super) async fn unregister(session: &Session, node: i32) -> anyhow::Result<()> {
    let request = UnregisterBrokerRequest::default().with_broker_id(BrokerId(node));
    let response = session.cluster.controller().await?.call(VERSIONS, &request).await?;
    Refusal::check(response.error_code, response.error_message.as_ref())?;
    if let Some(warning) = response.error_message.filter(|words| !words.is_empty()) {
        note(warning.as_str());
    }
    Ok(())
}
