//! A Kafka client, for the command line and for the parts of a node that act as one.
//!
//! - `broker_client.rs`: [`BrokerClient`], a connection that negotiates API versions with its broker.
//! - `cluster_client.rs`: [`ClusterClient`], which routes a request to the right broker. `coordinator.rs`: finds coordinators.
//! - `retry.rs`: [`Retry`], backoff within a deadline.
//!
//! **Architecture invariant:** the client speaks only Kafka's public protocol, so it works with any Kafka cluster. It is handed a
//! [`Transport`](ottla_net::transport::Transport), and knows nothing of TLS or SASL. It never prints.

mod broker_client;
mod cluster_client;
mod coordinator;
mod retry;

pub use broker_client::{BrokerClient, BrokerError};
pub use cluster_client::{ClusterClient, ClusterClientOptions, ClusterError, Topics};
pub use coordinator::CoordinatorError;
pub use retry::Retry;
