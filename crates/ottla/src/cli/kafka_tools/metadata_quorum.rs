//! `kafka-metadata-quorum.sh`: describes the metadata quorum, and removes voters.

use std::fmt::Write as _;

use ottla_admin::Admin;
use ottla_admin::quorum::{Controller, Quorum};
use serde::Serialize;

use super::server::Server;
use crate::cli::terminal::output::write_to_stdout;

/// Describe the metadata quorum, and change its voters.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-metadata-quorum", version, infer_long_args = true)]
pub(super) struct MetadataQuorum {
    #[command(flatten)]
    server: Server,

    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Show the controllers
    Describe(Describe),
    /// Not supported: Kafka's tool takes the controller from a configuration file
    #[command(hide = true)]
    AddController,
    /// Remove a controller from the voters
    RemoveController(RemoveController),
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct Describe {
    /// Show a summary
    #[arg(long)]
    status: bool,

    /// Show the replication state of each controller
    #[arg(long)]
    replication: bool,
}

#[derive(Debug, clap::Args)]
struct RemoveController {
    /// The controller's node.id
    #[arg(long, short = 'i')]
    controller_id: i32,

    /// The id of its metadata log directory
    #[arg(long, short = 'd', allow_hyphen_values = true)]
    controller_directory_id: ottla_base::Uuid,

    /// Print the change without making it
    #[arg(long)]
    dry_run: bool,
}

pub(super) fn run(tool: &MetadataQuorum) -> anyhow::Result<()> {
    let output = tool.server.run(async |admin| match &tool.action {
        Action::Describe(Describe { replication: true, .. }) => Ok(replication(&admin.describe_quorum().await?)),
        Action::Describe(_) => {
            let quorum = admin.describe_quorum().await?;
            status(&admin.cluster_id().await?, &quorum)
        }
        Action::AddController => {
            anyhow::bail!(
                "add-controller is not supported: start the controller, and call `ottla quorum add` with its id"
            )
        }
        Action::RemoveController(remove) => remove.run(admin).await,
    })?;
    write_to_stdout(output.as_bytes())
}

impl RemoveController {
    async fn run(&self, admin: &Admin) -> anyhow::Result<String> {
        let RemoveController { controller_id: id, controller_directory_id: directory, dry_run } = self;
        if *dry_run {
            return Ok(format!("DRY RUN of removing KRaft controller {id} with directory id {directory}\n"));
        }
        admin.remove_voter(*id, Some(*directory)).await?;
        Ok(format!("Removed KRaft controller {id} with directory id {directory}\n"))
    }
}

/// A controller, as `--status` shows it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Member<'a> {
    id: i32,
    directory_id: &'a str,
    endpoints: &'a [String],
}

fn status(cluster_id: &str, quorum: &Quorum) -> anyhow::Result<String> {
    let members = |voter: bool| -> anyhow::Result<String> {
        let members = quorum.controllers.iter().filter(|it| it.voter == voter);
        let shown = members.map(|Controller { id, directory_id, addresses, .. }| {
            serde_json::to_string(&Member { id: *id, directory_id, endpoints: addresses })
        });
        // Kafka's tool has a space after each comma and colon, and scripts split there.
        let shown: Vec<String> =
            shown.map(|it| Ok(it?.replace(",\"", ", \"").replace("\":", "\": "))).collect::<anyhow::Result<_>>()?;
        Ok(format!("[{}]", shown.join(", ")))
    };
    let lag = quorum.voters().filter_map(|it| it.lag).max().unwrap_or(0);
    let caught_up = |it: &Controller| it.last_caught_up_ms;
    let active = quorum.voters().find(|it| it.id == quorum.leader).and_then(caught_up);
    let lag_ms = match quorum.voters().map(caught_up).min().flatten() {
        Some(last) if lag > 0 => active.map_or(-1, |active| active - last),
        Some(_) => 0,
        None => -1,
    };
    let mut output = String::new();
    for (name, value) in [
        ("ClusterId:", cluster_id.to_owned()),
        ("LeaderId:", quorum.leader.to_string()),
        ("LeaderEpoch:", quorum.epoch.to_string()),
        ("HighWatermark:", quorum.high_watermark.to_string()),
        ("MaxFollowerLag:", lag.to_string()),
        ("MaxFollowerLagTimeMs:", lag_ms.to_string()),
        ("CurrentVoters:", members(true)?),
        ("CurrentObservers:", members(false)?),
    ] {
        writeln!(output, "{name:<24}{value}")?;
    }
    Ok(output)
}

/// The table of Kafka's tool, whose columns end in a tab.
fn replication(quorum: &Quorum) -> String {
    let heading =
        ["NodeId", "DirectoryId", "LogEndOffset", "Lag", "LastFetchTimestamp", "LastCaughtUpTimestamp", "Status"];
    let mut rows = vec![heading.map(str::to_owned)];
    let number = |value: Option<i64>| value.unwrap_or(-1).to_string();
    let mut controllers: Vec<&Controller> = quorum.controllers.iter().collect();
    controllers.sort_by_key(|it| it.id != quorum.leader);
    rows.extend(controllers.into_iter().map(|it| {
        let status = match it.voter {
            true if it.id == quorum.leader => "Leader",
            true => "Follower",
            false => "Observer",
        };
        [
            it.id.to_string(),
            it.directory_id.clone(),
            number(it.log_end_offset),
            number(it.lag),
            number(it.last_seen_ms),
            number(it.last_caught_up_ms),
            status.to_owned(),
        ]
    }));
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or_default();
    let widths: Vec<usize> = (0..heading.len()).map(width).collect();
    let line = |row: &[String; 7]| {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}\t"));
        cells.chain(["\n".to_owned()]).collect::<String>()
    };
    rows.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn controller(id: i32, end: i64, last: i64) -> Controller {
        Controller {
            id,
            voter: true,
            directory_id: format!("directory-{id}"),
            log_end_offset: Some(end),
            lag: Some(99 - end),
            last_seen_ms: Some(last),
            last_caught_up_ms: Some(last),
            since_last_seen_ms: None,
            addresses: vec![format!("CONTROLLER://c{id}:9093")],
        }
    }

    /// The expected lines are those of Apache Kafka 4.3's tool.
    #[test]
    fn the_output_has_the_form_of_kafkas_tool() {
        let controllers = vec![controller(1, 99, 5000), controller(3, 90, 4700)];
        let quorum = Quorum { leader: 1, epoch: 7, high_watermark: 94, controllers };
        let expected = "\
ClusterId:              oAXNSAirrtRbWXDe-H4ojg
LeaderId:               1
LeaderEpoch:            7
HighWatermark:          94
MaxFollowerLag:         9
MaxFollowerLagTimeMs:   300
CurrentVoters:          [{\"id\": 1, \"directoryId\": \"directory-1\", \"endpoints\": [\"CONTROLLER://c1:9093\"]}, \
             {\"id\": 3, \"directoryId\": \"directory-3\", \"endpoints\": [\"CONTROLLER://c3:9093\"]}]
CurrentObservers:       []
";
        assert_eq!(status("oAXNSAirrtRbWXDe-H4ojg", &quorum).unwrap(), expected);
        let expected = "NodeId\tDirectoryId\tLogEndOffset\tLag\tLastFetchTimestamp\tLastCaughtUpTimestamp\tStatus  \t
1     \tdirectory-1\t99          \t0  \t5000              \t5000                 \tLeader  \t
3     \tdirectory-3\t90          \t9  \t4700              \t4700                 \tFollower\t
";
        assert_eq!(replication(&quorum), expected);
    }
}
