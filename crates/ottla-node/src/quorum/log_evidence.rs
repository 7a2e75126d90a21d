//! Compares the log directories with the metadata at startup, for the rollbacks that the node's position does not show.

use ottla_base::{LeaderEpoch, ProducerId, Timestamp, TopicPartition};
use ottla_metadata::{AlterConfigs, Image, RestoreCluster, skip_epoch};

use super::{Quorum, checkpoint};
use crate::context::NodeContext;
use crate::logs::NodeLogs;

impl Quorum {
    /// Acts on the evidence in `logs`, none of which is claimed yet.
    pub(crate) async fn compare_logs(&self, context: &NodeContext, logs: &NodeLogs) -> anyhow::Result<()> {
        self.limit_undeclared_restore(logs, context.environment.clock.wall()).await?;

        // Every recovery, rebuild and restore skips producer ids, whereas a single node keeps its history.
        let producer_id_min = self.image().producer_id_min();
        if producer_id_min <= ProducerId(0) {
            return Ok(());
        }
        for logs in logs.all() {
            let reached = checkpoint::read_in(logs.directory()).and_then(|position| position.next_producer_id);
            let has_missed_recovery = reached.is_none_or(|reached| reached < producer_id_min);
            if has_missed_recovery {
                logs.distrust_metadata();
            }
        }
        Ok(())
    }

    /// Does what `--restored` does if a sole voter has logs that are newer than its metadata. An old copy that is laid
    /// over a directory replaces the position too, but leaves the later segments.
    async fn limit_undeclared_restore(&self, logs: &NodeLogs, now: Timestamp) -> anyhow::Result<()> {
        let is_alone = self.is_sole_voter && self.controller.as_ref().is_some_and(|own| own.voters().len() == 1);
        if !is_alone || find_newer_log(logs, &self.image(), now).is_none() {
            return Ok(());
        }

        // The controller may still be applying its log. It decides a request only after that.
        self.submit(AlterConfigs { resources: Vec::new(), validate_only: false }).await?;
        let Some(partition) = find_newer_log(logs, &self.image(), now) else { return Ok(()) };
        self.submit(RestoreCluster { now }).await?;
        tracing::warn!(
            code = "restored-from-backup",
            %partition,
            "paused deletion because a log is newer than the metadata: repeat the lost changes of configs, users and \
             ACLs, and run `ottla cluster resume-deletion`"
        );
        Ok(())
    }
}

/// A partition with records of a leader epoch that `image` has not reached.
fn find_newer_log(logs: &NodeLogs, image: &Image, now: Timestamp) -> Option<TopicPartition> {
    logs.all().iter().flat_map(|logs| logs.unclaimed_epochs()).find_map(|(name, topic_id, logged)| {
        let known = image.partition(topic_id, name.partition)?.leader_epoch;
        is_lost_epoch(logged, known, now).then_some(name)
    })
}

/// An epoch that no skip would pass is corrupt, and would pause deletion again at each start.
fn is_lost_epoch(logged: LeaderEpoch, known: LeaderEpoch, now: Timestamp) -> bool {
    known < logged && logged.0 < skip_epoch(known.0, now)
}
