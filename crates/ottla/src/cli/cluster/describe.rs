//! `ottla cluster describe`.

use std::{fmt, mem};

use anyhow::ensure;
use ottla_admin::cluster::{BrokerHealth, Health};
use ottla_admin::text::{counted, problems};
use serde::Serialize;

use crate::cli::connect::Connect;
use crate::cli::quorum;
use crate::cli::terminal::output::Output;
use crate::cli::terminal::table::Table;

/// The arguments of `ottla cluster describe`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Problems are listed below the tables, each with its remedy. Notes do not change the exit code.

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
struct Report {
    #[serde(flatten)]
    health: Health,
    problems: Vec<String>,
    notes: Vec<String>,
}

pub(super) fn run(Describe { connect, output }: &Describe) -> anyhow::Result<()> {
    let mut health = connect.run(async |admin| Ok(admin.health().await?))?;
    let problems = mem::take(&mut health.problems).into_iter().map(problems::describe).collect();
    let report = Report { notes: problems::notes(&health), health, problems };
    output.show(&report, &report)?;
    let count = report.problems.len();
    ensure!(count == 0, "the cluster is not healthy: {}", counted(count, "problem", "problems"));
    Ok(())
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "cluster {}", self.health.cluster_id)?;
        let mut table = Table::new(["broker", "host", "port", "rack", "state"]);
        for BrokerHealth { broker, .. } in &self.health.brokers {
            let state = if broker.fenced { "fenced" } else { "" };
            let rack = broker.rack.clone().unwrap_or_default();
            table.row([broker.id.to_string(), broker.host.clone(), broker.port.to_string(), rack, state.to_owned()]);
        }
        table.fmt(f)?;
        if let Some(quorum) = &self.health.quorum {
            write!(f, "\n{}", quorum::table(quorum))?;
        }
        for problem in &self.problems {
            write!(f, "\n- {problem}")?;
        }
        for note in &self.notes {
            write!(f, "\nnote: {note}")?;
        }
        if self.problems.is_empty() && self.notes.is_empty() { Ok(()) } else { writeln!(f) }
    }
}
