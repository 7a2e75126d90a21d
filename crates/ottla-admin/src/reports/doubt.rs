//! [`Doubt`]: a reason not to conclude from the lists of readers that a topic is unused.

use ottla_protocol::report::{Doubts, ReportRequest};

use crate::admin::Gathered;
use crate::{Admin, Result};

/// A reason for which a group, a queue or a Redis group may exist although it is not listed. The lasting ones sort first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub enum Doubt {
    /// This partition stores readers, and has a loss that no operator has acknowledged.
    #[display("partition {_0} has lost records")]
    Loss(String),
    /// Deletion is paused, so the cluster's state may be outdated.
    #[display("deletion is paused")]
    DeletionPaused,
    /// This partition stores readers, and has no coordinator.
    #[display("partition {_0} is unavailable")]
    Unavailable(String),
    /// The broker with this id is live, and its report is missing or incomplete.
    #[display("broker {_0} has not reported all its groups")]
    NoReport(i32),
}

impl Admin {
    /// Finds the most lasting doubt about the lists of readers; `None` if all live brokers have reported that there is none.
    pub async fn doubt_about_readers(&self) -> Result<Option<Doubt>> {
        // A broker that is fenced only later may still have had a shard.
        let live = self.live_brokers().await?;
        let Gathered { results, unresponsive } =
            self.reports(ReportRequest { doubts: true, ..ReportRequest::default() }).await?;

        let reported = results.into_iter().filter_map(|(_, report)| Doubt::first_of(report.doubts));
        let silent = live.iter().filter(|broker| unresponsive.contains(&broker.id));
        Ok(reported.chain(silent.map(|broker| Doubt::NoReport(broker.id))).min())
    }
}

impl Doubt {
    /// Returns true if the doubt ends only by an operator's command.
    pub fn needs_operator(&self) -> bool {
        match self {
            Doubt::Loss(_) | Doubt::DeletionPaused => true,
            Doubt::Unavailable(_) | Doubt::NoReport(_) => false,
        }
    }

    fn first_of(Doubts { is_deletion_paused, partition_with_loss, unavailable_partition }: Doubts) -> Option<Doubt> {
        let paused = is_deletion_paused.then_some(Doubt::DeletionPaused);
        partition_with_loss.map(Doubt::Loss).or(paused).or(unavailable_partition.map(Doubt::Unavailable))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_doubt_that_needs_an_operator_comes_before_one_that_may_pass() {
        let partition = || "__consumer_offsets-3".to_owned();
        let mut doubts = Doubts::default();
        assert_eq!(Doubt::first_of(doubts.clone()), None);

        doubts.unavailable_partition = Some(partition());
        assert_eq!(Doubt::first_of(doubts.clone()), Some(Doubt::Unavailable(partition())));
        doubts.is_deletion_paused = true;
        assert_eq!(Doubt::first_of(doubts.clone()), Some(Doubt::DeletionPaused));
        doubts.partition_with_loss = Some(partition());
        assert_eq!(Doubt::first_of(doubts), Some(Doubt::Loss(partition())));
    }
}
