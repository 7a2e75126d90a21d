//! A controller that a recovery has left behind hands over the brokers' starts, before it sets its metadata aside.
//!
//! If the recovery ran on an old copy of a disk, nothing else shows that. The starts travel in a handshake, because that is
//! all that two generations of the metadata exchange.

use std::time::Duration;

use futures_util::future::join_all;
use ottla_metadata::AddSeenStarts;
use ottla_net::timer;

use crate::{ConfiguredVoter, Connections, HandshakeRejection, HandshakeRequest, LocalNode};

/// The most starts in one handshake, which is limited to 64 KiB.
const STARTS_MAX: usize = 200;

/// The time after which the controller gives up, as when the recovered quorum has no leader.
const HANDOVER_MAX: Duration = Duration::from_secs(10);

const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Hands the starts that `node` knows to the active controller among the `recovered` voters.
pub(super) async fn hand_over(connections: &Connections, node: &LocalNode, recovered: &[&ConfiguredVoter]) {
    let starts = Vec::from_iter(node.image().brokers.iter().flat_map(|broker| broker.seen_starts()));
    let meet_all = || join_all(recovered.iter().map(|voter| connections.meet(&voter.endpoint, voter.node_id)));
    let send = async {
        for starts in starts.chunks(STARTS_MAX) {
            node.set_handover(starts.to_vec());
            while meet_all().await.iter().all(Result::is_err) {
                timer::sleep(RETRY_INTERVAL).await;
            }
        }
    };
    if timer::timeout(HANDOVER_MAX, send).await.is_err() {
        tracing::info!("the recovered quorum has not taken the start counters that this controller knows");
    }
}

/// Commits the starts in `request`, if it has any and is from a generation that `node` has ended.
pub(crate) async fn take_over(node: &LocalNode, request: &HandshakeRequest) -> Result<(), HandshakeRejection> {
    let (starts, image) = (&request.caller.known.handover, node.image());
    let generations = image.generation.as_ref().zip(request.caller.identity.generation.as_ref());
    let is_due = !starts.is_empty() && generations.is_some_and(|(own, other)| own.earlier.contains(&other.generation));
    let Some(controller) = node.controller().filter(|_| is_due) else { return Ok(()) };

    controller.submit(AddSeenStarts { starts: starts.clone() }).await.map_err(|error| {
        let sentence = format!("cannot take the start counters from before the recovery: {error}");
        HandshakeRejection { to_caller: sentence.clone(), to_called: sentence }
    })
}
