//! [`Submissions`]: requests to the active controller, from any node.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::BrokerId;
use ottla_controller::{Answer, AnswerFuture, Error, Handle, QuorumFuture, QuorumRequest, QuorumResponse, Submit};
use ottla_metadata::{Request, Response};
use ottla_net::timer;
use ottla_net::transport::BoxFuture;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use super::parts::{self, PART_BYTES};
use crate::messages::{Decided, QUORUM_REQUEST, SUBMISSION, SUBMISSION_PART, from_json, to_json};
use crate::{CallError, Connections, LocalNode, Purpose};

/// The pause before the controllers are asked again, when none of them is the active one.
const PAUSE: Duration = Duration::from_millis(50);

/// A request to the active controller, which travels as JSON.
pub(crate) trait ControllerRequest: Clone + Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The key of the message.
    const KEY: i16;
    type Answer: Serialize + DeserializeOwned + Send + 'static;

    /// Asks this node's controller.
    fn ask(self, controller: &Handle) -> BoxFuture<Result<Self::Answer, Error>>;
}

impl ControllerRequest for Request {
    const KEY: i16 = SUBMISSION;
    type Answer = Answer<Response>;

    fn ask(self, controller: &Handle) -> BoxFuture<Result<Self::Answer, Error>> {
        controller.submit_any(self)
    }
}

impl ControllerRequest for QuorumRequest {
    const KEY: i16 = QUORUM_REQUEST;
    type Answer = QuorumResponse;

    fn ask(self, controller: &Handle) -> BoxFuture<Result<Self::Answer, Error>> {
        controller.ask_quorum(self)
    }
}

/// Submits requests to the active controller: this node's own, or one of those whose addresses the connections know. Clones share it.
#[derive(Clone, Debug)]
pub struct Submissions {
    connections: Connections,
    node: LocalNode,
    /// The time that a request may take, with the search for the active controller.
    request_max: Duration,
    /// The controller that was active last.
    active: Arc<Mutex<Option<BrokerId>>>,
}

impl Submissions {
    /// `request_max` is the time that a request may take, with the search for the active controller.
    pub fn new(connections: Connections, node: LocalNode, request_max: Duration) -> Submissions {
        Submissions { connections, node, request_max, active: Arc::default() }
    }

    /// Asks one controller after the other until one decides. A request whose outcome is not known is not repeated.
    async fn decide<Q: ControllerRequest>(self, request: Q) -> Result<Q::Answer, Error> {
        let begin = timer::now();
        loop {
            let mut controllers = self.connections.controllers();
            let mut likely = *self.active.lock();
            while let Some(node_id) = take(&mut controllers, likely) {
                let left = self.request_max.saturating_sub(begin.elapsed());
                if left.is_zero() {
                    break;
                }
                match self.decide_at(node_id, &request, left).await {
                    Err(Error::NotActive { active }) => likely = active,
                    outcome => {
                        *self.active.lock() = outcome.is_ok().then_some(node_id);
                        return outcome;
                    }
                }
            }
            if begin.elapsed() + PAUSE >= self.request_max {
                return Err(Error::NotActive { active: likely });
            }
            timer::sleep(PAUSE).await;
        }
    }

    async fn decide_at<Q: ControllerRequest>(
        &self,
        node_id: BrokerId,
        request: &Q,
        within: Duration,
    ) -> Result<Q::Answer, Error> {
        let not_active = || Error::NotActive { active: None };
        let timed_out = || Error::TimedOut { after: within };
        if let Some(controller) = self.node.controller_of(node_id) {
            let decided = timer::timeout(within, request.clone().ask(controller)).await;
            return decided.unwrap_or_else(|_| Err(timed_out()));
        }
        let answer = self.send(node_id, Q::KEY, &to_json(request), within).await;
        let answer = answer.map_err(|error| match error {
            CallError::NotConnected(_) => not_active(),
            CallError::Unanswered { .. } => timed_out(),
        })?;
        match from_json(&answer) {
            Ok(Decided::Answered(answer)) => Ok(answer),
            Ok(Decided::NotActive { active }) => Err(Error::NotActive { active }),
            Ok(Decided::DiskFull) => Err(Error::DiskFull),
            Ok(Decided::Unsupported) => Err(Error::Unsupported),
            Ok(Decided::Unknown | Decided::Received) | Err(_) => Err(timed_out()),
        }
    }

    /// Sends a request and returns its answer. A long one goes in parts, each of which may take `within`.
    async fn send(&self, node_id: BrokerId, key: i16, request: &[u8], within: Duration) -> Result<Bytes, CallError> {
        if key == SUBMISSION && request.len() > PART_BYTES {
            for part in parts::cut(request) {
                let answer =
                    self.connections.call(node_id, Purpose::Submissions, SUBMISSION_PART, &part, within).await?;
                match from_json::<Decided<IgnoredAny>>(&answer) {
                    Ok(Decided::Received) => {}
                    // A controller of version 0.6 takes it in one message, if that is not too long.
                    Ok(Decided::Unsupported) => break,
                    _ => return Ok(answer),
                }
            }
        }
        self.connections.call(node_id, Purpose::Submissions, key, request, within).await
    }
}

/// Takes the `likely` one of `controllers`, or else the first.
fn take(controllers: &mut Vec<BrokerId>, likely: Option<BrokerId>) -> Option<BrokerId> {
    let index = likely.and_then(|likely| controllers.iter().position(|controller| *controller == likely));
    (!controllers.is_empty()).then(|| controllers.remove(index.unwrap_or(0)))
}

impl Submit for Submissions {
    fn submit_any(&self, request: Request) -> AnswerFuture {
        Box::pin(self.clone().decide(request))
    }

    fn ask_quorum(&self, request: QuorumRequest) -> QuorumFuture {
        Box::pin(self.clone().decide(request))
    }
}
