//! `kafka-log-dirs.sh`: prints the log directories of brokers and the sizes of their replicas, as JSON.

use anyhow::{Context as _, ensure};
use ottla_admin::Admin;
use ottla_admin::log_dirs::LogDir;
use ottla_admin::text::list;
use serde::Serialize;

use super::server::Server;
use crate::cli::terminal::output::write_to_stdout;

/// The error of a directory that is offline.
const OFFLINE: &str = "org.apache.kafka.common.errors.KafkaStorageException";

/// Show the log directories of brokers, with the sizes of their replicas.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-log-dirs", version, infer_long_args = true)]
// In other tools, `--broker-list` is an old name of `--bootstrap-server`.
#[command(mut_arg("bootstrap_server", |option| option.alias(None)))]
pub(super) struct LogDirs {
    #[command(flatten)]
    server: Server,

    /// Show the directories
    #[arg(long, required = true)]
    describe: bool,

    /// The brokers, as in 1,2 [default: all]
    #[arg(long, value_name = "BROKERS", value_delimiter = ',')]
    broker_list: Vec<i32>,

    /// The topics, as in orders,payments [default: all]
    #[arg(long, value_name = "TOPICS", value_delimiter = ',')]
    topic_list: Vec<String>,
}

/// The output. Its fields, and those of its parts, are in the order in which Kafka's tool prints them.
#[derive(Debug, Serialize)]
struct Description {
    brokers: Vec<Broker>,
    version: i32,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Broker {
    broker: i32,
    log_dirs: Vec<Directory>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Directory {
    partitions: Vec<Replica>,
    error: Option<&'static str>,
    log_dir: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Replica {
    partition: String,
    size: u64,
    offset_lag: i64,
    is_future: bool,
}

pub(super) fn run(tool: &LogDirs) -> anyhow::Result<()> {
    tool.server.run(async |admin| {
        let ids = tool.brokers(admin).await?;
        write_to_stdout(b"Querying brokers for log directories information\n")?;
        let mut brokers = Vec::new();
        for &broker in &ids {
            let found = admin.describe_log_dirs(broker).await.with_context(|| format!("broker {broker}"))?;
            brokers.push(Broker { broker, log_dirs: found.iter().map(|found| tool.directory(found)).collect() });
        }
        let (ids, json) = (list(&ids), serde_json::to_string(&Description { brokers, version: 1 })?);
        write_to_stdout(format!("Received log directory information from brokers {ids}\n{json}\n").as_bytes())
    })
}

impl LogDirs {
    /// The brokers to query, in ascending order. Errors: `--broker-list` names one that is not live.
    async fn brokers(&self, admin: &Admin) -> anyhow::Result<Vec<i32>> {
        let mut ids: Vec<i32> = admin.live_brokers().await?.iter().map(|broker| broker.id).collect();
        ids.sort_unstable();
        let unknown: Vec<i32> = self.broker_list.iter().copied().filter(|id| !ids.contains(id)).collect();
        ensure!(
            unknown.is_empty(),
            "ERROR: The given brokers do not exist from --broker-list: {}. Current existent brokers: {}",
            list(&unknown),
            list(&ids)
        );
        ids.retain(|id| self.broker_list.is_empty() || self.broker_list.contains(id));
        Ok(ids)
    }

    fn directory(&self, found: &LogDir) -> Directory {
        let shows_all = self.topic_list.iter().all(String::is_empty);
        let is_shown = |name: &str| shows_all || self.topic_list.iter().any(|listed| listed == name);
        let partitions =
            found.replicas.iter().filter(|replica| is_shown(&replica.partition.topic)).map(|replica| Replica {
                partition: replica.partition.to_string(),
                size: replica.size_bytes,
                offset_lag: replica.offset_lag,
                is_future: replica.is_future,
            });
        let error = found.is_offline.then_some(OFFLINE);
        Directory { partitions: partitions.collect(), error, log_dir: found.path.display().to_string() }
    }
}
