//! Worlds with a bucket: a cluster under transactions and all faults backs itself up to a faulty store.
//!
//! ```text
//! faults ► freeze a copy of the bucket ► end faults ► a last point ► a second cluster restores an older one, under faults, and
//! gets the bucket: by itself if the first is silent, or else by a command ► it deletes its topics and sweeps ► the first takes the
//! bucket back, and has all its records ► every point of the frozen copy, and the last of each cluster, is restored and judged
//! ```
//!
//! - `site.rs`: a cluster and its operator. `reading.rs`: reads what it has. `sharing.rs`: restores a copy of a tiered topic.
//! - `succession.rs`: passes the bucket on. `scripts.rs`: scripted worlds about that, and about last points.
//! - `chain.rs`: a client that compacts and trims, and its judge. Transactions go to the history checker.
//!
//! With tiering, the topic of the transactions and the trimmed one evict their segments within seconds. The judges are the same.

mod chain;
mod reading;
#[cfg(test)]
mod scripts;
mod sharing;
mod site;
mod succession;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures_util::future::join_all;
use history::Report;
use ottla_admin::backup::{RestorePoint, RestoreRequest};
use ottla_base::{Entropy as _, SeededEntropy};
use ottla_metadata::DELETION_PAUSED;
use ottla_net::timer;
use tokio::sync::watch;

use self::chain::{CACHED, Chain, INBOX, TABLE};
use self::reading::Contents;
use self::site::{Site, within};
use self::succession::Owner;
use crate::client::transaction::TOPIC;
use crate::client::{ClientContext, Phase, topics};
use crate::climate::Climate;
use crate::invariants::Monitor;
use crate::nemesis::{Fault, Nemesis};
use crate::node::NodeOptions;
use crate::options::{Options, one_of};
use crate::run::{Kind, Outcome, Workload, outcome};
use crate::store::SimStore;
use crate::tiering::{self, EVICTED};
use crate::transaction_run::TransactionRun;
use crate::world::World;

/// The time for which the second cluster has faults, from the beginning of its restore.
const RESTORE_FAULTS: Duration = Duration::from_secs(2);

/// The features that only some seeds use.
const COMPLETE: &str = "restores of complete points";
const PARTIAL: &str = "restores of partial points";
const SWEPT: &str = "swept objects";

struct Run {
    source: Site,
    transactions: TransactionRun,
    chain: Chain,
    is_tiered: bool,
    /// The partitions of the first cluster, before the second one takes its bucket.
    originals: Vec<Contents>,
    /// The last subnet that a cluster has got.
    subnet: u8,
    exercised: BTreeMap<&'static str, usize>,
}

pub(crate) async fn run(seed: u64, Workload { kind, nodes }: Workload, prints: bool) -> Outcome {
    let entropy = SeededEntropy::new(seed);
    let mut options = Options::draw_with_transactions(&entropy, nodes);
    let climate = Climate::draw(seed, &entropy);
    climate.apply(&mut options);
    options.has_names = crate::names::are_used(seed);
    // Longer pauses leave time for complete points.
    options.fault_pause_max = (options.fault_pause_max * one_of(&entropy, &[1, 3])).min(Duration::from_secs(12));
    options.node.settings.extend([
        "log.cleaner.backoff.ms=700".to_owned(),
        format!("backup.interval.ms={}", one_of(&entropy, &[1500, 3000])),
        format!("backup.retention.ms={}", one_of(&entropy, &[4000, 8000, 600_000])),
    ]);

    let object_bytes = one_of(&entropy, &[1024, 8192, 1 << 20]);
    options.node.settings.push(format!("backup.object.bytes={object_bytes}"));
    if object_bytes == 1024 {
        // The upload then reads one batch per job, and with slow workers it would never catch up with the clients.
        options.node.worker_delay_max = options.node.worker_delay_max.min(Duration::from_millis(2));
    }

    let is_tiered = kind == Kind::Tiering;
    if is_tiered {
        options.node.settings.extend(tiering::draw_settings(&entropy));
    }
    let latency_ms_max = one_of(&entropy, &[2, 30, 200]).max(climate.round_trip.as_millis() as u64);

    let world = World::new(options, entropy, prints);
    world.journal.trace(format_args!("seed {seed}: {:?}", world.options));
    let mut plan = world.options.transactions.clone().expect("the options have transactions");
    plan.applications.iter_mut().for_each(|application| application.commits_metadata = true);
    let transactions = TransactionRun::new(&world, plan, Monitor::new(world.journal.clone()));
    let store = Arc::new(SimStore::new(&world.journal, world.entropy.fork(), latency_ms_max));
    let exercised =
        [COMPLETE, PARTIAL, SWEPT].into_iter().chain(is_tiered.then_some(EVICTED)).map(|it| (it, 0)).collect();
    let (source, chain) = (Site::new(world, store), Chain::default());
    let mut run = Run { source, transactions, chain, is_tiered, originals: Vec::new(), subnet: 0, exercised };

    let mut report = Box::pin(run.execute()).await;
    match &mut report {
        Ok(report) => report.measures.exercised.extend(run.exercised),
        Err(error) => run.source.world.journal.violation(format_args!("{error:#}")),
    }
    outcome(seed, &run.source.world, report.ok(), 0)
}

impl Run {
    async fn execute(&mut self) -> anyhow::Result<Report> {
        within("create topics", self.begin()).await??;
        self.source.back_up().await?;
        let nodes = one_of(&self.source.world.entropy, &[1, 1, 3]);
        let mut successor = self.empty_cluster(nodes, self.source.store.shared()).await?;
        let at_disaster = Box::pin(self.storm()).await?;

        if self.is_tiered {
            let topic = within("describe the topic", self.source.admin.describe_topic(TOPIC)).await??;
            self.exercised
                .insert(EVICTED, topic.partitions.iter().filter_map(|it| it.local_start_offset).sum::<i64>() as usize);
        }
        let report = Box::pin(self.transactions.judge(&mut self.source.world)).await?;
        ensure!(report.shortfalls.is_empty(), "the run proves nothing: {:?}", report.shortfalls);
        let (cached, settled_at) = (self.source.read(CACHED, 0).await?, self.source.world.elapsed());
        let (last, at_end) = (self.source.back_up().await?, self.source.store.frozen());

        self.originals = self.source.read_all(&[TOPIC, INBOX]).await?;
        let (inherited, after) = Box::pin(self.hand_over(&mut successor)).await.context("the second cluster")?;
        self.exercised.insert(SWEPT, successor.store.swept());
        let handed_over = successor.store.frozen();
        Box::pin(self.take_back(&mut successor)).await.context("the first cluster takes its bucket back")?;
        self.drill(handed_over, inherited, Some(after)).await?.world.end().await;

        let mut restored = self.drill(at_end, last, Some(settled_at)).await?;
        ensure!(restored.read(CACHED, 0).await? == cached, "point {last} differs from the log with cached acks");
        restored.world.end().await;

        Box::pin(self.drill_all(at_disaster)).await?;
        Ok(report)
    }

    async fn begin(&mut self) -> anyhow::Result<()> {
        self.source.store.may_write.store(true, Relaxed);
        self.source.start().await?;
        if self.is_tiered {
            self.source.world.enable_tiering().await;
        }

        let world = &mut self.source.world;
        // A lost machine may be the only one with the cached records, and the others would wait for it.
        let caches = if world.options.faults.contains(&Fault::LoseMachine) { "false" } else { "true" };
        let compaction =
            [("cleanup.policy", "compact"), ("max.compaction.lag.ms", "500"), ("delete.retention.ms", "1")];
        let mut tiering = Vec::new();
        if self.is_tiered {
            tiering.extend(tiering::draw_configs(&world.entropy).into_iter().chain([("segment.ms", "500")]));
        }
        let all: [(_, _, &[_]); 4] = [
            (TOPIC, world.options.topics[0].partitions, &tiering),
            (INBOX, 1, if self.is_tiered { &tiering } else { &[("segment.ms", "500")] }),
            (TABLE, 1, &compaction),
            (CACHED, 1, &[("write.caching", caches)]),
        ];
        let mut cluster = world.cluster_client();
        for (name, partitions, configs) in all {
            let configs = Vec::from_iter(configs.iter().map(|(name, value)| (*name, (*value).to_owned())));
            topics::create(&mut cluster, &world.journal, name, partitions, &configs).await;
        }
        self.transactions.begin(world).await;
        Ok(())
    }

    /// Runs the clients under faults, until each was served afterwards. Returns the bucket as the faults have left it.
    async fn storm(&mut self) -> anyhow::Result<Arc<SimStore>> {
        let world = &mut self.source.world;
        let (phase, watched) = watch::channel(Phase::Faults);
        let mut clients = self.transactions.start_clients(world, &phase);
        let context = ClientContext::new(world, "chain".to_owned(), &Monitor::new(world.journal.clone()), watched);
        clients.push((context.name.clone(), context.address(), world.clients.spawn(self.chain.clone().run(context))));

        // Points must complete under load, whatever the round trips.
        for _ in 0..2 {
            timer::sleep(Duration::from_secs(1)).await;
            self.source.back_up().await?;
        }

        let Site { world, store, .. } = &mut self.source;
        let mut nemesis = Nemesis::new(world, clients.iter().map(|(_, address, _)| *address).collect());
        store.is_faulty.store(true, Relaxed);
        let until = world.elapsed() + world.options.fault_duration;
        Box::pin(nemesis.inject_faults(world, until)).await;
        let frozen = store.frozen();
        store.is_faulty.store(false, Relaxed);
        Box::pin(nemesis.heal(world)).await;

        phase.send_replace(Phase::Healed);
        within("serve all clients", join_all(clients.into_iter().map(|(.., task)| task))).await?;
        world.clients.abort();
        world.clients.ended().await;
        Ok(frozen)
    }

    /// Has `successor` restore a point while the source runs, and then make and sweep its own. Returns the last of these, and a time
    /// before the restored one.
    async fn hand_over(&mut self, successor: &mut Site) -> anyhow::Result<(u64, Duration)> {
        // The point must not expire during its restore.
        configure(&self.source, &[("backup.retention.ms", "600000")]).await?;
        self.source.back_up().await?;
        let owner = one_of(&successor.world.entropy, &[Owner::Writes, Owner::IsSilent]);
        self.source.act_as(owner).await?;
        let points = Vec::from_iter(list(successor).await?.iter().filter(|it| can_be_judged(it)).map(|it| it.number));
        // Most restores take the newest one.
        let point = one_of(&self.source.world.entropy, &[points[0], one_of(&self.source.world.entropy, &points)]);
        successor.store.may_write.store(true, Relaxed);
        let id = successor
            .admin
            .begin_restore(&RestoreRequest { point: Some(point), ..RestoreRequest::default() })
            .await?
            .id;
        successor.store.may_write.store(owner == Owner::IsSilent, Relaxed);

        let (mut nemesis, until) =
            (Nemesis::new(&successor.world, vec![successor.operator]), successor.world.elapsed() + RESTORE_FAULTS);
        successor.store.is_faulty.store(true, Relaxed);
        Box::pin(nemesis.inject_faults(&mut successor.world, until)).await;
        successor.store.is_faulty.store(false, Relaxed);
        Box::pin(nemesis.heal(&mut successor.world)).await;
        successor.wait_for_restore(&id).await?;

        Box::pin(successor.succeed(&self.source, owner)).await?;
        self.source.store.is_deposed.store(true, Relaxed);
        let after = successor.store.time_before(point);
        self.judge(successor, after).await.with_context(|| format!("point {point}"))?;
        if self.is_tiered {
            successor.restore_shared_copy(point).await?;
        }

        // The oldest point passes first the restored one, and then the handover.
        let behind_point = successor.world.entropy.below((successor.world.elapsed() - after).as_millis() as u64);
        for retention_ms in [behind_point, 0] {
            configure(successor, &[(DELETION_PAUSED, "false"), ("backup.retention.ms", &retention_ms.to_string())])
                .await?;
            successor.back_up().await?;
            timer::sleep(Duration::from_secs(2)).await;
            successor.verify().await?;
        }
        if self.is_tiered {
            successor.check_shared_copy().await?;
        }
        Ok((successor.back_up().await?, after))
    }

    /// Has `successor` delete its copies of the topics and sweep, as a staging cluster would. The source must not lose a record by that.
    async fn take_back(&mut self, successor: &mut Site) -> anyhow::Result<()> {
        let topics = [TOPIC, INBOX];
        within("delete topics", successor.admin.delete_topics_or_fail(&topics.map(str::to_owned))).await??;
        for _ in 0..3 {
            successor.back_up().await?;
            timer::sleep(Duration::from_secs(1)).await;
        }
        successor.world.end().await;

        self.source.store.is_deposed.store(false, Relaxed);
        within("take the bucket over", self.source.admin.attach_backup(true)).await??;
        self.source.back_up().await?;
        self.source.verify().await?;
        for (now, before) in self.source.read_all(&topics).await?.iter().zip(&self.originals) {
            ensure!(now.continues(before), "the partition with {:?} has changed: {:?}", before.offsets, now.offsets);
        }
        self.source.world.end().await;
        Ok(())
    }

    async fn drill_all(&mut self, store: Arc<SimStore>) -> anyhow::Result<()> {
        let mut observer = self.empty_cluster(1, store.clone()).await?;
        // A new machine's clock begins with the world's first instant, at which no point could have expired.
        observer.world.nodes[0].clock().set_skew_ms(self.source.world.elapsed().as_millis() as i64);
        observer.verify().await?;
        let points = list(&observer).await?;
        observer.world.end().await;

        for point @ &RestorePoint { number, complete, .. } in &points {
            let after = can_be_judged(point).then(|| store.time_before(number));
            self.drill(store.clone(), number, after).await?.world.end().await;
            *self.exercised.entry(if complete { COMPLETE } else { PARTIAL }).or_default() += 1;
        }
        Ok(())
    }

    /// Restores `point` onto a new node, and judges it if it must have all that was acknowledged until `after`.
    async fn drill(&mut self, store: Arc<SimStore>, point: u64, after: Option<Duration>) -> anyhow::Result<Site> {
        let drill = async {
            let mut site = self.empty_cluster(1, store).await?;
            let request = RestoreRequest {
                point: Some(point),
                allows_partial: true,
                is_drill: true,
                ..RestoreRequest::default()
            };
            site.restore(&request).await?;
            let Some(after) = after else { return Ok(site) };
            self.judge(&mut site, after).await?;

            if site.world.entropy.one_in(3) {
                site.restore(&RestoreRequest { topic: Some(TOPIC.into()), new_name: Some("copy".into()), ..request })
                    .await?;
                for partition in 0..site.world.options.topics[0].partitions {
                    let (whole, single) = (site.read(TOPIC, partition).await?, site.read("copy", partition).await?);
                    ensure!(
                        whole.committed == single.committed,
                        "partition {partition} differs if its topic is restored alone"
                    );
                }
            }
            Ok(site)
        };
        Box::pin(drill).await.with_context(|| format!("the restore of point {point}"))
    }

    async fn judge(&self, site: &mut Site, after: Duration) -> anyhow::Result<()> {
        Box::pin(self.transactions.rewound(&site.world, after).judge(&mut site.world)).await?;
        self.chain.check(after, &site.read(INBOX, 0).await?, &site.read(TABLE, 0).await?)
    }

    async fn empty_cluster(&mut self, nodes: u8, store: Arc<SimStore>) -> anyhow::Result<Site> {
        let source = &self.source.world;
        let mut settings = Vec::from(["auto.create.topics.enable=false", "log.journal.bytes=32768"].map(str::to_owned));
        let is_shared = |it: &&String| {
            ["transaction.abort.", "log.dirs", "backup.object.", "remote.", "tiering."]
                .iter()
                .any(|name| it.starts_with(name))
        };
        settings.extend(source.options.node.settings.iter().filter(is_shared).cloned());
        let options = Options {
            nodes,
            node: NodeOptions { settings, worker_delay_max: Duration::from_millis(5), ..NodeOptions::default() },
            faults: vec![
                Fault::PowerCut,
                Fault::Kill,
                Fault::FailSync,
                Fault::FailWrite,
                Fault::FillDisk,
                Fault::HoldLane,
            ],
            fault_pause_max: Duration::from_millis(800),
            ..source.options.clone()
        };

        self.subnet += 1;
        let mut site = Site::new(source.neighbour_in(self.subnet, options), store);
        site.start().await?;
        Ok(site)
    }
}

/// The first points are older than the four topics and the two of the coordinators.
fn can_be_judged(point: &RestorePoint) -> bool {
    point.complete && point.topics >= 6
}

async fn list(site: &Site) -> anyhow::Result<Vec<RestorePoint>> {
    Ok(within("list points", site.admin.list_restore_points(None, usize::MAX)).await??.points)
}

/// Changes settings of the cluster.
async fn configure(site: &Site, settings: &[(&str, &str)]) -> anyhow::Result<()> {
    let node = site.world.nodes.iter().find_map(|node| node.running()).context("no node runs")?;
    within("alter settings", node.submissions().submit(tiering::cluster_settings(settings))).await??;
    Ok(())
}
