//! The accidents that remove or change the files of one replica.

use std::collections::{BTreeMap, BTreeSet};
use std::io::IoSlice;
use std::path::{Path, PathBuf};

use ottla_base::Entropy;
use ottla_storage::Checkpoint;
use ottla_storage::disk::sim::SimDisk;
use ottla_storage::disk::{self, Disk, Open, ensure_dir, remove_tree};

use super::ledger::{Due, OFFSETS, SCHEMAS};
use super::record::{self, LOG_DIRECTORIES, Records};
use super::workload::{KEPT, TEMPORARY, TRIMMED};
use super::{PATIENCE, Story, verdict};
use crate::storage::{Ending, files, pick};

const MANIFESTS: [&str; 2] = ["manifest.0", "manifest.1"];

pub(super) async fn remove_oldest_segments(story: &mut Story) -> Result<(), String> {
    story.work(PATIENCE, async |clients| clients.write_records().await.and(clients.delete_records().await)).await??;
    story.let_deletion_run().await?;

    let topic = pick(&story.entropy, &[KEPT, KEPT, TRIMMED, &draw_topic(story)]).to_owned();
    let index = story.draw_replica(&topic);
    story.end([index]).await;

    let disk = story.cluster.disk(index);
    let mut oldest = segments(&disk, &topic);
    oldest.pop();
    oldest.truncate(1 + story.entropy.below(3) as usize);
    let mut paths = files::below(&disk, &directory_of(&disk, &topic));
    paths.retain(|path| oldest.contains(&path.with_extension("log")));

    story.journal.fault(format_args!("node {}: {oldest:?} are removed", index + 1));
    let before = verdict::stored(&story.cluster);
    durably(&disk, |disk| paths.iter().try_for_each(|path| disk.remove_file(path)));
    excuse_removed(story, &before);
    Ok(())
}

pub(super) async fn remove_directory(story: &mut Story) -> Result<(), String> {
    let topic = draw_topic(story);
    let index = story.draw_replica(&topic);
    let is_only_replica = story.cluster.replicas(&topic).len() == 1;
    story.end([index]).await;

    story.journal.fault(format_args!("node {}: the directory of {topic} vanishes", index + 1));
    durably(&story.cluster.disk(index), |disk| remove_tree(disk, &directory_of(disk, &topic)));
    if is_only_replica {
        story.ledger.lower(&topic, Due::Reported, |_| true);
    }
    Ok(())
}

pub(super) async fn remove_everywhere(story: &mut Story) -> Result<(), String> {
    let topic = draw_topic(story);
    let replicas = story.cluster.replicas(&topic);
    let is_whole_directory = story.entropy.one_in(2);
    if is_whole_directory {
        story.end(replicas.clone()).await;
    } else {
        // After a crash, the newest segments may be younger than every checkpoint.
        story.cluster.end(replicas.clone(), Ending::Stop).await;
    }

    let before = verdict::stored(&story.cluster);
    for index in replicas {
        let disk = story.cluster.disk(index);
        if is_whole_directory {
            story.journal.fault(format_args!("node {}: the directory of {topic} vanishes", index + 1));
            durably(&disk, |disk| remove_tree(disk, &directory_of(disk, &topic)));
            continue;
        }
        let count = 1 + story.entropy.below(2) as usize;
        let newest = Vec::from_iter(segments(&disk, &topic).into_iter().rev().take(count));
        story.journal.fault(format_args!("node {}: {newest:?} are removed", index + 1));
        durably(&disk, |disk| newest.iter().try_for_each(|path| disk.remove_file(path)));
        if count == 1 {
            story.journal.fault(format_args!("node {}: the checkpoints of its log ends are removed", index + 1));
            let directory = directory_of(&disk, &topic);
            for checkpoint in [Checkpoint::RecoveryPoint, Checkpoint::HighWatermark] {
                durably(&disk, |disk| disk.remove_file(&directory.with_file_name(checkpoint.file_name())));
            }
        }
    }

    excuse_removed(story, &before);
    if is_whole_directory {
        story.ledger.lower(&topic, Due::Reported, |_| true);
    }
    Ok(())
}

/// Excuses no record that is in a segment, and none at all while one copy is left.
pub(super) async fn remove_manifest(story: &mut Story) -> Result<(), String> {
    let topic = draw_topic(story);
    let index = story.draw_replica(&topic);
    let written = only_copies(story, index);
    let ending = Ending::draw(&story.entropy);
    story.cluster.end([index], ending).await;

    let disk = story.cluster.disk(index);
    let directory = directory_of(&disk, &topic);
    let mut paths = MANIFESTS.map(|name| directory.with_file_name(name)).to_vec();
    if story.entropy.one_in(3) {
        paths = vec![pick(&story.entropy, &paths)];
    }
    story.journal.fault(format_args!("node {}: {paths:?} are removed", index + 1));
    durably(&disk, |disk| paths.iter().try_for_each(|path| disk.remove_file(path)));

    // The manifest names the journal. One that has no name may be outdated, so its records are set aside instead of replayed.
    if paths.len() == MANIFESTS.len() && !matches!(ending, Ending::Stop) {
        for (topic, numbers) in written {
            let replica = directory_of(&disk, &topic);
            let first_dropped = numbers.difference(&record::numbers_in(&disk, &replica)).next().copied();
            if let Some(first) = first_dropped
                && replica.parent() == directory.parent()
            {
                story.ledger.lower(&topic, Due::Kept, |number| number >= first);
            }
        }
    }
    Ok(())
}

/// The topics whose only replica is on the broker `index`, each with the numbers in its segments and its write buffer.
fn only_copies(story: &mut Story, index: usize) -> BTreeMap<String, BTreeSet<u64>> {
    let mut topics = story.ledger.live_topics();
    topics.extend([OFFSETS, SCHEMAS].map(str::to_owned));
    topics.retain(|topic| story.cluster.replicas(topic) == [index]);

    let disk = story.cluster.disk(index);
    let journaled = record::numbers_in_journal(&disk);
    let with_numbers = |topic: String| {
        let mut numbers = record::numbers_in(&disk, &directory_of(&disk, &topic));
        let last_written = numbers.last().copied();
        let is_buffered = |number: &u64| Some(*number) > last_written && journaled.contains(number);
        numbers.extend(story.ledger.numbers(&topic).into_iter().filter(is_buffered));
        (topic, numbers)
    };
    topics.into_iter().map(with_numbers).collect()
}

pub(super) async fn copy_foreign_segments(story: &mut Story) -> Result<(), String> {
    let [source, target] = [(); 2].map(|()| format!("{TEMPORARY}{}", story.journal.new_number()));
    for topic in [&source, &target] {
        story
            .work(PATIENCE, async |clients| clients.create_with(topic, "1").await.and(clients.write_records().await))
            .await??;
    }
    let index = story.draw_replica(&target);
    story.cluster.end([index], Ending::Stop).await;

    story.journal.fault(format_args!("node {}: the segments of {source} are copied into {target}", index + 1));
    let (before, disk) = (verdict::stored(&story.cluster), story.cluster.disk(index));
    for path in segments(&disk, &source) {
        let copy = directory_of(&disk, &target).join(files::name(&path));
        durably(&disk, |disk| disk::atomic_write(disk, &copy, &files::read(disk, &path)));
    }
    excuse_removed(story, &before);
    Ok(())
}

/// Removes the active segment. Records that are acknowledged afterwards must be served or set aside.
pub(super) async fn unlink_segment(story: &mut Story) -> Result<(), String> {
    let mut topic = draw_topic(story);
    // Most topics would roll at the next write, and so never write to the removed file.
    if !story.entropy.one_in(3) {
        topic = format!("{TEMPORARY}{}", story.journal.new_number());
        story
            .work(PATIENCE, async |clients| {
                clients.create_with(&topic, "1000000").await.and(clients.write_records().await)
            })
            .await??;
    }
    let index = story.draw_replica(&topic);
    let disk = story.cluster.disk(index);
    let Some(path) = segments(&disk, &topic).pop() else { return Ok(()) };

    story.journal.fault(format_args!("node {}: {} is removed while it runs", index + 1, path.display()));
    let is_only_replica = story.cluster.replicas(&topic).len() == 1;
    if is_only_replica {
        let removed = record::decode(&files::read(&disk, &path));
        story.ledger.lower(&topic, Due::Reported, |number| removed.contains_key(&number));
        story.ledger.topic(&topic).next_offset_min = 0;

        // The segment's write buffer is not in the file. The journal has those records, so they must stay on the disk.
        let last_written = removed.keys().last().copied();
        story.ledger.lower(&topic, Due::Kept, |number| last_written.is_some_and(|last| number > last));
    }
    durably(&disk, |disk| disk.remove_file(&path));

    let removed_at = story.journal.new_number();
    story.try_write().await?;
    if is_only_replica {
        story.ledger.lower(&topic, Due::Kept, |number| number > removed_at);
    }
    story.let_deletion_run().await?;
    story.end([index]).await;
    Ok(())
}

pub(super) async fn damage_state(story: &mut Story) -> Result<(), String> {
    let topic = pick(&story.entropy, &[OFFSETS, SCHEMAS]);
    let index = story.draw_replica(topic);
    let due = if story.cluster.replicas(topic).len() == 1 { Due::Reported } else { Due::Served };
    // After a crash, a corrupt last batch could not be told from a torn write.
    story.cluster.end([index], Ending::Stop).await;
    let disk = story.cluster.disk(index);

    if story.entropy.one_in(3) {
        story.journal.fault(format_args!("node {}: the directory of {topic} vanishes", index + 1));
        durably(&disk, |disk| remove_tree(disk, &directory_of(disk, topic)));
        story.ledger.lower(topic, due, |_| true);
        return Ok(());
    }

    // The flip leaves a record that still decodes, to another offset or another name.
    let (number, bytes) = if topic == OFFSETS {
        let (number, commit) = story.ledger.commits.last_key_value().expect("the group has committed");
        (*number, [&commit.offset.to_be_bytes()[..], &[0xff; 4]].concat())
    } else {
        let number = pick(&story.entropy, &Vec::from_iter(story.ledger.schemas.values().map(|it| it.number)));
        (number, record::label(number).into_bytes())
    };
    for path in segments(&disk, topic) {
        if let Some(position) = files::read(&disk, &path).windows(bytes.len()).rposition(|it| it == bytes) {
            story.journal.fault(format_args!("node {}: a bit of {number} flips in {}", index + 1, path.display()));
            durably(&disk, |disk| disk.rot(&path, position as u64 + 6, 4));
            // Compaction may have removed the commits before the last.
            story.ledger.lower(topic, due, |it| it == number || topic == OFFSETS);
        }
    }
    Ok(())
}

/// Excuses the records that were stored `before` an accident, and are no longer. Returns their topics.
pub(super) fn excuse_removed(story: &mut Story, before: &Records) -> Vec<String> {
    let after = verdict::stored(&story.cluster);
    let is_removed = |number: u64| before.contains_key(&number) && !after.contains_key(&number);
    story.ledger.lower_all(Due::Reported, is_removed);

    let mut topics = story.ledger.live_topics();
    topics.retain(|name| story.ledger.topics[name].records.keys().copied().any(is_removed));
    topics
}

/// Changes a disk so that no power cut undoes it.
pub(super) fn durably(disk: &SimDisk, change: impl FnOnce(&SimDisk) -> disk::Result<()>) {
    change(disk).and_then(|()| disk.file_system(Path::new("/"))?.sync()).expect("the disk has no fault");
}

/// Copies a directory as `cp -r` does, but without the ballast, which is large and has no content.
pub(super) fn copy_tree(from_disk: &SimDisk, from: &Path, to_disk: &SimDisk, to: &Path) -> disk::Result<()> {
    ensure_dir(to_disk, to)?;
    for entry in from_disk.list(from)? {
        let source = from.join(&entry.name);
        let target = to.join(&entry.name);
        if entry.is_dir {
            copy_tree(from_disk, &source, to_disk, &target)?;
        } else if entry.name != files::BALLAST {
            let bytes = files::read(from_disk, &source);
            to_disk.open(&target, Open::CreateNew)?.write_all_at(&[IoSlice::new(&bytes)], 0)?;
        }
    }
    Ok(())
}

fn draw_topic(story: &Story) -> String {
    pick(&story.entropy, &story.ledger.live_topics())
}

/// The directory of a replica, in the log directory that has it, or else in the first.
pub(super) fn directory_of(disk: &SimDisk, topic: &str) -> PathBuf {
    let [first, second] = LOG_DIRECTORIES.map(|it| Path::new(it).join(format!("{topic}-0")));
    if matches!(disk.entry(&second), Ok(Some(_))) { second } else { first }
}

/// The segments of a replica, oldest first.
fn segments(disk: &SimDisk, topic: &str) -> Vec<PathBuf> {
    files::below(disk, &directory_of(disk, topic)).into_iter().filter(|path| files::is_segment(path)).collect()
}
