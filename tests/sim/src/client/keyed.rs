//! The producer of a compacted partition. Each batch has a record that must stay, and one for compaction to remove.

use std::time::Duration;

use ottla_base::{Clock, Entropy};
use ottla_net::timer;
use ottla_records::BatchBuilder;

use super::{ClientContext, messages};
use crate::journal::PartitionId;

const TIMEOUT_MS: u16 = 1500;

/// Sends each batch once, until one is acknowledged after the last fault.
pub(crate) async fn produce(mut context: ClientContext, partition: PartitionId) {
    loop {
        let was_healed = context.is_healed();
        let value = context.journal.new_value(partition);
        let unique = value.0.to_be_bytes();
        let mut batch = BatchBuilder::default();
        batch.append(context.clock.wall(), Some(&unique), Some(&unique));
        batch.append(context.clock.wall(), Some(b"overwritten"), Some(&context.journal.new_number().to_be_bytes()));
        let batches = [(context.topic_of(partition), partition.partition, batch.build().bytes())];
        let request = messages::produce(&batches, -1, TIMEOUT_MS.into());
        let within = Duration::from_millis(TIMEOUT_MS.into());
        let response = context.call_leader(partition, messages::PRODUCE, &request, within).await.unwrap_or_default();
        match response.responses.iter().flat_map(|topic| &topic.partition_responses).find(|it| it.error_code == 0) {
            Some(appended) => {
                context.journal.trace(format_args!("{partition} has {} at {}", value.0, appended.base_offset));
                context.journal.acknowledge(partition, appended.base_offset, value);
                if was_healed {
                    return;
                }
            }
            None => context.doubt_leader(partition),
        }
        timer::sleep(Duration::from_millis(context.entropy.below(800))).await;
    }
}
