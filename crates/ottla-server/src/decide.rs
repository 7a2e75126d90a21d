//! [`decide`]: submits a request to the active controller, and waits until this broker has applied the decision. [`ask_quorum`]: the same
//! for requests about the quorum itself, which change nothing that a broker applies.

use std::time::Duration;

use ottla_controller::{Answer, QuorumRequest, QuorumResponse};
use ottla_metadata::{Error, RequestType};
use ottla_net::timer;
use ottla_protocol::ErrorCode;

use crate::Broker;
use crate::error::Failure;

/// The time that a decision may take if the request names none.
const TIMEOUT: Duration = Duration::from_secs(15);

/// Has the active controller decide `request`, and waits until this broker has applied the decision, so that a client's next request finds
/// it in effect. `timeout` bounds both waits together. If it is zero, this waits for the decision without a limit and does not wait for the
/// broker to apply it.
///
/// A decision that is not applied in time still stands, and its response is returned. Errors: REQUEST_TIMED_OUT if there was no decision
/// in time, after which the request may still be carried out, and NOT_CONTROLLER.
pub(crate) async fn decide<R: RequestType>(
    broker: &Broker,
    request: R,
    timeout: Duration,
) -> Result<R::Response, Failure> {
    let deadline = timer::now() + timeout;
    let submitted = broker.controller().submit(request);
    let Answer { response, metadata_offset } = match timeout {
        Duration::ZERO => submitted.await?,
        _ => timer::timeout(timeout, submitted).await.map_err(|_| ErrorCode::RequestTimedOut)??,
    };
    let applied = broker.published().reaches(metadata_offset);
    if timer::timeout(deadline.duration_since(timer::now()), applied).await.is_err() && !timeout.is_zero() {
        tracing::debug!(
            timeout_ms = timeout.as_millis(),
            "timed out waiting for this broker to apply a committed metadata change; responding anyway"
        );
    }
    Ok(response)
}

/// [`decide`] for a request that came with level 3 of the metadata and names no timeout. Below that level it is refused here, because the
/// active controller may be of a version that cannot even read it.
pub(crate) async fn decide_at_level_3<R: RequestType>(broker: &Broker, request: R) -> Result<R::Response, Failure> {
    match broker.image().record_level() {
        level @ ..3 => Err(Error::UpgradeRequired { level, required: 3 }.into()),
        _ => decide(broker, request, TIMEOUT).await,
    }
}

/// Has the active controller carry out a request about the quorum. Errors: REQUEST_TIMED_OUT if there was no answer within `timeout`, after
/// which the request may still be carried out, and NOT_CONTROLLER.
pub(crate) async fn ask_quorum(
    broker: &Broker,
    request: QuorumRequest,
    timeout: Duration,
) -> Result<QuorumResponse, Failure> {
    let asked = timer::timeout(timeout, broker.controller().ask_quorum(request)).await;
    Ok(asked.map_err(|_| ErrorCode::RequestTimedOut)??)
}
