//! [`Rounds`]: the requests to the coordinator, and the results of its rounds.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_admin::backup::RestorePoint;
use parking_lot::Mutex;
use tokio::sync::{Notify, OnceCell, oneshot};

use super::upkeep::Upkeep;
use crate::error::{Error, Result};
use crate::format::Catalog;
use crate::messages::Damage;

/// A point that was written.
pub(crate) struct Point {
    pub(crate) described: RestorePoint,
    /// The causes for which it is partial, the problems first.
    pub(crate) delays: Vec<Error>,
    /// True if the round was too short for some records.
    pub(crate) has_backlog: bool,
}

/// The state that the rounds share with calls.
#[derive(Default)]
pub(crate) struct Rounds {
    pub(crate) findings: Mutex<Findings>,
    /// The calls that wait for the next round, each with a point to release in it.
    pub(crate) waiting: Mutex<Vec<(Option<u64>, Waiter)>>,
    pub(crate) requested: Notify,
    /// Set when the point is written that follows the closing of all logs.
    pub(crate) final_point: OnceCell<()>,
}

type Waiter = oneshot::Sender<Result<Arc<Point>>>;

/// The results of this broker's rounds. It forgets them when it ceases to be the coordinator.
#[derive(Clone, Default)]
pub(crate) struct Findings {
    pub(crate) catalog: Option<Catalog>,
    /// The causes for which the last round has made no complete point; `None` before the first.
    pub(crate) delays: Option<Vec<Error>>,
    pub(crate) upkeep: Upkeep,
    /// True if its problem may be remedied, so that the next round sweeps again.
    pub(crate) wants_sweep: bool,
    /// The records that have to be uploaded again.
    pub(crate) damage: BTreeSet<Damage>,
}

impl Rounds {
    pub(crate) fn findings(&self) -> Findings {
        self.findings.lock().clone()
    }

    /// Has the records with this damage uploaded again, at once.
    pub(crate) fn repair(&self, damage: impl IntoIterator<Item = Damage>) {
        for damage in damage.into_iter().filter(|damage| !matches!(damage, Damage::Evicted { .. })) {
            self.findings.lock().damage.insert(damage);
            self.hurry();
        }
    }

    /// Has the problem of the last sweep checked again, if there is one.
    pub(crate) fn recheck_upkeep(&self) {
        let mut findings = self.findings.lock();
        if findings.upkeep.problem.is_some() {
            findings.wants_sweep = true;
            self.hurry();
        }
    }

    /// Begins the next round without waiting for the interval.
    pub(crate) fn hurry(&self) {
        self.requested.notify_one();
    }
}
