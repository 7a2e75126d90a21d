//! [`MetadataLease`]: tells if this broker has the newest configs. One that is cut off, or has just woken up, may have a
//! retention policy that a client has replaced since.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::Clock;
use ottla_broker::PublishedImage;
use ottla_net::{TaskScope, timer};
use ottla_peer::Heartbeats;
use tokio::sync::watch;

/// It outlasts the election of a controller.
const DURATION: Duration = Duration::from_secs(3);

/// The default is that of a node that is its own and only controller, and never ends.
#[derive(Clone, Debug, Default)]
pub(crate) struct MetadataLease {
    renewal: Option<(watch::Receiver<Renewal>, Arc<dyn Clock>)>,
}

#[derive(Clone, Copy, Debug)]
struct Renewal {
    /// The time up to which all decisions of the controller are in effect here.
    at: timer::Instant,
    /// The result of [`slept`] at that time, or earlier.
    slept: Duration,
}

impl MetadataLease {
    /// Renews the lease of a broker that has just been unfenced with each of its `heartbeats`.
    pub(crate) fn start(
        heartbeats: &Heartbeats,
        published: PublishedImage,
        clock: Arc<dyn Clock>,
        scope: &TaskScope,
    ) -> MetadataLease {
        let mut responses = heartbeats.answers();
        let mut slept_so_far = slept(&*clock);
        let (renewals, renewal) = watch::channel(Renewal { at: timer::now(), slept: slept_so_far });
        let lease = MetadataLease { renewal: Some((renewal, clock.clone())) };

        scope.spawn(async move {
            while responses.changed().await.is_ok() {
                let Some(last) = *responses.borrow_and_update() else { continue };
                // The first response after a sleep may be from before it.
                let slept_before = std::mem::replace(&mut slept_so_far, slept(&*clock));

                _ = timer::timeout(DURATION, published.reaches(last.answer.metadata_offset)).await;
                if published.get().metadata_offset >= last.answer.metadata_offset {
                    renewals.send_replace(Renewal { at: last.sent_at, slept: slept_before });
                }
            }
        });
        lease
    }

    pub(crate) fn is_valid(&self) -> bool {
        let Some((renewal, clock)) = &self.renewal else { return true };
        let renewal = *renewal.borrow();
        renewal.at.elapsed() + slept(&**clock).saturating_sub(renewal.slept) < DURATION
    }
}

/// A time that grows only while the machine sleeps, which timers do not notice.
fn slept(clock: &dyn Clock) -> Duration {
    clock.boot_time() - clock.now()
}
