//! `ottla cluster describe`.

use std::fmt;
use std::ops::RangeInclusive;

use anyhow::bail;
use ottla_protocol::ApiKey;
use ottla_protocol::messages::{DescribeClusterRequest, DescribeClusterResponse};
use serde::Serialize;

use super::clocks::{Clock, clocks};
use super::disks::{Directory, directories};
use super::problems::{Partitions, problems};
use crate::cli::connect::{Connect, Session};
use crate::cli::output::{Output, counted};
use crate::cli::quorum::{self, describe_quorum};
use crate::cli::refusal::{Refusal, is_not_served};
use crate::cli::table::Table;

/// All versions: the fields that later ones add are off by default.
pub(super) const VERSIONS: RangeInclusive<i16> = 0..=2;

/// The first version that can show fenced brokers.
const FENCED_FROM: i16 = 2;

/// The arguments of `ottla cluster describe`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Below the tables is what is not healthy, and what to do about it.

Example:
    ottla cluster describe --bootstrap-server logs.example.com:9092")]
pub(super) struct Describe {
    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output of `ottla cluster describe`.
#[derive(Debug, Serialize)]
pub(super) struct Description {
    pub(super) cluster_id: String,
    /// The broker that takes requests for the controller, which may be any.
    pub(super) controller: Option<i32>,
    pub(super) brokers: Vec<Broker>,
    pub(super) log_dirs: Vec<Directory>,
    /// The quorum; `None` if no controller is active, or if the brokers do not tell.
    pub(super) quorum: Option<quorum::Description>,
    /// What is not healthy, each with what to do.
    pub(super) problems: Vec<String>,
}

/// One broker.
#[derive(Debug, Serialize)]
pub(super) struct Broker {
    pub(super) broker: i32,
    pub(super) host: String,
    pub(super) port: i32,
    pub(super) rack: Option<String>,
    /// True if the controllers do not hear from the broker.
    pub(super) fenced: bool,
    /// The broker's clock; `None` if it does not tell the time.
    #[serde(flatten)]
    pub(super) clock: Option<Clock>,
    /// The problems that the broker finds in its own settings.
    #[serde(skip)]
    pub(super) problems: Vec<String>,
}

pub(super) fn run(describe: &Describe) -> anyhow::Result<()> {
    describe.connect.run(async |session| {
        let description = describe_all(session).await?;
        describe.output.show(&description, &description)?;
        match description.problems.len() {
            0 => Ok(()),
            count => bail!("the cluster is not healthy: {}", counted(count, "problem", "problems")),
        }
    })
}

async fn describe_all(session: &Session) -> anyhow::Result<Description> {
    let response = session.retrying(async || describe_cluster(session).await).await?;
    let mut brokers: Vec<Broker> = response
        .brokers
        .iter()
        .map(|broker| Broker {
            broker: broker.broker_id.0,
            host: broker.host.to_string(),
            port: broker.port,
            rack: broker.rack.as_ref().map(|rack| rack.to_string()),
            fenced: broker.is_fenced,
            clock: None,
            problems: Vec::new(),
        })
        .collect();
    brokers.sort_by_key(|broker| broker.broker);
    let unreachable = clocks(session, &mut brokers).await;
    let quorum = match describe_quorum(session).await {
        Ok(quorum) => Ok(Some(quorum)),
        Err(error) if is_not_served(&error) => Ok(None),
        Err(error) => Err(error),
    };
    let partitions = Partitions::of(session).await?;
    let log_dirs = directories(session, &brokers, &unreachable).await;
    let mut problems = problems(&brokers, &unreachable, quorum.as_ref(), &partitions);
    problems.extend(log_dirs.iter().filter_map(Directory::problem));
    let controller = Some(response.controller_id.0).filter(|controller| *controller >= 0);
    let cluster_id = response.cluster_id.to_string();
    Ok(Description { cluster_id, controller, brokers, log_dirs, quorum: quorum.ok().flatten(), problems })
}

/// Asks any broker for all brokers, with the fenced ones if it can.
pub(in crate::cli) async fn describe_cluster(session: &Session) -> anyhow::Result<DescribeClusterResponse> {
    let broker = session.cluster.any().await?;
    let version = broker.version(ApiKey::DescribeCluster, VERSIONS)?;
    let request = DescribeClusterRequest::default().with_include_fenced_brokers(version >= FENCED_FROM);
    let response = broker.call(version..=version, &request).await?;
    Refusal::check(response.error_code, response.error_message.as_ref())?;
    Ok(response)
}

impl fmt::Display for Description {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "cluster {}", self.cluster_id)?;
        let mut table = Table::new(["broker", "host", "port", "rack", "state"]);
        for broker in &self.brokers {
            let state = if broker.fenced { "fenced" } else { "" };
            let rack = broker.rack.clone().unwrap_or_default();
            let (id, port) = (broker.broker.to_string(), broker.port.to_string());
            table.row([id, broker.host.clone(), port, rack, state.to_owned()]);
        }
        table.fmt(f)?;
        if let Some(quorum) = &self.quorum {
            writeln!(f)?;
            quorum.fmt(f)?;
        }
        for problem in &self.problems {
            write!(f, "\n- {problem}")?;
        }
        if self.problems.is_empty() { Ok(()) } else { writeln!(f) }
    }
}
