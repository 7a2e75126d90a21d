//! Acknowledges lost records, which are a problem of the cluster until then.

use ottla_protocol::losses::{AcknowledgeLosses, AcknowledgedLosses, LostRecords};
use serde::Serialize;

use super::ALTER_VERSIONS;
use crate::{Admin, Rejection, Result, TopicPartition};

/// A loss that was acknowledged.
#[derive(Debug, Serialize)]
pub struct AcknowledgedLoss {
    /// The broker that had reported it.
    pub broker: i32,
    /// The records.
    #[serde(flatten)]
    pub records: LostRecords,
}

impl Admin {
    /// Acknowledges the losses of `partitions` on all live brokers, and returns them.
    pub async fn acknowledge_losses(&self, partitions: &[TopicPartition]) -> Result<Vec<AcknowledgedLoss>> {
        let request = AcknowledgeLosses { partitions: partitions.iter().map(ToString::to_string).collect() };
        let mut acknowledged = Vec::new();
        let brokers = Vec::from_iter(self.live_brokers().await?.into_iter().map(|broker| broker.id));

        // Twice, because a broker may pass a loss on to one that was asked before it.
        for broker in brokers.repeat(2) {
            let losses = self.retrying(|| self.acknowledge_losses_on(broker, &request)).await;
            let losses = losses.map_err(|error| error.about(format_args!("acknowledge losses on broker {broker}")))?;
            acknowledged.extend(losses.into_iter().map(|records| AcknowledgedLoss { broker, records }));
        }
        Ok(acknowledged)
    }

    async fn acknowledge_losses_on(&self, broker: i32, request: &AcknowledgeLosses) -> Result<Vec<LostRecords>> {
        // Only the last version has tagged fields.
        let versions = *ALTER_VERSIONS.end()..=*ALTER_VERSIONS.end();
        let response = self.connect_to_broker(broker).await?.call(versions, &request.to_request()).await?;
        let AcknowledgedLosses { error_code, error_message, losses } = AcknowledgedLosses::of(&response);
        Rejection::check(error_code, error_message.map(Into::into).as_ref())?;
        Ok(losses)
    }
}
