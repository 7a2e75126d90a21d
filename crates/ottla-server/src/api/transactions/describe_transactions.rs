//! DescribeTransactions (key 65): the producer, the state and the partitions of transactional ids (KIP-664).
//!
//! Version 0. Topics that the client may not describe are left out.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::TopicPartition;
use ottla_broker::{Broker, transactions, wire};
use ottla_coordinator::Transaction;
use ottla_metadata::AclOperation;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::describe_transactions_response::{TopicData, TransactionState};
use ottla_protocol::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ProducerId, TransactionalId,
};
use ottla_security::acl::{Resource, Rights};

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for DescribeTransactionsRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: DescribeTransactionsRequest,
) -> Outcome<DescribeTransactionsResponse> {
    /// Bounds the memory of the descriptions that are under way.
    const AT_ONCE: usize = 256;
    let ids = wire::distinct(request.transactional_ids.iter().map(|id| id.to_string()));
    let (broker, rights, memory) = (broker.clone(), call.rights, call.memory);
    Outcome::LaterAlone(Box::pin(async move {
        let _memory = memory;
        let mut states = Vec::with_capacity(ids.len());
        for some in ids.chunks(AT_ONCE) {
            states.extend(join_all(some.iter().map(|id| describe(&broker, &rights, id))).await);
        }
        DescribeTransactionsResponse::default().with_transaction_states(states)
    }))
}

async fn describe(broker: &Broker, rights: &Rights, id: &str) -> TransactionState {
    let state = match find(broker, rights, id).await {
        Ok(transaction) => described(&transaction, rights),
        Err(code) => TransactionState::default().with_error_code(code.code()),
    };
    state.with_transactional_id(TransactionalId(wire::text(id)))
}

async fn find(broker: &Broker, rights: &Rights, id: &str) -> Result<Transaction, ErrorCode> {
    rights.check(AclOperation::Describe, Resource::transactional_id(id))?;
    let found =
        transactions::run(&broker.transactions, id, Duration::ZERO, |shard, id, _, _| shard.describe(id)).await?;
    found.ok_or(ErrorCode::TransactionalIdNotFound)
}

fn described(transaction: &Transaction, rights: &Rights) -> TransactionState {
    let partitions: Vec<_> = transaction.partitions.iter().collect();
    let topics = partitions.chunk_by(|a, b| a.topic == b.topic);
    let visible = topics.filter(|of| rights.allows(AclOperation::Describe, Resource::topic(of[0].topic.as_str())));
    let topic = |of_topic: &[&TopicPartition]| {
        TopicData::default()
            .with_topic(wire::topic_name(&of_topic[0].topic))
            .with_partitions(of_topic.iter().map(|partition| partition.partition.0).collect())
    };
    TransactionState::default()
        .with_transaction_state(wire::text(transaction.state.as_str()))
        .with_transaction_timeout_ms(transaction.timeout_ms)
        .with_transaction_start_time_ms(transaction.started_at.0)
        .with_producer_id(ProducerId(transaction.producer.id.0))
        .with_producer_epoch(transaction.producer.epoch.0)
        .with_topics(visible.map(topic).collect())
}
