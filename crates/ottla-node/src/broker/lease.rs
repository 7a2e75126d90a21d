//! [`MetadataLease`]: tells if this broker has the newest configs. One that is cut off, or has just woken up, may have a
//! retention policy that a client has replaced since.

use std::time::Duration;

use ottla_broker::PublishedImage;
use ottla_net::{TaskScope, timer};
use ottla_peer::Heartbeats;
use tokio::sync::watch;

/// It outlasts the election of a controller.
const DURATION: Duration = Duration::from_secs(3);

/// The default is that of a node that is its own and only controller, and never ends.
#[derive(Clone, Debug, Default)]
pub(crate) struct MetadataLease {
    /// The time up to which all decisions of the controller are in effect here.
    renewed_at: Option<watch::Receiver<timer::Instant>>,
}

impl MetadataLease {
    /// Renews the lease of a broker that has just been unfenced with each of its `heartbeats`.
    pub(super) fn start(heartbeats: &Heartbeats, published: PublishedImage, scope: &TaskScope) -> MetadataLease {
        let mut responses = heartbeats.answers();
        let (renewals, renewed_at) = watch::channel(timer::now());
        scope.spawn(async move {
            while responses.changed().await.is_ok() {
                let Some(last) = *responses.borrow_and_update() else { continue };
                _ = timer::timeout(DURATION, published.reaches(last.answer.metadata_offset)).await;
                if published.get().metadata_offset >= last.answer.metadata_offset {
                    renewals.send_replace(last.sent_at);
                }
            }
        });
        MetadataLease { renewed_at: Some(renewed_at) }
    }

    pub(crate) fn is_valid(&self) -> bool {
        self.renewed_at.as_ref().is_none_or(|renewed_at| renewed_at.borrow().elapsed() < DURATION)
    }
}
