//! Answers a leader's heartbeat while entries are being synced.
//!
//! openraft replies only once everything that it has accepted is durable. On a slow disk that takes longer than the leader's lease, though
//! the reply says no more than that the leader's vote and the entries before the heartbeat are durable.

use std::future::pending;
use std::time::Duration;

use openraft::errors::RaftError;
use openraft::raft::AppendEntriesRequest;
use openraft::type_config::TypeConfigExt;
use openraft::type_config::alias::InstantOf;
use ottla_net::timer;

use super::messages::AppendReply;
use super::types::{LogId, Raft, TypeConfig, Vote};

/// The time that openraft gets to reply by itself.
const PATIENCE: Duration = Duration::from_millis(20);

/// [`Raft::append_entries`], with a prompt reply to a heartbeat.
pub(crate) async fn append_entries(
    raft: &Raft,
    request: AppendEntriesRequest<TypeConfig>,
) -> Result<AppendReply, RaftError<TypeConfig>> {
    let (vote, previous, received_at) = (request.vote, request.prev_log_id, TypeConfig::now());
    let is_heartbeat = request.entries.is_empty();
    let accepted = async {
        timer::sleep(PATIENCE).await;
        if !is_accepted(raft, vote, previous, received_at).await {
            pending().await
        }
    };
    tokio::select! {
        biased;
        result = raft.append_entries(request) => result.map(AppendReply::from),
        () = accepted, if is_heartbeat => Ok(AppendReply::Success),
    }
}

/// True if this voter has renewed the lease of `vote` since `received_at`, and has that vote and the log up to `previous` on disk.
async fn is_accepted(raft: &Raft, vote: Vote, previous: Option<LogId>, received_at: InstantOf<TypeConfig>) -> bool {
    let flushed = raft.watch_log_progress().get();
    let is_durable = flushed.is_some_and(|flushed| flushed.vote == vote && flushed.last_log_id >= previous);
    let is_renewed =
        raft.with_raft_state(move |state| *state.vote_ref() == vote && state.vote_last_modified() >= Some(received_at));
    is_durable && is_renewed.await.unwrap_or(false)
}
