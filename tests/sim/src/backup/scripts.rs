//! Scripted worlds with a bucket: the takeover by a restored cluster, and the last point before a stop or a deletion.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures_util::future::join_all;
use ottla_admin::backup::{BackupState, RestoreRequest};
use ottla_base::{Clock as _, SeededEntropy};
use ottla_net::timer;
use ottla_records::BatchBuilder;

use super::site::{Site, within};
use super::succession::reports_owner;
use crate::client::cluster::ClusterClient;
use crate::client::{messages, topics};
use crate::clock::SimClock;
use crate::node::{NodeOptions, SimNode};
use crate::options::Options;
use crate::store::SimStore;
use crate::world::{World, simulate};

const TOPIC: &str = "orders";

/// The owner's interval. That of a restored cluster is far shorter.
const INTERVAL: Duration = Duration::from_secs(10);

const DAY_MS: i64 = 86_400_000;

/// Runs `story` with the owner of a bucket, which has `nodes` and a point with one record.
fn script(nodes: u8, story: impl AsyncFn(&mut Site) -> Result<()>) {
    for seed in 1..=2 {
        let outcome: Result<()> = simulate(seed, || async {
            let mut owner = Box::pin(found(seed, nodes)).await?;
            Box::pin(story(&mut owner)).await?;

            let violations = owner.world.journal.with_log(|log| log.violations.clone());
            ensure!(violations.is_empty(), "{violations:?}");
            Ok(())
        });
        assert!(outcome.is_ok(), "seed {seed}: {outcome:?}");
    }
}

fn options(nodes: u8, interval: Duration) -> Options {
    let settings = vec![format!("backup.interval.ms={}", interval.as_millis()), "log.journal.bytes=32768".to_owned()];
    let node = NodeOptions { settings, worker_delay_max: Duration::from_millis(2), ..NodeOptions::default() };
    Options { nodes, node, ..Options::quiet() }
}

async fn found(seed: u64, nodes: u8) -> Result<Site> {
    let world = World::new(options(nodes, INTERVAL), SeededEntropy::new(seed), false);
    let store = Arc::new(SimStore::new(&world.journal, world.entropy.fork(), 30));
    store.may_write.store(true, Relaxed);
    let mut owner = Site::new(world, store);
    owner.start().await?;

    let mut client = owner.world.cluster_client();
    topics::create(&mut client, &owner.world.journal, TOPIC, 1, &[]).await;
    append(&mut client).await;
    owner.back_up().await?;
    Ok(owner)
}

/// A node whose clock is a day ahead, and which has restored the newest point of `owner`. It must not write to the bucket yet.
async fn restored_from(owner: &Site) -> Result<Site> {
    let world = owner.world.neighbour(options(1, Duration::from_secs(1)));
    let mut site = Site::new(world, owner.store.shared());
    site.world.nodes[0].clock().set_skew_ms(DAY_MS);
    site.start().await?;

    // A restore first tests that it could write.
    site.store.may_write.store(true, Relaxed);
    site.restore(&RestoreRequest::default()).await?;
    site.store.may_write.store(false, Relaxed);
    Ok(site)
}

/// Returns the end of the log after one more acknowledged record.
async fn append(client: &mut ClusterClient) -> i64 {
    loop {
        let mut batch = BatchBuilder::default();
        batch.append(SimClock::new().wall(), None, Some(b"record"));
        let request = messages::produce(&[(TOPIC, 0, batch.build().bytes())], -1, 3000);
        let response = client.call_leader((TOPIC, 0), messages::PRODUCE, &request, Duration::from_secs(3)).await;

        let topics = response.unwrap_or_default().responses;
        if let Some(appended) = topics.iter().flat_map(|it| &it.partition_responses).find(|it| it.error_code == 0) {
            return appended.base_offset + 1;
        }
        client.doubt_leader(TOPIC, 0);
        client.back_off().await;
    }
}

async fn assert_waits(site: &Site) -> Result<()> {
    let status = site.admin.backup_status().await?;
    ensure!(status.state == BackupState::Waiting && status.problems.is_empty(), "it does not wait: {status:?}");
    Ok(())
}

async fn assert_reaches(site: &mut Site, acknowledged_end: i64) -> Result<()> {
    let end = site.read(TOPIC, 0).await?.offsets.end;
    ensure!(end >= acknowledged_end, "{acknowledged_end} records were acknowledged, and {end} restored");
    Ok(())
}

async fn assert_restores(owner: &Site, acknowledged_end: i64) -> Result<()> {
    assert_reaches(&mut restored_from(owner).await?, acknowledged_end).await
}

#[test]
fn a_restored_cluster_leaves_the_bucket_to_an_idle_owner_until_the_operator_decides() {
    script(1, async |owner| {
        let mut copy = restored_from(owner).await?;
        assert_waits(&copy).await?;
        within("write", append(&mut copy.world.cluster_client())).await?;

        timer::sleep(6 * INTERVAL).await;
        owner.back_up().await?;
        owner.world.end().await;
        copy.world.node().crash().await;
        copy.start().await?;
        timer::sleep(6 * INTERVAL).await;
        ensure!(reports_owner(&copy.admin.backup_status().await?), "the copy has forgotten the owner");

        copy.store.may_write.store(true, Relaxed);
        copy.admin.attach_backup(true).await?;
        copy.back_up().await?;
        copy.verify().await
    });
}

#[test]
fn a_restored_cluster_takes_the_bucket_after_five_intervals_in_which_it_has_seen_the_silence() {
    script(1, async |owner| {
        owner.world.end().await;
        let mut heir = restored_from(owner).await?;
        within("write", append(&mut heir.world.cluster_client())).await?;

        timer::sleep(4 * INTERVAL).await;
        heir.world.node().crash().await;
        heir.start().await?;
        timer::sleep(4 * INTERVAL).await;
        assert_waits(&heir).await?;

        // The outage might have silenced the owner.
        heir.store.is_hung.store(true, Relaxed);
        timer::sleep(6 * INTERVAL).await;
        heir.store.is_hung.store(false, Relaxed);
        timer::sleep(4 * INTERVAL).await;
        assert_waits(&heir).await?;

        heir.store.may_write.store(true, Relaxed);
        heir.await_status("continue the backup", |status| status.state == BackupState::Running).await?;
        heir.verify().await?;
        heir.world.end().await;
        assert_restores(&heir, 2).await
    });
}

#[test]
fn nodes_that_stop_together_under_load_leave_every_acknowledged_record_in_the_bucket() {
    for nodes in [1, 3] {
        script(nodes, async |owner| {
            let mut client = owner.world.cluster_client();
            let mut acknowledged_end = 0;
            let produce = async {
                loop {
                    acknowledged_end = append(&mut client).await;
                }
            };
            let stop = async {
                timer::sleep(Duration::from_secs(1)).await;
                join_all(owner.world.nodes.iter_mut().map(SimNode::stop)).await;
            };
            tokio::select! {
                biased;
                () = stop => {}
                () = produce => {}
            }

            ensure!(acknowledged_end > 2, "the run proves nothing");
            assert_restores(owner, acknowledged_end).await
        });
    }
}

#[test]
fn nodes_that_stop_in_turn_leave_the_last_records_in_the_bucket() {
    for order in [[0, 1, 2], [2, 1, 0]] {
        script(3, async |owner| {
            let mut client = owner.world.cluster_client();
            owner.world.nodes[order[0]].stop().await;
            let acknowledged_end = within("write", append(&mut client)).await?;
            owner.world.nodes[order[1]].stop().await;
            owner.world.nodes[order[2]].stop().await;
            assert_restores(owner, acknowledged_end).await
        });
    }
}

#[test]
fn a_deleted_topic_is_restored_with_its_last_records() {
    script(3, async |owner| {
        let acknowledged_end = append(&mut owner.world.cluster_client()).await;
        owner.admin.delete_topics_or_fail(&[TOPIC.to_owned()]).await?;

        owner.restore(&RestoreRequest { topic: Some(TOPIC.to_owned()), ..RestoreRequest::default() }).await?;
        assert_reaches(owner, acknowledged_end).await
    });
}

#[test]
fn a_hung_store_delays_only_the_first_deletion_and_a_stop_for_seconds() {
    script(1, async |owner| {
        let mut client = owner.world.cluster_client();
        topics::create(&mut client, &owner.world.journal, "second", 1, &[]).await;
        owner.store.is_hung.store(true, Relaxed);

        for (topic, seconds_max) in [(TOPIC, 6), ("second", 1)] {
            let names = [topic.to_owned()];
            timer::timeout(Duration::from_secs(seconds_max), owner.admin.delete_topics_or_fail(&names)).await??;
        }
        Ok(timer::timeout(Duration::from_secs(6), owner.world.node().stop()).await?)
    });
}
