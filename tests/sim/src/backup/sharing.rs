//! A copy of a tiered topic that shares the chunks of its evicted records. It has to read as its original does, whatever is swept.

use anyhow::ensure;
use ottla_admin::backup::RestoreRequest;

use super::site::{Site, within};
use crate::client::transaction::TOPIC;

const COPY: &str = "shared";

impl Site {
    /// Restores the topic of the transactions from `point`, which this cluster has been restored from and whose bucket it owns.
    pub(super) async fn restore_shared_copy(&self, point: u64) -> anyhow::Result<()> {
        let request = RestoreRequest {
            point: Some(point),
            topic: Some(TOPIC.into()),
            new_name: Some(COPY.into()),
            ..RestoreRequest::default()
        };
        let plan = within("begin the restore of a copy", self.admin.begin_restore(&request)).await??;
        ensure!(!plan.warnings.iter().any(|it| it.contains("are downloaded")), "{:?}", plan.warnings);
        self.wait_for_restore(&plan.id).await
    }

    pub(super) async fn check_shared_copy(&mut self) -> anyhow::Result<()> {
        for partition in 0..self.world.options.topics[0].partitions {
            let original = self.read(TOPIC, partition).await?;
            let copy = self.read(COPY, partition).await?;
            ensure!(original.committed == copy.committed, "partition {partition} differs in a copy that shares chunks");
        }
        Ok(())
    }
}
