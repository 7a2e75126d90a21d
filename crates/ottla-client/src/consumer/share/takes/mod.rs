//! [`JobClient`]: takes and acknowledges jobs without a session. The calls are those of [`ottla_protocol::worker`].
//!
//! The client holds nothing that a job depends on, so any number of workers share one, and any other client of the same user can
//! acknowledge their jobs. A take whose outcome is in doubt is repeated under its number, which returns the jobs that it has got.
//!
//! - `leaders.rs`: the routes to the leaders, and one call.
//! - `take.rs`: asks the leaders for jobs. `verdicts.rs`: delivers verdicts. `watch.rs`: waits until there are jobs.

mod leaders;
mod take;
mod verdicts;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use ottla_base::Workers;
use ottla_net::timer;
use ottla_protocol::messages::BrokerId;
use ottla_protocol::worker::Verdict;

use self::leaders::Leaders;
use self::take::Trouble;
use self::verdicts::Outcomes;
use self::watch::Probes;
use super::AcquiredRecord;
use crate::{ClusterClient, Rejection, Result};

/// The time for which a verdict or a take is retried. It is enough for a failover.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(10);

/// The time after which a leader counts as silent, and no longer holds up the jobs of the others.
const PATIENCE: Duration = Duration::from_secs(2);

/// The client of one user for the queues of one group in some topics.
pub struct JobClient {
    leaders: Arc<Leaders>,
    trouble: Trouble,
    probes: Probes,
    workers: Arc<dyn Workers>,
}

/// The jobs that a worker asks for.
#[derive(Clone, Debug, Default)]
pub struct Take {
    /// The number of the take, which no other take of the user has.
    pub number: u64,
    /// True if a take with this number may have been made before.
    pub is_repeatable: bool,
    /// The most jobs. With 0, a repeat still gets those that it holds.
    pub count: usize,
    /// The leader to ask first.
    pub leader: Option<BrokerId>,
}

/// A verdict on a job in one of the client's topics.
#[derive(Clone, Debug)]
pub struct JobVerdict {
    /// The name of the job's topic.
    pub topic: String,
    /// The verdict.
    pub verdict: Verdict,
}

/// The result of [`JobClient::exchange`].
#[derive(Debug)]
pub struct Exchanged {
    /// The outcome of each verdict, with the duration of a lock. A retriable error leaves it open. INVALID_RECORD_STATE says that the
    /// take does not hold the job, perhaps because an earlier attempt has succeeded.
    pub outcomes: Vec<Result<Duration, Rejection>>,
    /// The jobs, and the duration of their locks. Errors: also GROUP_ID_NOT_FOUND if the group does not read a topic.
    pub jobs: Result<(Vec<AcquiredRecord>, Duration)>,
}

impl JobClient {
    /// A client with connections of its own. `workers` decompress the jobs.
    pub fn new(cluster: &ClusterClient, workers: Arc<dyn Workers>, group: &str, topics: &[String]) -> JobClient {
        let leaders = Leaders::new(cluster.detached(""), group, topics);
        JobClient { leaders: Arc::new(leaders), trouble: Trouble::default(), probes: Probes::default(), workers }
    }

    /// Applies `verdicts`, and then makes `take`, which waits for no job. At one leader both share a request and a write. The worker is
    /// listed under `name`.
    ///
    /// Dropping the future may cost jobs an attempt, unless the take is repeated.
    pub async fn exchange(&self, verdicts: &[JobVerdict], take: Option<&Take>, name: Option<&str>) -> Exchanged {
        let outcomes = Outcomes::new(verdicts);
        let Some(take) = take else {
            let _ = timer::timeout(FAILOVER_TIMEOUT, self.leaders.deliver(&outcomes, name, None)).await;
            return Exchanged { outcomes: outcomes.finish(), jobs: Ok(Default::default()) };
        };

        // Verdicts go first, because they may free the next jobs of their keys. The take carries those for its first leader.
        let carrier = self.first_leader(take).await;
        let _ = timer::timeout(PATIENCE, self.leaders.deliver(&outcomes, name, carrier)).await;
        let jobs = self
            .take(&Take { leader: carrier.or(take.leader), ..take.clone() }, name, carrier.map(|_| &outcomes))
            .await;

        // The locks of the jobs are running.
        let has_jobs = jobs.as_ref().is_ok_and(|(jobs, _)| !jobs.is_empty());
        let limit = if has_jobs { PATIENCE } else { FAILOVER_TIMEOUT };
        let _ = timer::timeout(limit, self.leaders.deliver(&outcomes, name, None)).await;
        Exchanged { outcomes: outcomes.finish(), jobs }
    }
}
