//! `kafka-broker-api-versions.sh`: prints the APIs of each broker. Health checks call it for its exit code.

use std::fmt::Write as _;

use ottla_client::Topics;
use ottla_protocol::ApiKey;
use ottla_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};

use super::server::Server;
use crate::cli::output::write_to_stdout;
use crate::cli::refusal::Refusal;

/// Print the versions of the APIs that each broker serves.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-broker-api-versions", version, infer_long_args = true)]
pub(super) struct BrokerApiVersions {
    #[command(flatten)]
    server: Server,
}

pub(super) fn run(tool: &BrokerApiVersions) -> anyhow::Result<()> {
    let output = tool.server.run(async |session| {
        let metadata = session.retrying(async || Ok(session.cluster.metadata(Topics::None).await?)).await?;
        let mut output = String::new();
        for broker in &metadata.brokers {
            let Some(client) = session.cluster.broker(broker.node_id).await? else { continue };
            let response = client.call(0..=0, &ApiVersionsRequest::default()).await?;
            Refusal::check(response.error_code, None)?;
            let rack = broker.rack.as_ref().map_or("null", |rack| rack.as_str());
            let (host, port, id) = (broker.host.as_str(), broker.port, broker.node_id.0);
            writeln!(output, "{host}:{port} (id: {id} rack: {rack} isFenced: false) -> (")?;
            writeln!(output, "{}\n)", lines(&response).join(",\n"))?;
        }
        Ok(output)
    })?;
    write_to_stdout(output.as_bytes())
}

/// One line for each API, with the newest version that this tool could use too.
fn lines(response: &ApiVersionsResponse) -> Vec<String> {
    let line = |key: i16, min: i16, max: i16| match ApiKey::try_from(key) {
        Ok(api) => {
            let usable = max.min(*api.codec_versions().end());
            format!("\t{api}({key}): {min} to {max} [usable: {usable}]")
        }
        Err(_) => format!("\tUNKNOWN({key}): {min} to {max} [usable: none]"),
    };
    response.api_keys.iter().map(|api| line(api.api_key, api.min_version, api.max_version)).collect()
}
