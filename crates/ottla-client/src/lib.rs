//! A Kafka client, for the command line and for the parts of a node that act as one.
//!
//! - `broker_client.rs`: [`BrokerClient`], the client of one broker. `connection.rs` negotiates API versions, and
//!   `brokers.rs` gets requests away from a broker that is silent.
//! - `cluster_client.rs`: [`ClusterClient`], which routes a request to the right broker. `topics.rs` finds partitions and their leaders,
//!   `coordinator.rs` finds coordinators.
//! - `producer/`: [`Producer`], which batches, retries and deduplicates, and [`TransactionalProducer`].
//! - `consumer/`: [`Fetcher`], which reads chosen partitions, [`GroupConsumer`], which reads as a member of a group, and
//!   [`ShareConsumer`], which takes and acknowledges single records in a share group. [`JobClient`] does that without a
//!   session, on Ottla only. [`Election`] chooses one of several processes.
//! - [`offsets`] looks up offsets in partitions, [`group_offsets`] fetches and commits those of groups.
//! - `error.rs` and `rejection.rs`: [`Error`], and [`Rejection`] for a broker's error code. `retry.rs`: [`Retry`], backoff with a deadline.
//!
//! Producers and consumers use a [`ClusterClient`], and their futures are `Send`. Only a [`ShareConsumer`] spawns tasks.
//!
//! **Architecture invariant:** the client speaks only Kafka's public protocol, so it works with any Kafka cluster. It is handed a
//! [`Transport`](ottla_net::transport::Transport), and knows nothing of TLS or SASL. It returns typed results and errors, and never prints.

mod broker_client;
mod brokers;
mod cluster_client;
mod connection;
mod consumer;
mod coordinator;
mod error;
pub mod group_offsets;
mod names;
pub mod offsets;
mod producer;
mod rejection;
mod retry;
mod topics;

pub use broker_client::{BrokerClient, BrokerError};
pub use cluster_client::{ClusterClient, ClusterClientOptions, ClusterError, Topics};
pub use consumer::{
    AbortedTransactions, AcknowledgeType, Acknowledger, AcquiredRecord, ConsumerEvent, ConsumerOptions, Election,
    Exchanged, Fetcher, GroupConsumer, Isolation, JobClient, JobVerdict, RecordId, SessionlessFetch, ShareConsumer,
    StartOffset, Take,
};
pub use coordinator::CoordinatorError;
pub use error::{Error, Result, with_causes};
pub use names::{group_id, topic_name};
pub use producer::{
    Acks, AfterRejection, Committed, DeliveryFailure, DeliveryReport, FailedBatch, Producer, ProducerOptions,
    ProducerRecord, TopicRecords, TransactionalProducer, WrittenBatch, partition_of_key,
};
pub use rejection::Rejection;
pub use retry::Retry;
