//! [`Chain`]: a client whose every write depends on its last, across a trimmed and a compacted topic. A restore point must be one of
//! its states.
//!
//! Step `n` appends `n` to the inbox. Then it sets the key `n` in the table and deletes an older one, and trims the inbox up to `n`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use ottla_base::{Clock as _, Entropy as _};
use ottla_net::timer;
use ottla_protocol::messages::DeleteRecordsRequest;
use ottla_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use ottla_records::BatchBuilder;
use parking_lot::Mutex;
use testkit::requests::topic_name;

use super::reading::Contents;
use crate::client::{ClientContext, messages};

pub(super) const INBOX: &str = "inbox";
pub(super) const TABLE: &str = "table";
/// A topic with cached acks, whose archive may have records that its log has lost.
pub(super) const CACHED: &str = "cached";

/// The number of keys that the table has at a time.
const LIVE_KEYS: usize = 12;

const TIMEOUT_MS: u16 = 3000;
const TIMEOUT: Duration = Duration::from_millis(TIMEOUT_MS as u64);

/// The acknowledged steps. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Chain(Arc<Mutex<Vec<Step>>>);

struct Step {
    inbox_offset: i64,
    table_offset: i64,
    done_at: Duration,
}

impl Chain {
    pub(super) async fn run(self, mut context: ClientContext) {
        for n in 0_usize.. {
            let was_healed = context.is_healed();
            let inbox_offset = append(&mut context, INBOX, &[(n, true)]).await;
            let changes =
                Vec::from_iter([(n, true)].into_iter().chain(n.checked_sub(LIVE_KEYS).map(|old| (old, false))));
            let table_offset = append(&mut context, TABLE, &changes).await;
            self.0.lock().push(Step { inbox_offset, table_offset, done_at: context.journal.elapsed() });

            try_append(&mut context, CACHED, &[(n, true)]).await;
            if was_healed {
                return;
            }
            if context.entropy.one_in(4) {
                let partition = DeleteRecordsPartition::default().with_offset(inbox_offset);
                let topic = DeleteRecordsTopic::default().with_name(topic_name(INBOX)).with_partitions(vec![partition]);
                let request = DeleteRecordsRequest::default().with_topics(vec![topic]);
                let _ = context.cluster.call_leader((INBOX, 0), 1, &request, TIMEOUT).await;
            }
            timer::sleep(Duration::from_millis(context.entropy.below(200))).await;
        }
    }

    /// Checks the restored topics of a point that is later than `after`. A write that timed out may have further copies.
    pub(super) fn check(&self, after: Duration, inbox: &Contents, table: &Contents) -> anyhow::Result<()> {
        let steps = self.0.lock();
        let done = steps.partition_point(|step| step.table_offset < table.offsets.end);
        let begun = steps.partition_point(|step| step.inbox_offset < inbox.offsets.end);
        ensure!(
            done >= steps.partition_point(|step| step.done_at <= after),
            "the table lacks step {done}, which was acknowledged"
        );
        ensure!(begun == done || begun == done + 1, "the inbox has {begun} steps, and the table {done}");
        let trimmed = done.checked_sub(1).map_or(0, |last| steps[last].inbox_offset);
        ensure!(inbox.offsets.start <= trimmed, "the inbox is trimmed to {} before step {done}", inbox.offsets.start);

        for (n, step) in steps.iter().enumerate().filter(|(_, step)| inbox.offsets.contains(&step.inbox_offset)) {
            ensure!(inbox.records.get(&step.inbox_offset).is_some_and(|it| it.0 == key(n)), "the inbox lacks step {n}");
        }
        let state = BTreeMap::from_iter(
            table.records.iter().map(|(offset, (key, value))| (key, value.as_ref().map(|_| *offset))),
        );
        for (n, step) in steps[..done].iter().enumerate() {
            let offset = state.get(&key(n)).copied().flatten();
            let is_deleted = n + LIVE_KEYS < done || state.contains_key(&key(n + LIVE_KEYS));
            let is_right =
                if is_deleted { offset != Some(step.table_offset) } else { offset >= Some(step.table_offset) };
            ensure!(is_right, "after {done} steps, the table has key {n} at {offset:?}");
        }
        Ok(())
    }
}

fn key(n: usize) -> Vec<u8> {
    n.to_string().into_bytes()
}

async fn append(context: &mut ClientContext, topic: &str, changes: &[(usize, bool)]) -> i64 {
    loop {
        match try_append(context, topic, changes).await {
            Some(offset) => return offset,
            None => context.cluster.back_off().await,
        }
    }
}

/// Appends one batch, with a value or a tombstone for each key.
async fn try_append(context: &mut ClientContext, topic: &str, changes: &[(usize, bool)]) -> Option<i64> {
    let mut batch = BatchBuilder::default();
    for (n, has_value) in changes {
        batch.append(context.clock.wall(), Some(&key(*n)), has_value.then_some(&[b'v'; 100]));
    }
    let request = messages::produce(&[(topic, 0, batch.build().bytes())], -1, TIMEOUT_MS.into());
    let response =
        context.cluster.call_leader((topic, 0), messages::PRODUCE, &request, TIMEOUT).await.unwrap_or_default();
    let appended = response.responses.iter().flat_map(|topic| &topic.partition_responses).find(|it| it.error_code == 0);
    if appended.is_none() {
        context.cluster.doubt_leader(topic, 0);
    }
    appended.map(|appended| appended.base_offset)
}
