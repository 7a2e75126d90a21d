//! Balances replicas and leaders over the brokers.
//!
//! The cluster completes the moves on its own. A task of this node follows them, and in the end removes the throttle and elects the
//! preferred leaders. If the node stops before, starting the rebalance again resumes it.

use std::sync::Arc;

use hyper::StatusCode;
use ottla_admin::Admin;
use ottla_admin::reassignments::{Event, Goal, Outlook, Plan, Progress, Reassignment, Warning};
use ottla_admin::text::{size, with_causes};
use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use crate::Console;
use crate::call::Call;
use crate::error::{Error, Result};

/// The lowest throttle, in bytes per second.
const THROTTLE_MIN: u64 = 1000;

/// A rebalance.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Rebalance {
    /// The most bytes per second that each broker copies. By default there is no limit.
    pub(crate) throttle: Option<u64>,
    /// Raises the replication factor of all topics to at least this.
    pub(crate) min_replication_factor: Option<usize>,
}

/// The moves of a rebalance.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct RebalancePlan {
    #[serde(flatten)]
    pub(crate) plan: Plan,
    /// The risks.
    pub(crate) warnings: Vec<String>,
}

/// The reassignments in progress.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct RebalanceStatus {
    /// Those in the whole cluster, whoever started them.
    pub(crate) reassignments: Vec<Reassignment>,
    /// The last rebalance that was started through this node.
    pub(crate) rebalance: Option<RebalanceProgress>,
}

/// The progress of a rebalance.
#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
pub(crate) struct RebalanceProgress {
    pub(crate) is_finished: bool,
    pub(crate) moves: usize,
    pub(crate) completed_moves: usize,
    pub(crate) bytes_to_copy: u64,
    pub(crate) remaining_bytes: u64,
    /// A forecast, if there is one.
    pub(crate) remaining_seconds: Option<u64>,
    /// The reason why it makes no progress, or has failed.
    pub(crate) problem: Option<String>,
}

/// The last rebalance of this node.
#[derive(Default)]
pub(crate) struct Rebalancer(Mutex<Option<RebalanceProgress>>);

impl Rebalance {
    pub(crate) async fn run(&self, call: &Call, dry_run: bool) -> Result<RebalancePlan> {
        if self.throttle.is_some_and(|throttle| throttle < THROTTLE_MIN) {
            return Err(Error::invalid(format_args!("the throttle must be at least {THROTTLE_MIN} bytes per second")));
        }
        let (admin, factor_min) = (&call.session().changes, self.min_replication_factor.unwrap_or(1).max(1));
        let plan =
            admin.plan_reassignment(admin.topology_with_cordons().await?, Goal::Rebalance { factor_min }).await?;
        if !dry_run {
            let (started, outcome) = oneshot::channel();
            call.console.rebalancer.begin(&plan)?;
            call.console.spawn(execute(call.console.clone(), admin.clone(), plan.clone(), self.throttle, started));
            outcome
                .await
                .unwrap_or_else(|_| Err(Error::new(StatusCode::SERVICE_UNAVAILABLE, "the node is shutting down")))?;
        }
        Ok(RebalancePlan { warnings: plan.warnings.iter().map(describe).collect(), plan })
    }
}

impl RebalanceStatus {
    pub(crate) async fn of(call: &Call) -> Result<RebalanceStatus> {
        let reassignments = call.views().list_reassignments().await?;
        Ok(RebalanceStatus { reassignments, rebalance: call.console.rebalancer.0.lock().clone() })
    }
}

impl Rebalancer {
    fn begin(&self, plan: &Plan) -> Result<()> {
        let mut last = self.0.lock();
        if last.as_ref().is_some_and(|last| !last.is_finished) {
            return Err(Error::new(StatusCode::CONFLICT, "a rebalance is in progress"));
        }
        let (moves, bytes_to_copy) = (plan.moves.len(), plan.bytes_to_copy);
        *last = Some(RebalanceProgress {
            moves,
            bytes_to_copy,
            remaining_bytes: bytes_to_copy,
            ..RebalanceProgress::default()
        });
        Ok(())
    }

    fn update(&self, change: impl FnOnce(&mut RebalanceProgress)) {
        self.0.lock().as_mut().map(change);
    }

    fn on_event(&self, event: Event) {
        let Event::Progress(Progress { completed, remaining_bytes, outlook, .. }) = event else { return };
        self.update(|progress| {
            (progress.completed_moves, progress.remaining_bytes) = (completed, remaining_bytes);
            (progress.remaining_seconds, progress.problem) = match outlook {
                Outlook::Remaining(time) => (Some(time.as_secs()), None),
                Outlook::Blocked { partition, broker } => {
                    (None, Some(format!("{partition} waits for broker {broker}, which is down")))
                }
                Outlook::Stalled => (None, Some("no progress: producers may be faster than the throttle".to_owned())),
                Outlook::Unknown => (None, None),
            };
        });
    }
}

async fn execute(
    console: Arc<Console>,
    admin: Arc<Admin>,
    plan: Plan,
    throttle: Option<u64>,
    started: oneshot::Sender<Result<()>>,
) {
    let rebalancer = &console.rebalancer;
    let mut execution = match admin.start_plan(plan, throttle, |event| rebalancer.on_event(event)).await {
        Ok(execution) => execution,
        Err(error) => {
            rebalancer.0.lock().take();
            return drop(started.send(Err(error.into())));
        }
    };
    drop(started.send(Ok(())));
    let finished = async {
        // An attempt fails only after its own retries, so this does not spin.
        while let Err(error) = execution.wait().await {
            if !error.is_network_failure() && !error.rejection().is_some_and(|it| it.is_transient()) {
                return Err(error);
            }
        }
        execution.finish().await
    };
    let problem = match finished.await {
        Ok(outcomes) => {
            outcomes.into_iter().find_map(|(partition, rejection)| Some(format!("{partition}: {}", rejection?)))
        }
        Err(error) => Some(with_causes(&error)),
    };
    rebalancer.update(|progress| {
        if problem.is_none() {
            (progress.completed_moves, progress.remaining_bytes) = (progress.moves, 0);
        }
        (progress.is_finished, progress.remaining_seconds, progress.problem) = (true, None, problem);
    });
}

fn describe(warning: &Warning) -> String {
    match warning {
        Warning::UnknownSizes(broker) => {
            format!("broker {broker} did not report its sizes, so there may be more to copy")
        }
        Warning::SeparatesPriorities(group) => format!(
            "the priorities of queue {group} hold only while one broker leads its topics: reassign them together afterwards"
        ),
        Warning::NotEnoughDiskSpace { broker, needed_bytes, free_bytes } => {
            format!(
                "broker {broker} would receive {}, and has {} of disk space",
                size(*needed_bytes),
                size(*free_bytes)
            )
        }
    }
}
