//! Follows a topic as server-sent events.

use std::time::Duration;

use axum::response::Response;
use ottla_admin::offsets::OffsetSpec;

use super::json::RecordJson;
use super::query::{Parameters, RECORD_BYTES_MAX};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::json;
use crate::stream::{self, EVENTS, Sink};

/// The longest silence of a stream. Proxies close one that is silent for too long, and the user's session is checked as often.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(15);

/// Sends an event for each record. The id of the last one of each page is the cursor, which an `EventSource` sends when it reconnects.
pub(crate) async fn json(call: Call) -> Result<Response> {
    stream::respond(call, EVENTS, |call, sink| {
        Box::pin(async move { report_failure(follow(call, sink).await, sink).await })
    })
    .await
}

async fn follow(call: &Call, sink: &mut Sink) -> Result<()> {
    let mut parameters: Parameters = call.query()?;
    parameters.cursor = call.header("last-event-id").map(str::to_owned).or(parameters.cursor);
    let cursor = parameters.open_cursor(call, OffsetSpec::Latest).await?;
    let first = format!("id: {cursor}\n\n");
    let reader = parameters.reader(call).waiting(SILENCE_MAX);
    let mut tail = reader.tail(cursor, parameters.query(call, RECORD_BYTES_MAX).await?).await?;
    sink.send(first).await;
    loop {
        let page = tail.next(SILENCE_MAX).await?;
        call.check_session()?;
        let mut events = Vec::new();
        for record in page.records {
            events.extend_from_slice(if events.is_empty() { b"data: " } else { b"\ndata: " });
            json::append_line(&mut events, &RecordJson::from(record));
        }
        events.extend(format!("id: {}\n\n", page.cursor).into_bytes());
        sink.send(events).await;
    }
}

/// Ends a stream that has begun with the event `failure`, whose data is the error.
pub(crate) async fn report_failure(outcome: Result<()>, sink: &mut Sink) -> Result<(), Error> {
    match outcome {
        Err(error) if sink.has_begun() => {
            sink.send([b"event: failure\ndata: ", &json::to_line(&error)[..], b"\n"].concat()).await;
            Ok(())
        }
        outcome => outcome,
    }
}
