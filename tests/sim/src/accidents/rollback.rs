//! The accidents that take the metadata back.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ottla_base::Entropy;
use ottla_storage::disk::sim::SimDisk;
use ottla_storage::disk::{self, remove_tree};

use super::ledger::Due;
use super::record::{self, LOG_DIRECTORIES, MONTH_MS};
use super::workload::SINGLE;
use super::{PATIENCE, Story, damage, verdict};
use crate::storage::{Ending, files, pick};

const RESTORED: &str = "restored.from.backup=true";

/// Snapshots of all disks at one instant.
struct Backup {
    disks: Vec<Arc<SimDisk>>,
    /// Everything with a higher number has happened since.
    number: u64,
}

pub(super) async fn restore_controllers(story: &mut Story) -> Result<(), String> {
    let backup = back_up_and_go_on(story).await?;
    let mut restored = Vec::from_iter(story.cluster.plan.controllers.clone());
    let count = restored.len();
    restored.rotate_left(story.entropy.below(count as u64) as usize);
    restored.truncate(pick(&story.entropy, &[1, 2, count, count]));

    restore_metadata(story, &backup, &restored).await;
    if restored.len() == count && story.entropy.one_in(4) {
        story.get_over_it().await?;
        restore_metadata(story, &backup, &restored).await;
    }
    Ok(())
}

pub(super) async fn restore_all(story: &mut Story) -> Result<(), String> {
    let backup = back_up_and_go_on(story).await?;
    restore_disks(story, &backup).await?;
    if story.entropy.one_in(3) {
        story.get_over_it().await?;
        restore_disks(story, &backup).await?;
    }
    Ok(())
}

/// Follows "Recovering a lost quorum" of the manual. One of the other controllers returns, and one is replaced.
pub(super) async fn recover_from_lagging_survivor(story: &mut Story) -> Result<(), String> {
    let mut others = Vec::from_iter(story.cluster.plan.controllers.clone());
    let survivor = others.remove(story.entropy.below(others.len() as u64) as usize);
    let known_until = story.journal.new_number();
    story.cluster.end([survivor], Ending::Stop).await;
    story.change().await?;
    story.try_write().await?;

    verdict::check_disks(&story.cluster, &mut story.ledger)?;
    let single = story.cluster.replicas(SINGLE);
    story.cluster.end(others.clone(), Ending::Kill).await;
    let lost = others.remove(story.entropy.below(others.len() as u64) as usize);
    let mut before = verdict::stored(&story.cluster);
    // The kill has left the records of write buffers only in the journals.
    before.extend(record::in_journal(&story.cluster.disk(lost)));
    for other in &others {
        let journaled = record::in_journal(&story.cluster.disk(*other));
        before.retain(|number, _| !journaled.contains_key(number));
    }

    if story.cluster.world.store.is_some() && single == [lost] {
        // Its log begins again, which leaves the evicted records in a kept point.
        story.ledger.lower(SINGLE, Due::Kept, |_| true);
        story.ledger.topic(SINGLE).next_offset_min = 0;
    }
    story.cluster.empty_disk(lost);
    for topic in damage::excuse_removed(story, &before) {
        story.ledger.topic(&topic).next_offset_min = 0;
    }

    story.may_pause = true;
    story.ledger.on_rollback(known_until);
    story.cluster.recover_quorum(survivor)?;
    story.cluster.start([survivor]).await?;
    if lost < story.cluster.plan.brokers {
        let client = story.cluster.client(PATIENCE);
        let unregistered = story.cluster.during(client.admin.unregister_broker(lost as i32 + 1)).await?;
        unregistered.map_err(|error| format!("the lost broker is not unregistered: {error}"))?;
        // The survivor was down while the last records were written, so its replica does not count.
        story.given_up = single.iter().filter(|replica| **replica != survivor).eq([&lost]).then_some(SINGLE);
    }
    story.cluster.start(others).await?;
    story.cluster.rest(Duration::from_secs(1)).await
}

/// Removes the metadata of a single node.
pub(super) async fn lose_metadata(story: &mut Story) -> Result<(), String> {
    story.end([0]).await;
    story.journal.fault(format_args!("the metadata of node 1 vanishes"));
    damage::durably(&story.cluster.disk(0), |disk| remove_tree(disk, &metadata_directory()));
    story.may_pause = true;
    Ok(())
}

async fn back_up_and_go_on(story: &mut Story) -> Result<Backup, String> {
    let disks = story.cluster.world.nodes.iter().map(|node| files::snapshot(node.disk())).collect();
    let backup = Backup { disks, number: story.journal.new_number() };
    story.journal.trace(format_args!("all disks are copied"));

    // A restart takes new epochs and a new block of producer ids.
    if story.entropy.one_in(2) {
        story.cluster.end([story.draw_broker()], Ending::Stop).await;
        story.cluster.start_all().await?;
        story.await_replicas().await?;
    }
    story.change().await?;
    story.write().await?;

    // The backup then has a broker in the ISR that lacks acknowledged records.
    if story.cluster.plan.has_separate_controllers() && story.entropy.one_in(3) {
        story.cluster.end([story.draw_broker()], Ending::Stop).await;
        story.try_write().await?;
    }
    verdict::check_disks(&story.cluster, &mut story.ledger)?;
    Ok(backup)
}

/// A controller that is also a broker keeps its partitions, as if the metadata had a volume of its own.
async fn restore_metadata(story: &mut Story, backup: &Backup, restored: &[usize]) {
    let plan = story.cluster.plan.clone();
    let is_majority = 2 * restored.len() > plan.controllers.len();
    let ends_brokers = story.entropy.one_in(2) && (is_majority || plan.has_separate_controllers());
    story.end(plan.nodes().filter(|index| restored.contains(index) || ends_brokers && *index < plan.brokers)).await;

    for index in restored {
        story.journal.fault(format_args!("node {} gets its older metadata", index + 1));
        if plan.has_separate_controllers() {
            story.cluster.world.nodes[*index].replace_disk(files::snapshot(&backup.disks[*index]));
        } else {
            damage::durably(&story.cluster.disk(*index), |disk| copy_metadata(&backup.disks[*index], disk));
        }
    }

    story.cluster.may_fail = true;
    if is_majority {
        story.may_pause = true;
        story.ledger.on_rollback(backup.number);
    }
}

fn copy_metadata(from: &SimDisk, to: &SimDisk) -> disk::Result<()> {
    let directory = metadata_directory();
    remove_tree(to, &directory)?;
    damage::copy_tree(from, &directory, to, &directory)
}

fn metadata_directory() -> PathBuf {
    Path::new(LOG_DIRECTORIES[0]).join(files::METADATA_DIRECTORY)
}

async fn restore_disks(story: &mut Story, backup: &Backup) -> Result<(), String> {
    story.cluster.end(story.cluster.plan.nodes(), Ending::Kill).await;
    // After a month, the committed offsets of the backup are due to expire.
    story.cluster.skip_time(Duration::from_millis(pick(&story.entropy, &[60_000, MONTH_MS as u64])));
    story.journal.fault(format_args!("all disks are restored"));
    for (node, disk) in story.cluster.world.nodes.iter_mut().zip(&backup.disks) {
        node.replace_disk(files::snapshot(disk));
        node.settings_mut().push(RESTORED.to_owned());
    }

    story.may_pause = true;
    story.cluster.may_fail = true;
    story.ledger.lower_all(Due::Nothing, |number| number > backup.number);
    story.ledger.forget_log_ends();
    for topic in story.ledger.topics.values_mut().filter(|topic| topic.created_at > backup.number) {
        topic.is_deleted = true;
    }

    story.cluster.start_all().await?;
    story.cluster.world.nodes.iter_mut().for_each(|node| node.settings_mut().retain(|line| line != RESTORED));
    Ok(())
}
