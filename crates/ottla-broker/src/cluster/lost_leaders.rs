//! [`LostLeaders`]: holds back metadata that names a leader which has probably just died.
//!
//! A client asks for metadata in the moment in which its connection breaks, before the next leader is elected. If it is
//! told the old one, librdkafka asks again up to a second later. This node's own connection to that leader has broken
//! in the same moment, so it knows better.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_base::BrokerId;
use ottla_net::timer::{self, Instant};
use tokio::sync::watch;

use crate::PublishedImage;

/// The time after the loss of a connection until which responses wait. It is enough to elect a controller first.
const DOUBT_MAX: Duration = Duration::from_secs(2);

/// The leaders to which this node, as a follower, has lost its connection.
#[derive(Clone, Debug)]
pub struct LostLeaders(watch::Receiver<BTreeMap<BrokerId, Instant>>);

impl LostLeaders {
    /// Follows `lost`, which has each leader with the time of the loss until it answers again.
    pub fn new(lost: watch::Receiver<BTreeMap<BrokerId, Instant>>) -> LostLeaders {
        LostLeaders(lost)
    }

    /// Finds the first of `leaders` that was lost a moment ago, and waits until it is fenced, answers again, or has had
    /// its time. `None` if there is no such leader.
    pub fn wait_for_verdict(
        &self,
        leaders: &mut dyn Iterator<Item = BrokerId>,
        published: &PublishedImage,
    ) -> Option<impl Future<Output = ()> + Send + use<>> {
        let mut recent = self.0.borrow().clone();
        recent.retain(|_, lost_at| lost_at.elapsed() < DOUBT_MAX);
        let (leader, lost_at) =
            leaders.take_while(|_| !recent.is_empty()).find_map(|id| Some((id, *recent.get(&id)?)))?;
        let mut lost = self.0.clone();
        let published = published.clone();
        Some(async move {
            tokio::select! {
                biased;
                () = published.satisfies(move |image| image.brokers.get(leader).is_none_or(|broker| broker.fenced)) => (),
                _ = lost.wait_for(|lost| !lost.contains_key(&leader)) => (),
                () = timer::sleep_until(lost_at + DOUBT_MAX) => (),
            }
        })
    }
}
