//! Closes the logs of a directory at a shutdown.

use anyhow::ensure;
use ottla_replica::{Partition, Replicas};
use ottla_storage::{FlushPlan, Log};

use super::DirectoryLogs;

impl DirectoryLogs {
    /// Closes every log, so that the next start has nothing to recover. On a full disk the ballast makes space for that. If some logs
    /// cannot be closed, the others are closed all the same. A failed sync ends the closing, because the system reports it only once: a
    /// later sync would vouch for data that is lost. The first error is returned.
    pub(crate) fn close(&self, replicas: &Replicas) -> anyhow::Result<()> {
        if let Some(failure) = self.directory.health().failure() {
            return Err(failure.into());
        }
        let mut failure = None;
        let mut open = self.partitions(replicas);
        // The loop goes over all logs in rounds, so that a thousand of them cost a handful of syncs.
        loop {
            let mut plans = Vec::new();
            for partition in open {
                match self.closing_flush(&partition) {
                    Ok(Some(plan)) => plans.push((partition, plan)),
                    Ok(None) => {}
                    Err(error) => _ = failure.get_or_insert(error),
                }
            }
            if plans.is_empty() {
                return failure.map_or(Ok(()), |error| Err(error.into()));
            }
            open = match self.flush(plans, true) {
                Ok(flushed) => flushed,
                Err(error) => return Err(failure.unwrap_or(error.into()).into()),
            };
        }
    }

    /// Has the closed logs without another replica note their ends, in case that an operator moves them.
    pub(crate) fn mark_as_closed(&self, replicas: &Replicas) {
        for replica in self.partitions(replicas).iter().filter(|replica| !replica.log().is_checked()) {
            if let Err(error) = replica.with_log(|log| log.mark_as_closed()) {
                tracing::debug!(partition = %replica.topic_partition(), %error, "failed to mark log as closed");
            }
        }
    }

    /// [`Log::closing_flush`], with the ballast's space if the disk is full.
    pub(super) fn closing_flush(&self, partition: &Partition) -> ottla_storage::Result<Option<FlushPlan>> {
        let plan = self.directory.ballast().with_room(|| match partition.with_log(Log::closing_flush) {
            Err(ottla_storage::Error::Disk(error)) => Err(error),
            plan => Ok(plan),
        });
        plan?
    }

    /// Checks that every log was opened and is readable to its end. If not, this shutdown must not count as clean: the next start would
    /// trust unchecked data.
    pub(crate) fn check_all_are_whole(&self, replicas: &Replicas) -> anyhow::Result<()> {
        let unopened = self.checkpoints.unopened_count();
        ensure!(unopened == 0, "{unopened} partitions could not be opened");
        for partition in self.partitions(replicas) {
            let corrupt_at = partition.with_log(|log| log.corrupt_at());
            ensure!(corrupt_at.is_none(), "partition {} is corrupt", partition.topic_partition());
        }
        Ok(())
    }
}
