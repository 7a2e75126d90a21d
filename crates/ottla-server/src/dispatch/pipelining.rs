//! The requests that a connection handles while an earlier one waits for its response.
//!
//! Kafka handles a connection's next request when it has answered the previous one, and clients rely on that: they send DeleteTopics and
//! CreateTopics of one name without a pause, or ask for the log's end behind a Produce. So a request waits for all earlier responses here
//! too. The exceptions are requests that have had their whole effect in their ordered part, and wait only until it is on disk: requests of
//! the same kind see that effect, and share the sync instead of taking one each.

use ottla_net::{Forwarded, Session};
use ottla_protocol::ApiKey;

/// The requests of a group's member between rebalances. The coordinator applies each when it arrives, so a heartbeat keeps the member's
/// session alive though commits before it wait for a slow disk.
const OF_MEMBERS: &[ApiKey] =
    &[ApiKey::OffsetCommit, ApiKey::OffsetFetch, ApiKey::Heartbeat, ApiKey::ConsumerGroupHeartbeat, ApiKey::LeaveGroup];

/// The APIs whose requests are handled while one of `api` waits for its response on the connection of `session`.
pub(crate) fn pipelined_behind(api: ApiKey, session: &Session) -> &'static [ApiKey] {
    match api {
        ApiKey::Produce => &[ApiKey::Produce],
        // A follower ends the wait of its Fetch with the next one.
        ApiKey::Fetch if session.is_broker() => &[ApiKey::Fetch],
        // The HTTP workers of a user share one connection, and their requests depend on no earlier response.
        ApiKey::ShareFetch if session.get::<Forwarded>().is_some() => &[ApiKey::ShareFetch],
        _ if OF_MEMBERS.contains(&api) => OF_MEMBERS,
        _ => &[],
    }
}
