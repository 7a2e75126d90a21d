//! Finding the broker that coordinates a group, or the transactions of an id.

use std::ops::RangeInclusive;
use std::time::Duration;

use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{FindCoordinatorRequest, StrBytes};

use crate::{ClusterClient, ClusterError, Retry, Topics};
use ottla_net::transport::Endpoint;

/// The versions of FindCoordinator that are spoken: from the first that tells groups from transactions to the last that takes one key
/// (KIP-699).
const VERSIONS: RangeInclusive<i16> = 1..=3;

/// The key types of a group id and of a transactional id. Source: Kafka `FindCoordinatorRequest.CoordinatorType`.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

/// The reason that a coordinator was not found.
#[derive(Debug, thiserror::Error)]
pub enum CoordinatorError {
    /// No broker responded.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A broker responded with an error that is not retriable, or that lasted until the deadline.
    #[error("find the coordinator: error {code}")]
    Refused {
        /// Kafka's error code.
        code: i16,
        /// The broker's error message, if it sent one.
        words: Option<StrBytes>,
    },
}

impl ClusterClient {
    /// Finds the endpoint of the broker that coordinates `group`. Nothing is cached: each call asks the cluster. While the cluster has no
    /// coordinator for the group, the request is repeated for up to `within`; the first one makes the cluster create `__consumer_offsets`.
    ///
    /// The coordinator may move at any time. The caller then gets `NOT_COORDINATOR` or the like from the old one, and calls this again.
    /// Errors: see [`CoordinatorError`]. If no broker can be reached, that is reported at once.
    pub async fn coordinator(&self, group: &str, within: Duration) -> Result<Endpoint, CoordinatorError> {
        self.find_coordinator(GROUP, group, within).await
    }

    /// Like [`ClusterClient::coordinator`], for a transactional id.
    pub async fn transaction_coordinator(&self, id: &str, within: Duration) -> Result<Endpoint, CoordinatorError> {
        self.find_coordinator(TRANSACTION, id, within).await
    }

    async fn find_coordinator(&self, key_type: i8, key: &str, within: Duration) -> Result<Endpoint, CoordinatorError> {
        let key = StrBytes::from_string(key.to_owned());
        let request = FindCoordinatorRequest::default().with_key(key).with_key_type(key_type);
        let mut retry = Retry::within(within);
        loop {
            let response = self.look_up(VERSIONS, &request).await?;
            let code = response.error_code;
            if code == ErrorCode::None.code() {
                let port = u16::try_from(response.port).unwrap_or_default();
                let endpoint = Endpoint::new(response.host.as_str(), port);
                if self.brokers.id(&endpoint).is_none() {
                    // The client needs to know the other brokers in case this one falls silent.
                    self.metadata(Topics::None).await?;
                }
                return Ok(endpoint);
            }
            let may_pass = ErrorCode::from_code(code).is_some_and(ErrorCode::is_retriable);
            if !may_pass || !retry.pause().await {
                return Err(CoordinatorError::Refused {
                    code,
                    words: response.error_message.filter(|words| !words.is_empty()),
                });
            }
        }
    }
}
