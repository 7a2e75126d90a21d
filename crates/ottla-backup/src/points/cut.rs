//! Finds the instant of a point: one at which all leaders hold their high watermarks.
//!
//! ```text
//!   broker 1   ──[ hold ═══════════════╪═══ release ]──
//!   broker 2   ─────────[ hold ════════╪═══════ release ]──
//!                            all have responded            then the metadata shows that no leader has changed
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{BrokerId, PartitionIndex, Timestamp, Uuid};
use ottla_metadata::{AlterBackup, Image, Topic};
use ottla_net::timer;

use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::PartitionKey;
use crate::messages::{Held, Step};
use crate::steps;

const ATTEMPTS: u32 = 3;
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// A hold ends by itself after a few round trips and this margin, which grows with each attempt.
const HOLD_MARGIN: Duration = Duration::from_millis(100);
const HOLD_MAX: Duration = Duration::from_secs(1);

/// The cluster at one instant.
pub(super) struct ClusterCut {
    pub(super) cut_id: Uuid,
    pub(super) timestamp: Timestamp,
    /// The metadata, which is a moment newer.
    pub(super) image: Arc<Image>,
    /// The partitions that each broker has cut.
    pub(super) led: BTreeMap<BrokerId, BTreeSet<PartitionKey>>,
    /// The partitions that were created since.
    pub(super) new: BTreeSet<PartitionKey>,
    /// The `backup.retention.ms` of the brokers that have responded.
    pub(super) retentions: BTreeMap<BrokerId, Option<u64>>,
    /// The failures of the other brokers.
    pub(super) failures: BTreeMap<BrokerId, Error>,
}

/// Cuts as many partitions as it can.
pub(super) async fn cut_cluster(context: &Arc<Context>) -> Result<ClusterCut> {
    let mut attempt = 1;
    loop {
        let (cut, may_improve) = try_cut(context, HOLD_MARGIN * attempt * attempt).await?;
        if !may_improve || attempt == ATTEMPTS {
            return Ok(cut);
        }
        timer::sleep(RETRY_BACKOFF * attempt).await;
        attempt += 1;
    }
}

/// Also returns true if a partition is missing although its leader is reachable.
async fn try_cut(context: &Arc<Context>, margin: Duration) -> Result<(ClusterCut, bool)> {
    let (before, cut_id, mut failures) = (context.image(), context.new_id(), BTreeMap::new());

    // A broker that hangs takes no part, and so stalls no producer.
    let began_at = timer::now();
    let pings = ask_all::<Option<u64>>(context, before.brokers.unfenced().map(|it| it.broker_id).collect(), Step::Ping);
    let retentions = successes(pings.await, &mut failures);
    let hold_max = (margin + 2 * began_at.elapsed()).min(HOLD_MAX);

    let reachable = Vec::from_iter(retentions.keys().copied());
    let holding =
        successes(ask_all::<()>(context, reachable.clone(), Step::Hold { cut_id, hold_max }).await, &mut failures);
    let timestamp = context.parts.clock.wall();
    let mut held = successes(ask_all::<Held>(context, reachable, Step::Release { cut_id }).await, &mut failures);
    held.retain(|broker_id, _| holding.contains_key(broker_id));

    let image = context.alter(AlterBackup::Read).await?;
    let (mut led, mut new, mut may_improve) = (BTreeMap::<_, BTreeSet<_>>::new(), BTreeSet::new(), false);
    for topic in image.topics.iter() {
        for (index, partition) in topic.indexed_partitions() {
            let Some(leader) = partition.leader.filter(|leader| retentions.contains_key(leader)) else { continue };
            let key = PartitionKey(topic.topic_id, index);
            match held.get(&leader).map(|held| held.get(&key)) {
                Some(Some(Some(epoch))) if *epoch == partition.leader_epoch && has_same_copy(&before, topic, index) => {
                    led.entry(leader).or_default().insert(key);
                }
                // Its only leader so far did not have it yet.
                Some(None) if partition.partition_epoch.0 == 0 && is_created(&before, &image, key) => {
                    new.insert(key);
                }
                _ => may_improve = true,
            }
        }
    }
    Ok((ClusterCut { cut_id, timestamp, image, led, new, retentions, failures }, may_improve))
}

/// True if the partition has begun without records since `before`. Adoptions and restores skip epochs.
fn is_created(before: &Image, after: &Image, PartitionKey(topic_id, index): PartitionKey) -> bool {
    before.partition(topic_id, index).is_none()
        && after.partition(topic_id, index).is_some_and(|partition| partition.skipped_epoch().is_none())
}

/// The state of a mirror names offsets, so it must not be newer than the log.
fn has_same_copy(before: &Image, topic: &Topic, index: PartitionIndex) -> bool {
    let state = |topic: &Topic| topic.mirror.as_ref().map(|it| (it.topic, it.partition(index).clone()));
    before.topics.by_id(topic.topic_id).and_then(|older| state(older)) == state(topic)
}

pub(super) async fn ask_all<T: serde::de::DeserializeOwned>(
    context: &Arc<Context>,
    brokers: Vec<BrokerId>,
    step: Step,
) -> Vec<(BrokerId, Result<T>)> {
    let results = join_all(brokers.iter().map(|broker_id| steps::take(context, *broker_id, step.clone()))).await;
    brokers.into_iter().zip(results).collect()
}

fn successes<T>(
    results: Vec<(BrokerId, Result<T>)>,
    failures: &mut BTreeMap<BrokerId, Error>,
) -> BTreeMap<BrokerId, T> {
    let mut successes = BTreeMap::new();
    for (broker_id, result) in results {
        match result {
            Ok(value) => drop(successes.insert(broker_id, value)),
            Err(error) => drop(failures.insert(broker_id, error)),
        }
    }
    successes
}
