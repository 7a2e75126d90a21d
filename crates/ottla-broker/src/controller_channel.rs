//! [`ControllerChannel`]: submits requests to the active controller, and waits until this broker has applied its
//! decisions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_controller::{Answer, QuorumRequest, QuorumResponse, Submit};
use ottla_metadata::{
    AlterConfigs, ConfigChange, ConfigResource, DeleteTopics, Error, Image, RequestType, ResourceChange,
};
use ottla_net::timer;
use ottla_protocol::ErrorCode;

use crate::error::Failure;
use crate::{ClusterView, PublishedImage};

/// The timeout of a request that names none.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The most attempts at a change of a setting, while others change the cluster's settings too.
const ATTEMPTS_MAX: usize = 10;

/// This broker's channel to the active controller. Clones share it.
#[derive(Clone)]
pub struct ControllerChannel {
    submissions: Arc<dyn Submit>,
    published: PublishedImage,
}

impl ControllerChannel {
    /// A channel whose decisions take effect in `cluster`.
    pub fn new(submissions: Arc<dyn Submit>, cluster: &ClusterView) -> ControllerChannel {
        ControllerChannel { submissions, published: cluster.published().clone() }
    }

    /// Submits `request`, and waits until this broker has applied the decision, so that a client's next request finds
    /// it in effect. `timeout` bounds both waits together. If it is zero, this waits for the decision without a limit
    /// and does not wait for the broker to apply it.
    ///
    /// A decision that is not applied in time still stands, and its response is returned. Errors: REQUEST_TIMED_OUT if
    /// there was no decision in time, after which the request may still be carried out, and NOT_CONTROLLER.
    pub async fn decide<R: RequestType>(&self, request: R, timeout: Duration) -> Result<R::Response, Failure> {
        let deadline = timer::now() + timeout;
        let submitted = self.submissions.submit(request);
        let Answer { response, metadata_offset } = match timeout {
            Duration::ZERO => submitted.await?,
            _ => timer::timeout(timeout, submitted).await.map_err(|_| ErrorCode::RequestTimedOut)??,
        };
        let applied = self.published.reaches(metadata_offset);
        if timer::timeout(deadline.duration_since(timer::now()), applied).await.is_err() && !timeout.is_zero() {
            tracing::debug!(
                timeout_ms = timeout.as_millis(),
                "timed out waiting for this broker to apply a committed metadata change; responding anyway"
            );
        }
        Ok(response)
    }

    /// Atomically sets the cluster's setting `name` to `next` of the metadata, unless that is `None`. Returns the metadata
    /// before the change. Errors: those of [`ControllerChannel::decide`], whose `timeout` is that of each attempt.
    pub async fn update_setting(
        &self,
        name: &str,
        timeout: Duration,
        next: impl Fn(&Image) -> Option<String>,
    ) -> Result<Arc<Image>, Failure> {
        for _ in 0..ATTEMPTS_MAX {
            let image = self.published.get();
            let Some(value) = next(&image) else { return Ok(image) };

            let change = ResourceChange {
                resource: ConfigResource::ClusterDefault,
                changes: vec![ConfigChange { name: name.to_owned(), value: Some(value) }],
                based_on: Some(BTreeMap::clone(&image.configs(&ConfigResource::ClusterDefault))),
            };
            if self.decide(AlterConfigs { resources: vec![change], validate_only: false }, timeout).await? == [Ok(())] {
                return Ok(image);
            }
        }
        Err(Error::StaleConfigs.into())
    }

    /// Waits up to `timeout` until this broker has applied all that the controller has decided so far.
    pub(crate) async fn catch_up(&self, timeout: Duration) {
        // A decision without records writes nothing, and is answered from the quorum's newest image.
        let _ = self.decide(DeleteTopics { topics: Vec::new() }, timeout).await;
    }

    /// [`ControllerChannel::decide`] for a request that names no timeout.
    pub async fn decide_with_default_timeout<R: RequestType>(&self, request: R) -> Result<R::Response, Failure> {
        self.decide(request, TIMEOUT).await
    }

    /// Submits a request about the quorum itself, which changes nothing that a broker applies. Errors:
    /// REQUEST_TIMED_OUT if there was no response within `timeout`, after which the request may still be carried out,
    /// and NOT_CONTROLLER.
    pub async fn ask_quorum(&self, request: QuorumRequest, timeout: Duration) -> Result<QuorumResponse, Failure> {
        let asked = timer::timeout(timeout, self.submissions.ask_quorum(request)).await;
        Ok(asked.map_err(|_| ErrorCode::RequestTimedOut)??)
    }

    /// Submits requests without a timeout, and without waiting for this broker to apply them.
    pub(crate) fn submissions(&self) -> &Arc<dyn Submit> {
        &self.submissions
    }
}
