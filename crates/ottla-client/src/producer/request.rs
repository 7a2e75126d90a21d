//! Sends one Produce request, and interprets its response.

use std::ops::RangeInclusive;
use std::time::Duration;

use ottla_base::CollectMap as _;
use ottla_net::timer;
use ottla_protocol::messages::produce_response::PartitionProduceResponse;
use ottla_protocol::messages::{BrokerId, ProduceRequest, ProduceResponse};
use ottla_protocol::{ApiKey, ErrorCode};

use crate::{BrokerError, ClusterClient, ClusterError, Error, Rejection, Result, Retry};

/// From the first version with record batches to the last that names topics and leaves transactions to the client.
pub(super) const VERSIONS: RangeInclusive<i16> = 3..=11;

/// The outcome of sending the first batch of some partitions: its base offset, if that is known.
pub(super) type Outcome = (Vec<i32>, Result<Option<i64>, Unacknowledged>);

/// The reason that an attempt was not acknowledged.
pub(super) struct Unacknowledged {
    pub(super) error: Error,
    /// True if the batch may have reached a broker.
    pub(super) was_sent: bool,
    /// True if the batch may have been written nevertheless.
    pub(super) in_doubt: bool,
    /// The index in the batch of the record that caused the failure, if the broker named one.
    pub(super) invalid_record: Option<usize>,
}

/// A failure without a response for the partition.
impl From<Error> for Unacknowledged {
    fn from(error: Error) -> Unacknowledged {
        let was_sent = matches!(
            error,
            Error::IncompleteResponse { api: ApiKey::Produce }
                | Error::Cluster(ClusterError::Broker(
                    BrokerError::Call { api: ApiKey::Produce, .. }
                        | BrokerError::Abandoned { api: ApiKey::Produce, .. }
                ))
        );
        Unacknowledged { error, was_sent, in_doubt: was_sent, invalid_record: None }
    }
}

/// Sends `request`, which is about one topic. Each of its partitions is in exactly one outcome.
pub(super) async fn send(
    cluster: &ClusterClient,
    leader: BrokerId,
    request: ProduceRequest,
    within: Duration,
) -> Vec<Outcome> {
    let called = call(cluster, leader, &request, Retry::within(within)).await;
    let partitions = request.topic_data[0].partition_data.iter().map(|data| data.index);
    match called {
        Ok(None) => vec![(partitions.collect(), Ok(None))],
        Ok(Some(response)) => {
            let responses = response.responses.iter().flat_map(|topic| &topic.partition_responses);
            let responses = responses.map(|response| (response.index, response)).collect_map();
            partitions.map(|partition| (vec![partition], acknowledgement(responses.get(&partition).copied()))).collect()
        }
        Err(error) => vec![(partitions.collect(), Err(error.into()))],
    }
}

/// Returns by the deadline of `retry`. With `acks=0` there is no response.
async fn call(
    cluster: &ClusterClient,
    leader: BrokerId,
    request: &ProduceRequest,
    retry: Retry,
) -> Result<Option<ProduceResponse>> {
    let connected = timer::timeout(retry.remaining(), cluster.leader_connection(Some(leader))).await;
    let in_time = connected.ok().filter(|_| !retry.remaining().is_zero());
    let broker = in_time.ok_or(Error::TimedOut { awaited: "a connection to the partition's leader" })??;
    if request.acks == 0 {
        broker.send(VERSIONS, request).await?;
        return Ok(None);
    }
    Ok(Some(broker.call_within(retry.remaining(), VERSIONS, request).await?))
}

/// Interprets the response for one partition.
fn acknowledgement(response: Option<&PartitionProduceResponse>) -> Result<Option<i64>, Unacknowledged> {
    let Some(response) = response else {
        return Err(Error::IncompleteResponse { api: ApiKey::Produce }.into());
    };
    let Some(rejection) = Rejection::of(response.error_code, response.error_message.as_ref()) else {
        return Ok(Some(response.base_offset));
    };
    if rejection.code() == Some(ErrorCode::DuplicateSequenceNumber) {
        // The batch was written before, and the response was lost.
        return Ok(None);
    }
    let record_error = response.record_errors.first();
    Err(Unacknowledged {
        was_sent: true,
        in_doubt: response.base_offset >= 0
            || matches!(rejection.code(), Some(ErrorCode::RequestTimedOut | ErrorCode::NotEnoughReplicasAfterAppend)),
        invalid_record: record_error.and_then(|record| usize::try_from(record.batch_index).ok()),
        error: rejection.with_detail(record_error.and_then(|record| record.batch_index_error_message.as_ref())).into(),
    })
}
