//! Waits until a leader has jobs.
//!
//! The callers wait in line, and the first listens to one probe at each leader. So a waiting take costs neither a connection nor a
//! request, and acquires no job before it is sure to want one.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use ottla_net::timer;
use ottla_protocol::messages::BrokerId;
use ottla_protocol::worker::WorkerCall;
use tokio::sync::Mutex;

use super::super::PAUSE;
use super::super::session::Fetch;
use super::JobClient;
use super::leaders::{ROUTES_AGE_MAX, failure_in};
use crate::Result;

/// The longest wait of one probe. A new partition of the same leader waits for the next.
const PROBE_WAIT: Duration = Duration::from_secs(2);

/// The probes under way, which outlast the callers that have begun them. The lock is the line.
#[derive(Default)]
pub(super) struct Probes(Mutex<BTreeMap<BrokerId, BoxFuture<'static, Result<bool>>>>);

impl JobClient {
    /// Returns a leader that may have jobs, or `None` if a take would fail. It is safe to cancel.
    pub async fn wait_for_jobs(&self) -> Option<BrokerId> {
        let mut probes = self.probes.0.lock().await;
        loop {
            let routes = self.leaders.routes().await.ok()?;
            probes.retain(|leader, _| routes.by_leader.contains_key(leader));
            for (leader, partitions) in &routes.by_leader {
                let probe = || {
                    self.probe(*leader, Fetch { partitions: partitions.clone(), wait: PROBE_WAIT, ..Fetch::default() })
                };
                probes.entry(*leader).or_insert_with(probe);
            }

            let first = poll_fn(|context| {
                let ended = probes.iter_mut().find_map(|(leader, probe)| match probe.poll_unpin(context) {
                    Poll::Ready(outcome) => Some((*leader, outcome)),
                    Poll::Pending => None,
                });
                ended.map_or(Poll::Pending, Poll::Ready)
            });
            let limit = if routes.has_all_leaders() { ROUTES_AGE_MAX } else { PAUSE };
            let Ok((leader, outcome)) = timer::timeout(limit, first).await else {
                self.leaders.mark_stale();
                continue;
            };

            probes.remove(&leader);
            match outcome {
                Ok(true) => return Some(leader),
                Ok(false) => (),
                Err(error) if error.is_retriable() => self.leaders.mark_stale(),
                Err(_) => return None,
            }
        }
    }

    fn probe(&self, leader: BrokerId, fetch: Fetch) -> BoxFuture<'static, Result<bool>> {
        let leaders = self.leaders.clone();
        Box::pin(async move {
            let called = leaders.call(leader, &WorkerCall { is_probe: true, ..WorkerCall::default() }, fetch).await;
            let outcome = called.and_then(|(response, reply)| match failure_in(&response) {
                Some(rejection) if !reply.has_jobs => Err(rejection.into()),
                _ => Ok(reply.has_jobs),
            });
            if outcome.is_err() {
                timer::sleep(PAUSE).await;
            }
            outcome
        })
    }
}
