//! Tells the operator of a controller why there is no quorum.

use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::BrokerId;
use ottla_net::timer;

use crate::quorum::bootstrap::listed;
use crate::{Connections, LocalNode};

/// The time between two looks at the quorum.
const INTERVAL: Duration = Duration::from_millis(500);
/// The time without a quorum after which the log says so. An election on a fast disk takes less.
const PATIENCE: Duration = Duration::from_secs(3);
/// The time that a voter has to answer before the line names it.
const ANSWER_MAX: Duration = Duration::from_secs(1);
/// The time between two lines about that.
const REMINDER_INTERVAL: Duration = Duration::from_secs(20);

/// Logs which voters are missing whenever this controller has metadata and no quorum, until the node's tasks end.
pub async fn report_lost_quorum(connections: Connections, node: LocalNode) {
    let controller = node.controller().expect("a voter has a controller");
    let mut reminder = timer::now() + PATIENCE;
    loop {
        timer::sleep(INTERVAL).await;
        let voters = controller.voters();
        if voters.is_empty() || controller.has_quorum().await {
            reminder = timer::now() + PATIENCE;
        } else if timer::now() >= reminder {
            let others = voters.keys().filter(|id| **id != node.identity().node_id);
            let missing: Vec<_> =
                join_all(others.map(|id| absence(&connections, *id))).await.into_iter().flatten().collect();
            tracing::warn!(code = "no-active-controller", "no active controller: {}", advice(voters.len(), &missing));
            reminder = timer::now() + REMINDER_INTERVAL;
        }
    }
}

/// A voter that does not answer.
struct Absence {
    /// The voter and the cause, in words.
    text: String,
    /// True if its name has no current answer.
    has_lookup_problem: bool,
}

/// `None` if the voter answers.
async fn absence(connections: &Connections, node_id: BrokerId) -> Option<Absence> {
    let Some(endpoint) = connections.address(node_id) else {
        let text = format!("voter {node_id} (no address is known: list it in controller.quorum.voters)");
        return Some(Absence { text, has_lookup_problem: false });
    };

    let met = timer::timeout(ANSWER_MAX, connections.meet(&endpoint, Some(node_id))).await;
    let problem = connections.lookup_problem(&endpoint);
    let cause = match (met, &problem) {
        (Ok(Ok(_)), _) => return None,
        (_, Some(problem)) if !problem.has_address => problem.to_string(),
        (Ok(Err(error)), _) => error.to_string(),
        (Err(_), Some(problem)) => format!("{endpoint} does not respond at its last known address, and {problem}"),
        (Err(_), None) => format!("{endpoint} does not respond"),
    };
    Some(Absence { text: format!("voter {node_id} ({cause})"), has_lookup_problem: problem.is_some() })
}

fn advice(voters: usize, missing: &[Absence]) -> String {
    let majority = voters / 2 + 1;
    if voters.saturating_sub(missing.len()) >= majority {
        return format!(
            "a majority of the {voters} voters is reachable, but no elected leader has contacted this node; if the network or the disks \
             are very slow, raise controller.quorum.election.timeout.ms"
        );
    }

    // A stopped container has no name either.
    let has_lookup_problem = missing.iter().any(|absence| absence.has_lookup_problem);
    let check_dns = if has_lookup_problem { "if they are running, check DNS; otherwise " } else { "" };
    format!(
        "the quorum needs {majority} of the {voters} voters, and there is no connection to {}; {check_dns}start them or, if they are \
         permanently lost, stop this node and run `ottla quorum recover`, which can lose recent metadata changes",
        listed(missing.iter().map(|absence| &absence.text))
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recovery_is_advised_only_without_a_majority() {
        let missing = [2, 3].map(|id| Absence { text: format!("voter {id} (down)"), has_lookup_problem: false });
        assert!(!advice(3, &missing[..1]).contains("recover"));
        assert!(advice(3, &missing).contains("no connection to voter 2 (down) and voter 3 (down); start them"));
        assert!(advice(3, &missing).contains("`ottla quorum recover`"));
    }
}
