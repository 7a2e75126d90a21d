//! Asks a broker for its log directories and the replicas in them.

use std::ops::RangeInclusive;

use ottla_net::BrokerClient;
use ottla_protocol::messages::DescribeLogDirsRequest;
use ottla_protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;

use super::refusal::Refusal;

/// The disks' space is -1 below version 4.
const VERSIONS: RangeInclusive<i16> = 1..=4;

/// The log directories of `broker`, with all replicas. One that is offline has an error code and nothing else.
pub(super) async fn log_dirs(broker: &BrokerClient) -> anyhow::Result<Vec<DescribeLogDirsResult>> {
    let response = broker.call(VERSIONS, &DescribeLogDirsRequest::default().with_topics(None)).await?;
    Refusal::check(response.error_code, None)?;
    Ok(response.results)
}
