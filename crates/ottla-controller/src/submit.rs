//! [`Submit`]: the way to change the metadata, wherever the active controller is.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use ottla_base::Offset;
use ottla_metadata::{Request, RequestType, Response};
use serde::{Deserialize, Serialize};

use crate::{Error, Handle, QuorumRequest, QuorumResponse};

/// The response to a request, with the metadata that it rests on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer<R> {
    /// The response.
    pub response: R,
    /// An offset of the metadata at which the decision is in the image. A node whose own image has reached it sees what the request has
    /// changed.
    pub metadata_offset: Offset,
}

/// The future of an answer.
pub type AnswerFuture = Pin<Box<dyn Future<Output = Result<Answer<Response>, Error>> + Send>>;

/// The future of an answer about the quorum.
pub type QuorumFuture = Pin<Box<dyn Future<Output = Result<QuorumResponse, Error>> + Send>>;

/// Submits requests to the active controller: this node's, or another one over the network.
pub trait Submit: Send + Sync + fmt::Debug {
    /// Has `request` decided. Errors: see [`Error`]; after [`Error::TimedOut`] and [`Error::Stopped`] it may have been carried out.
    fn submit_any(&self, request: Request) -> AnswerFuture;

    /// Has a request about the quorum itself carried out. Errors: as for [`Submit::submit_any`].
    fn ask_quorum(&self, request: QuorumRequest) -> QuorumFuture;
}

impl dyn Submit + '_ {
    /// [`Submit::submit_any`] for a request of one type.
    pub async fn submit<R: RequestType>(&self, request: R) -> Result<Answer<R::Response>, Error> {
        let Answer { response, metadata_offset } = self.submit_any(request.into()).await?;
        match R::response_from(response) {
            Some(response) => Ok(Answer { response, metadata_offset }),
            // Another node has mixed up its responses, so the outcome is not known.
            None => Err(Error::TimedOut { after: Duration::ZERO }),
        }
    }
}

impl Submit for Handle {
    fn submit_any(&self, request: Request) -> AnswerFuture {
        let handle = self.clone();
        Box::pin(async move {
            let response = match request {
                Request::RegisterBroker(request) => Response::RegisterBroker(handle.register_broker(request).await?),
                Request::RegisterController(request) => {
                    Response::RegisterController(handle.register_controller(request).await?)
                }
                request => handle.submit(request).await?,
            };
            // The image had the decision before the response was sent.
            Ok(Answer { response, metadata_offset: handle.image().metadata_offset })
        })
    }
    fn ask_quorum(&self, request: QuorumRequest) -> QuorumFuture {
        let handle = self.clone();
        Box::pin(async move { handle.carry_out(request).await })
    }
}
