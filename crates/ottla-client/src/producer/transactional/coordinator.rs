//! [`TransactionCoordinator`]: a client of the broker that coordinates the transactions of one id.

use std::ops::RangeInclusive;
use std::time::Duration;

use ottla_base::{ProducerEpoch, ProducerId};
use ottla_net::transport::Endpoint;
use ottla_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use ottla_protocol::messages::{
    self as wire, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, EndTxnRequest, InitProducerIdRequest,
    StrBytes, TransactionalId,
};
use ottla_protocol::{ErrorCode, Request};

use crate::producer::batch::ProducerIdAndEpoch;
use crate::{ClusterClient, Error, Rejection, Result, Retry, topic_name};

/// The versions before KIP-890, which every broker serves: the producer adds partitions itself, and keeps its epoch.
const INIT_VERSIONS: RangeInclusive<i16> = 0..=4;
const ADD_VERSIONS: RangeInclusive<i16> = 0..=3;
const END_VERSIONS: RangeInclusive<i16> = 0..=3;

/// After a retriable error, each request is retried at a newly looked up coordinator until the client's timeout.
#[derive(Debug)]
pub(super) struct TransactionCoordinator<'a> {
    cluster: &'a ClusterClient,
    pub(super) transactional_id: TransactionalId,
    /// `None` if the coordinator has to be looked up first.
    endpoint: Option<Endpoint>,
}

impl<'a> TransactionCoordinator<'a> {
    pub(super) fn new(cluster: &'a ClusterClient, transactional_id: &str) -> TransactionCoordinator<'a> {
        let transactional_id = TransactionalId(StrBytes::from_string(transactional_id.to_owned()));
        TransactionCoordinator { cluster, transactional_id, endpoint: None }
    }

    /// Gets the next epoch of the id, which fences its previous producer and ends that one's transaction.
    pub(super) async fn init(&mut self, transaction_timeout: Duration) -> Result<ProducerIdAndEpoch> {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(self.transactional_id.clone()))
            .with_transaction_timeout_ms(i32::try_from(transaction_timeout.as_millis()).unwrap_or(i32::MAX))
            .with_producer_id(wire::ProducerId(-1))
            .with_producer_epoch(-1);
        let response = self.call(INIT_VERSIONS, &request, |it| Ok(Rejection::check(it.error_code, None)?)).await?;
        Ok(ProducerIdAndEpoch { id: ProducerId(response.producer_id.0), epoch: ProducerEpoch(response.producer_epoch) })
    }

    /// Adds all `partitions` to the transaction, or none. Errors: [`Error::Topic`] if the ACLs deny one, among others.
    pub(super) async fn add(&mut self, producer: ProducerIdAndEpoch, partitions: &[(&str, i32)]) -> Result<()> {
        let topics = partitions.chunk_by(|a, b| a.0 == b.0).map(|of_topic| {
            AddPartitionsToTxnTopic::default()
                .with_name(topic_name(of_topic[0].0))
                .with_partitions(of_topic.iter().map(|(_, partition)| *partition).collect())
        });
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(self.transactional_id.clone())
            .with_v3_and_below_producer_id(wire::ProducerId(producer.id.0))
            .with_v3_and_below_producer_epoch(producer.epoch.0)
            .with_v3_and_below_topics(topics.collect());
        self.call(ADD_VERSIONS, &request, check_added).await.map(drop)
    }

    /// Commits or aborts the transaction. The decision is durable when this returns.
    pub(super) async fn end(&mut self, producer: ProducerIdAndEpoch, is_commit: bool) -> Result<()> {
        let request = EndTxnRequest::default()
            .with_transactional_id(self.transactional_id.clone())
            .with_producer_id(wire::ProducerId(producer.id.0))
            .with_producer_epoch(producer.epoch.0)
            .with_committed(is_commit);
        self.call(END_VERSIONS, &request, |it| Ok(Rejection::check(it.error_code, None)?)).await.map(drop)
    }

    async fn call<R: Request>(
        &mut self,
        versions: RangeInclusive<i16>,
        request: &R,
        check: fn(&R::Response) -> Result<()>,
    ) -> Result<R::Response> {
        let mut retry = Retry::within(self.cluster.timeout());
        loop {
            let response = self.attempt(versions.clone(), request).await;
            let error = match response.and_then(|response| check(&response).map(|()| response)) {
                Err(error) if error.is_retriable() => error,
                outcome => return outcome,
            };
            if error.code() != Some(ErrorCode::ConcurrentTransactions) {
                self.endpoint = None;
            }
            if !retry.pause().await {
                return Err(error);
            }
        }
    }

    async fn attempt<R: Request>(&mut self, versions: RangeInclusive<i16>, request: &R) -> Result<R::Response> {
        let endpoint = match &self.endpoint {
            Some(endpoint) => endpoint,
            None => self
                .endpoint
                .insert(self.cluster.transaction_coordinator(&self.transactional_id, Duration::ZERO).await?),
        };
        Ok(self.cluster.connection(endpoint).await?.call(versions, request).await?)
    }
}

/// Finds the cause if no partition was added. The partitions that are not at fault have `OPERATION_NOT_ATTEMPTED`.
fn check_added(response: &AddPartitionsToTxnResponse) -> Result<()> {
    let rejections = response.results_by_topic_v3_and_below.iter().flat_map(|topic| {
        topic
            .results_by_partition
            .iter()
            .filter_map(move |it| Some((topic, Rejection::of(it.partition_error_code, None)?)))
    });
    let cause = rejections.min_by_key(|(_, rejection)| rejection.code() == Some(ErrorCode::OperationNotAttempted));
    let Some((topic, source)) = cause else { return Ok(()) };
    match source.code() {
        Some(ErrorCode::TopicAuthorizationFailed | ErrorCode::UnknownTopicOrPartition) => {
            Err(Error::Topic { topic: topic.name.to_string(), source })
        }
        _ => Err(source.into()),
    }
}
