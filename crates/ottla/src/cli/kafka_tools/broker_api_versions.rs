//! `kafka-broker-api-versions.sh`: prints the APIs of each broker. Health checks call it for its exit code.

use std::fmt::Write as _;

use ottla_admin::brokers::ApiSupport;
use ottla_admin::cluster::Broker;

use super::server::Server;
use crate::cli::terminal::output::write_to_stdout;

/// Print the API versions that each broker supports.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-broker-api-versions", version, infer_long_args = true)]
pub(super) struct BrokerApiVersions {
    #[command(flatten)]
    server: Server,
}

pub(super) fn run(tool: &BrokerApiVersions) -> anyhow::Result<()> {
    let brokers = tool.server.run(async |admin| Ok(admin.describe_api_versions().await?))?;
    let mut output = String::new();
    for (Broker { id, host, port, rack, fenced }, apis) in &brokers {
        writeln!(
            output,
            "{host}:{port} (id: {id} rack: {} isFenced: {fenced}) -> (",
            rack.as_deref().unwrap_or("null")
        )?;
        writeln!(output, "{}\n)", apis.iter().map(line).collect::<Vec<_>>().join(",\n"))?;
    }
    write_to_stdout(output.as_bytes())
}

/// The line of one API, with the newest version that this tool supports too.
fn line(ApiSupport { key, api, versions }: &ApiSupport) -> String {
    let (min, max) = (versions.start(), versions.end());
    match api {
        Some(api) => format!("\t{api}({key}): {min} to {max} [usable: {}]", max.min(api.codec_versions().end())),
        None => format!("\tUNKNOWN({key}): {min} to {max} [usable: none]"),
    }
}
