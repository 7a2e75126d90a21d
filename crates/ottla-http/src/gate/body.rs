//! Reads the body of a request, within limits on its size, its time, and the memory of all bodies.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody};
use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use http_body_util::BodyExt;
use hyper::StatusCode;
use ottla_admin::text::size;
use ottla_net::timer;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::error::{Error, Result};

/// The most memory of all bodies that are larger than [`UNCHARGED_BYTES_MAX`].
pub(super) const ALL_BYTES_MAX: usize = 32 << 20;

/// The same under a tight memory limit. The largest body still fits.
pub(super) const ALL_BYTES_MIN: usize = 12 << 20;

/// A body up to this size waits for no memory, so that slow uploads hold up no small requests.
const UNCHARGED_BYTES_MAX: usize = 16 << 10;

/// The time that any body has, and the received bytes that add a second to it.
const TIME_MIN: Duration = Duration::from_secs(5);
const BYTES_PER_SECOND_MIN: usize = 64 << 10;

/// Returns the body, and its share of `memory`.
pub(super) async fn read(
    memory: &Arc<Semaphore>,
    bytes_max: usize,
    mut body: Body,
) -> Result<(Bytes, Option<OwnedSemaphorePermit>)> {
    let too_large = || {
        Error::new(StatusCode::PAYLOAD_TOO_LARGE, format_args!("the body may have at most {}", size(bytes_max as u64)))
    };
    let declared = body.size_hint().exact().map(|len| usize::try_from(len).unwrap_or(usize::MAX));
    if declared > Some(bytes_max) {
        return Err(too_large());
    }
    let (mut bytes, mut permit, mut began_at) = (BytesMut::new(), None, timer::now());
    while !body.is_end_stream() {
        let deadline = began_at + TIME_MIN + Duration::from_secs((bytes.len() / BYTES_PER_SECOND_MIN) as u64);
        let Some(frame) = next_frame(&mut body, deadline).await? else { break };
        if bytes.len() + frame.len() > bytes_max {
            return Err(too_large());
        }
        if permit.is_none() && bytes.len() + frame.len() > UNCHARGED_BYTES_MAX {
            permit = Some(super::acquire(memory, declared.unwrap_or(bytes_max)).await?);
            bytes.reserve(declared.unwrap_or(0).saturating_sub(bytes.len()));
            began_at = timer::now();
        }
        bytes.extend_from_slice(&frame);
    }
    Ok((bytes.freeze(), permit))
}

async fn next_frame(body: &mut Body, deadline: timer::Instant) -> Result<Option<Bytes>> {
    // A small body comes with its head, and needs no timer.
    let frame = match body.frame().now_or_never() {
        Some(frame) => frame,
        None => timer::timeout(deadline.saturating_duration_since(timer::now()), body.frame())
            .await
            .map_err(|_| Error::new(StatusCode::REQUEST_TIMEOUT, "timed out receiving the body of the request"))?,
    };
    let frame = frame.transpose().map_err(|_| Error::invalid("the body is incomplete or malformed"))?;
    Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use futures_util::{StreamExt, stream};

    use super::*;

    async fn status_of(body: Body) -> Result<usize, u16> {
        let memory = Arc::new(Semaphore::new(ALL_BYTES_MAX));
        read(&memory, 100_000, body).await.map(|(bytes, _)| bytes.len()).map_err(|error| error.status.as_u16())
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_must_be_small_enough_and_keep_coming() {
        let pieces = |count| stream::repeat(Ok::<_, String>(vec![0_u8; 10_000])).take(count);
        assert_eq!(status_of(Body::from_stream(pieces(10))).await, Ok(100_000));
        assert_eq!(status_of(Body::from_stream(pieces(11))).await, Err(413));
        assert_eq!(status_of(Body::from(vec![0; 100_001])).await, Err(413));
        assert_eq!(status_of(Body::from_stream(pieces(1).chain(stream::pending()))).await, Err(408));
    }
}
