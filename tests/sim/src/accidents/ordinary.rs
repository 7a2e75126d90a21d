//! The incidents of ordinary life that do more than end a node. None of them excuses anything.

use std::path::Path;
use std::time::Duration;

use ottla_base::{Clock, Entropy};
use ottla_net::timer;
use ottla_storage::disk::{Disk, remove_tree};

use super::damage::{copy_tree, directory_of, durably};
use super::ledger::{OFFSETS, SCHEMAS};
use super::record::LOG_DIRECTORIES;
use super::workload::{KEPT, SINGLE};
use super::{DELETION_TIME, FENCED_WITHIN, PATIENCE, Story};
use crate::storage::{Ending, files, pick};

/// The lengths of a sleep. Committed offsets outlast each.
const SLEEPS: [Duration; 3] = [Duration::from_mins(2), Duration::from_hours(8), Duration::from_hours(4 * 24)];

/// The times for which all nodes are off. After more than three days, retention may wait.
const DOWNTIMES: [Duration; 2] = [Duration::from_hours(8), Duration::from_hours(2 * 24)];

/// The retention of the topic that shows if lost time counts. It is below every sleep, and above [`EXPIRED_WITHIN`].
const RETENTION: Duration = Duration::from_secs(100);
const EXPIRED_WITHIN: Duration = Duration::from_secs(20);

/// The ways in which time passes without a broker's monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LostTime {
    /// The others go on without it.
    SleepOfOne,
    SleepOfAll,
    /// All nodes are off.
    Downtime,
}

/// Spares the nodes that have the only copy of something.
pub(super) async fn replace_node(story: &mut Story) -> Result<(), String> {
    let plan = &story.cluster.plan;
    let nodes = if plan.controllers.len() == 1 { 0..plan.brokers } else { plan.nodes() };
    let spared = story.cluster.replicas(SINGLE);
    let index = pick(&story.entropy, &Vec::from_iter(nodes.filter(|index| !spared.contains(index))));

    story.end([index]).await;
    story.cluster.empty_disk(index);
    Ok(())
}

pub(super) async fn mount_partition(story: &mut Story) -> Result<(), String> {
    let topic = if story.cluster.plan.brokers == 1 { KEPT } else { SINGLE };
    let index = story.draw_replica(topic);
    story.cluster.end([index], Ending::Stop).await;
    durably(&story.cluster.disk(index), |disk| disk.mount(&directory_of(disk, topic)));

    story.cluster.start_all().await?;
    story.write().await?;
    story.let_deletion_run().await?;
    story.cluster.end([index], Ending::PowerCut).await;
    Ok(())
}

/// Replaces one or all log directories of a node by copies, which have new inodes and may lack the hidden files.
pub(super) async fn replace_by_copy(story: &mut Story) -> Result<(), String> {
    let index = story.draw_node();
    story.end([index]).await;

    let disk = story.cluster.disk(index);
    let original = files::snapshot(&disk);
    let mut log_directories = files::directories(&disk, Path::new("/"));
    if story.entropy.one_in(3) {
        log_directories = vec![pick(&story.entropy, &log_directories)];
    }
    let has_hidden_files = story.entropy.one_in(2);
    let command = if has_hidden_files { "cp -r old" } else { "cp -r old/*" };
    story.journal.fault(format_args!("node {}: `{command}` replaces {log_directories:?}", index + 1));

    for directory in &log_directories {
        durably(&disk, |disk| {
            remove_tree(disk, directory)?;
            copy_tree(&original, directory, disk, directory)?;

            let mut left_out = disk.list(directory)?;
            left_out.retain(|entry| !has_hidden_files && entry.name.starts_with('.'));
            left_out.iter().try_for_each(|entry| disk.remove_file(&directory.join(&entry.name)))
        });
    }
    Ok(())
}

/// Moves a replica to the other log directory, after the clean shutdown that the manual demands.
pub(super) async fn move_by_hand(story: &mut Story) -> Result<(), String> {
    let mut topics = story.ledger.live_topics();
    topics.extend([OFFSETS, SCHEMAS].map(str::to_owned));
    let topic = pick(&story.entropy, &topics);
    let index = story.draw_replica(&topic);
    story.cluster.end([index], Ending::Stop).await;

    let disk = story.cluster.disk(index);
    let source = directory_of(&disk, &topic);
    let other = LOG_DIRECTORIES.into_iter().find(|it| !source.starts_with(it)).expect("there are two");
    let target = Path::new(other).join(files::name(&source));
    story.journal.fault(format_args!("node {}: {} is moved to {other}", index + 1, source.display()));

    durably(&disk, |disk| copy_tree(disk, &source, disk, &target));
    durably(&disk, |disk| remove_tree(disk, &source));
    Ok(())
}

/// Lets time pass. Afterwards a broker must take a record with the right time, and delete one that has expired meanwhile.
pub(super) async fn lose_time(story: &mut Story, how: LostTime) -> Result<(), String> {
    let index = story.draw_broker();
    let topic = story.work(PATIENCE, async |clients| clients.create_expiring(index, RETENTION).await).await??;
    let expired = write_at_present(story, &topic).await?;

    match how {
        LostTime::SleepOfOne => sleep_alone(story, index).await?,
        LostTime::SleepOfAll => story.cluster.skip_time(pick(&story.entropy, &SLEEPS)),
        LostTime::Downtime => {
            story.end(story.cluster.plan.nodes()).await;
            story.cluster.skip_time(pick(&story.entropy, &DOWNTIMES));
            story.cluster.start_all().await?;
        }
    }

    let recent = write_at_present(story, &topic).await?;
    if await_deletion(story, &topic, expired).await? > recent {
        return Err(format!("{topic} has deleted offset {recent} before its time"));
    }
    story.work(PATIENCE, async |clients| clients.delete(&topic).await).await?
}

/// Simulated hours would take too long, so the others skip that time too. Only the sleeper loses its session.
async fn sleep_alone(story: &mut Story, index: usize) -> Result<(), String> {
    story.journal.fault(format_args!("node {} falls asleep", index + 1));
    let network = story.cluster.world.network.clone();
    let sleeper = story.cluster.world.nodes[index].address().ip();
    let others = story.cluster.world.nodes.iter().map(|node| node.address().ip()).filter(|other| *other != sleeper);
    let links = Vec::from_iter(others.flat_map(|other| [(sleeper, other), (other, sleeper)]));

    links.iter().for_each(|(from, to)| network.cut(*from, *to));
    story.cluster.rest(FENCED_WITHIN).await?;
    story.cluster.skip_time(pick(&story.entropy, &SLEEPS));
    links.iter().for_each(|(from, to)| network.heal(*from, *to));
    Ok(())
}

/// Writes a record that has the true time, and returns its offset.
async fn write_at_present(story: &mut Story, topic: &str) -> Result<i64, String> {
    let now = story.cluster.world.clock.wall();
    story.work(PATIENCE, async |clients| clients.write_at(topic, now).await).await?
}

/// Waits until the log start offset has passed `offset`, and returns it.
async fn await_deletion(story: &mut Story, topic: &str, offset: i64) -> Result<i64, String> {
    let begin = timer::now();
    while begin.elapsed() < EXPIRED_WITHIN {
        story.cluster.rest(DELETION_TIME).await?;
        let mut client = story.cluster.client(PATIENCE);
        let start = story.cluster.during(client.log_start_offset(topic)).await?;
        if let Some(start) = start.filter(|start| *start > offset) {
            return Ok(start);
        }
    }
    Err(format!("{topic} keeps offset {offset}, which has expired"))
}
