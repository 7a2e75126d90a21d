//! Tiered storage: the chunks of the newest confirmed root are the older part of tiered partitions.
//!
//! ```text
//!   a root has the partition ► the leader has its log start recorded ► a root has its chunks ► they are read back ► segments are evicted
//! ```
//!
//! - `cache.rs`: the downloads. `chunks.rs`: finds a partition's in them. `reader.rs`: serves reads. `search.rs`: and lookups by time.
//!   `short_reads.rs`: gets them past gaps.
//! - `evict.rs`: frees the disks. `expire.rs`: moves the log starts.
//! - `forgotten.rs`: notices metadata that has gone back. `inherit.rs`: carries the records across a takeover.

mod cache;
mod chunks;
mod evict;
mod expire;
mod forgotten;
mod inherit;
mod reader;
mod search;
mod short_reads;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_admin::text::first_few;
use ottla_base::Offset;
use ottla_net::timer;
use ottla_replica::Partition;
use parking_lot::Mutex;

use self::cache::Cache;
pub(crate) use self::forgotten::confirm_starts;
pub(crate) use self::inherit::{inherit, own_local_starts};
pub(crate) use self::reader::Reader;
use crate::context::Context;
use crate::format::{Archive, Contents, PartitionKey};

/// The time between two looks at the metadata and the disks.
const TICK: Duration = Duration::from_millis(500);

/// The state of tiered storage on a broker.
#[derive(Default)]
pub(crate) struct Tiers {
    cache: Cache,
    /// The end of the segments that each leader wants to copy or to evict. The next round puts their records into chunks.
    wanted: Mutex<BTreeMap<PartitionKey, Offset>>,
    /// The causes for which partitions have failed to read their segments back.
    stalled: Mutex<BTreeMap<PartitionKey, String>>,
}

impl Tiers {
    pub(crate) fn wanted_end(&self, key: PartitionKey) -> Offset {
        self.wanted.lock().get(&key).copied().unwrap_or_default()
    }

    /// The archives of the last root that was read.
    pub(crate) fn archives(&self) -> Option<Arc<Contents>> {
        self.cache.last_root()
    }

    /// The bytes in the cache, and the bytes of records that were ever downloaded into it.
    pub(crate) fn cache_usage(&self) -> (u64, u64) {
        self.cache.usage()
    }
}

/// Evicts and expires until it is dropped. Only the evictions wait for the store.
pub(crate) async fn run(context: Arc<Context>) {
    tokio::join!(biased; Box::pin(expire::run(&context)), Box::pin(evict::run(&context)));
}

/// The health problems of this broker's tiered partitions.
pub(crate) fn problems(context: &Context) -> Vec<String> {
    let (replicas, archives) = (replicas(context), context.tiers.archives());
    if context.parts.store.is_none() && replicas.iter().any(|replica| !replica.evicted_offsets().is_empty()) {
        return vec!["tiered topics have records that are only in the bucket: set bucket.url".to_owned()];
    }

    let mut problems = Vec::from_iter(
        context.tiers.cache.failure().map(|cause| format!("consumers of tiered topics wait for the bucket: {cause}")),
    );
    problems.extend(forgotten::problem(context));
    problems.extend(ignored_configs(context));
    if context.tiering().is_enabled && !context.tiering().is_allowed {
        problems.push(
            "tiering is enabled, but this broker evicts nothing: set remote.log.storage.system.enable=true".to_owned(),
        );
    }

    let stalled = context.tiers.stalled.lock().clone();
    let stalled = Vec::from_iter(
        replicas.iter().filter_map(|it| Some((it.topic_partition(), stalled.get(&PartitionKey::of(it))?))),
    );
    if let Some((_, cause)) = stalled.first() {
        let names = Vec::from_iter(stalled.iter().map(|(name, _)| name));
        problems.push(format!("the segments of {} stay on disk until the bucket has them: {cause}", first_few(&names)));
    }

    for replica in replicas.iter().filter(|replica| replica.leader_epoch().is_ok()) {
        let archive = archives.as_ref().and_then(|it| it.archives.get(&PartitionKey::of(replica)));
        problems.extend(archive.and_then(|archive| missing_records(replica, archive)));
    }
    problems
}

fn missing_records(replica: &Partition, archive: &Archive) -> Option<String> {
    let missing = archive.first_missing(replica.evicted_offsets())?;
    let (name, first, end) = (replica.topic_partition(), missing.start, missing.end);

    // Only the bucket's owner notes a gap. Until it has, the metadata may have gone back, and a later point may have the records.
    let remedy = if archive.tier.iter().flat_map(|tier| &tier.missing).any(|noted| noted.contains(&first)) {
        format!(
            "restore the bucket, or delete all records up to them with `ottla topic delete-records {} --partition {} --before {end}`",
            name.topic, name.partition
        )
    } else {
        "the bucket may have them in points that the cluster does not know, so see `ottla backup status`".to_owned()
    };
    Some(format!(
        "offsets {first} to {} of {name} are neither on disk nor in the cluster's newest point, so its consumers wait there: {remedy}",
        end + -1
    ))
}

/// Tiered topics reject these configs, but not while the metadata has forgotten that they are tiered. The coordinator reports them.
fn ignored_configs(context: &Context) -> Vec<String> {
    let image = context.image();
    let tiered = image.topics.iter().filter(|topic| topic.is_tiered() && context.is_coordinator());
    let problems = tiered.filter_map(|topic| {
        let (name, config) = (&topic.name, context.settings_of(topic).obstacle_to_tiering()?);
        Some(format!(
            "{name} has {config}, which needs all records on the brokers' disks, but some are only in the bucket: change that config \
             with `ottla topic alter {name}`"
        ))
    });
    problems.collect()
}

/// For each tiered topic, the bytes that are only in the bucket, of the partitions that this broker leads.
pub(crate) fn evicted_bytes(context: &Context) -> Vec<(String, u64)> {
    let (archives, mut by_topic) = (context.tiers.archives().unwrap_or_default(), BTreeMap::new());
    for replica in replicas(context).iter().filter(|replica| replica.is_tiered()) {
        let archive = archives.archives.get(&PartitionKey::of(replica)).filter(|_| replica.leader_epoch().is_ok());
        let evicted = replica.evicted_offsets();
        let bytes = archive.map_or(0, |it| it.bytes_from(evicted.start) - it.bytes_from(evicted.end));
        *by_topic.entry(replica.topic_partition().topic.to_string()).or_default() += bytes;
    }
    by_topic.into_iter().collect()
}

/// The replicas that are tiered, or are going to be.
fn replicas(context: &Context) -> Vec<Arc<Partition>> {
    let mut replicas = context.parts.partitions.replicas().all();
    replicas.retain(|replica| replica.is_tiered() || replica.may_evict());
    replicas
}

/// The time of the last pass over all partitions, and the metadata offset then.
#[derive(Default)]
struct Passes(Option<(timer::Instant, Offset)>);

impl Passes {
    /// Waits until the next pass may begin.
    async fn tick(&self, context: &Context) {
        if self.0.is_some() {
            timer::sleep(TICK.min(check_interval(context))).await;
        }
    }

    /// Returns true if a pass begins now, because it `is_needed`, the metadata has changed, or retention is due.
    fn begin(&mut self, context: &Context, is_needed: bool) -> bool {
        let metadata_offset = context.image().metadata_offset;
        let is_due = is_needed
            || self.0.is_none_or(|(at, known)| known != metadata_offset || at.elapsed() >= check_interval(context));
        if is_due {
            self.0 = Some((timer::now(), metadata_offset));
        }
        is_due
    }
}

fn check_interval(context: &Context) -> Duration {
    context.tiering().task_interval.min(context.parts.config.at_startup().storage.log_retention_check_interval)
}
