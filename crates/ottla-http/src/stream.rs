//! Responses that are written while they are sent: downloads and server-sent events.

use std::io;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::stream::unfold;
use hyper::header::{CONNECTION, CONTENT_DISPOSITION, CONTENT_TYPE, HeaderValue};
use tokio::sync::{mpsc, oneshot};

use crate::call::Call;
use crate::error::{Error, Result};

/// The media type of server-sent events.
pub(crate) const EVENTS: &str = "text/event-stream";

/// The other end of a [`Sink`].
type Pieces = mpsc::Receiver<Option<Bytes>>;

/// Takes the pieces of a body, no faster than the client does.
pub(crate) struct Sink {
    /// `None` is the end of a complete body.
    pieces: mpsc::Sender<Option<Bytes>>,
    /// Decides the status of the response. It is gone after the first piece.
    status: Option<oneshot::Sender<Result<()>>>,
}

impl Sink {
    /// Sends `piece`. The first one, which may be empty, begins the response.
    pub(crate) async fn send(&mut self, piece: impl Into<Bytes>) {
        self.status.take().map(|status| status.send(Ok(())));
        // The writer is dropped once the client has gone.
        let _ = self.pieces.send(Some(piece.into())).await;
    }

    /// Returns true once the response has begun, after which an error no longer changes its status.
    pub(crate) fn has_begun(&self) -> bool {
        self.status.is_none()
    }
}

/// Responds with what `write` sends. If that fails before its first piece, this fails too. If it fails later, or the node stops, the
/// connection is aborted, so that the client does not take a part for the whole.
pub(crate) async fn respond<W>(call: Call, content_type: &'static str, write: W) -> Result<Response>
where
    W: for<'a> FnOnce(&'a Call, &'a mut Sink) -> futures_util::future::BoxFuture<'a, Result<()>> + Send + 'static,
{
    let ((pieces, body), (status, begun)) = (mpsc::channel(1), oneshot::channel());
    call.console.clone().spawn(async move {
        let (client, mut sink) = (pieces.clone(), Sink { pieces, status: Some(status) });
        let written = tokio::select! {
            () = client.closed() => return,
            written = write(&call, &mut sink) => written,
        };
        let is_complete = written.is_ok();
        sink.status.map(|status| status.send(written));
        if is_complete {
            drop(client.send(None).await);
        }
    });
    begun
        .await
        .unwrap_or_else(|_| Err(Error::new(hyper::StatusCode::SERVICE_UNAVAILABLE, "the node is shutting down")))?;
    let body = Body::from_stream(unfold(body, next_piece));
    // The last header keeps nginx from buffering the stream.
    let headers = [(CONTENT_TYPE.as_str(), content_type), (CONNECTION.as_str(), "close"), ("x-accel-buffering", "no")];
    Ok((headers, body).into_response())
}

/// The next piece of a body, or an error if the writer has gone before its end.
async fn next_piece(mut body: Pieces) -> Option<(io::Result<Bytes>, Pieces)> {
    let Some(piece) = body.recv().await else {
        // At an error, hyper drops what it has not flushed yet.
        tokio::task::yield_now().await;
        return Some((Err(io::ErrorKind::UnexpectedEof.into()), body));
    };
    Some((Ok(piece?), body))
}

/// Has a browser save `response` as a file, and never show it.
pub(crate) fn attachment(mut response: Response, name: &str) -> Response {
    let name = name.replace(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c), "_");
    let disposition = HeaderValue::from_str(&format!("attachment; filename=\"{name}\"")).expect("the name is ASCII");
    response.headers_mut().insert(CONTENT_DISPOSITION, disposition);
    response
}
