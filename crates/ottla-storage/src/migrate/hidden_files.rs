//! [`HiddenFiles`]: the files that releases before 0.6 have in place of a manifest.
//!
//! Most have the format of Kafka's checkpoints, with an id in place of the topic. The others have a line of fields for each entry.

use std::collections::BTreeMap;
use std::path::Path;
use std::str::FromStr;

use ottla_base::{
    CollectMap as _, DirectoryId, Incarnation, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName, TopicPartition,
    Uuid,
};

use crate::disk::{self, Disk, TEMPORARY_SUFFIX, atomic_write_all, read_file, remove_if_there};
use crate::formats::checkpoint_file::CHECKPOINT_LEN_MAX;
use crate::formats::own_files::{SMALL_FILES, SPARE_POSITION, is_small_file};
use crate::formats::partition_folder::PartitionFolder;
use crate::formats::partition_metadata::read_topic_id;
use crate::manifest::checkpoints::{CheckpointFiles, Offsets};
use crate::manifest::{Departure, EpochJump, Header, Manifest, Revision, Row, Runs};

/// The log start offsets above zero.
const LOG_STARTS: &str = ".log_start_limits";
const RECOVERY_POINTS: &str = ".recovery_points";
/// The two files above, as 0.6 has exported them. Releases before 0.5 remove these names, as they would not keep them current.
const LOG_STARTS_TMP: &str = ".log_start_limits.tmp";
const RECOVERY_POINTS_TMP: &str = ".recovery_points.tmp";
const DELETED_ENDS: &str = ".held_partitions";
/// Topic id, partition, first and end offset. Both are zero for a placeholder.
const LOSSES: &str = ".losses";
/// Topic id, partition, offset, leader epoch.
const EPOCH_JUMPS: &str = ".epoch_jumps";
/// Topic id, partition, directory id.
const DEPARTURES: &str = ".departures";
const RUNS: &str = ".runs";
const SIBLINGS: &str = ".directory_counters";
/// For each directory, partition 0 has the run, 1 the count, and 2 the time.
const REVISIONS: &str = ".directory_revisions";
const OLD_COPY: &str = ".old_copy";
const OLD_COPY_COUNT: &str = ".old_copy_count";
const HAS_HAD_LOGS: &str = ".has_had_logs";

const MERGED: [&str; 14] = [
    LOG_STARTS,
    LOG_STARTS_TMP,
    RECOVERY_POINTS,
    RECOVERY_POINTS_TMP,
    DELETED_ENDS,
    LOSSES,
    EPOCH_JUMPS,
    DEPARTURES,
    RUNS,
    SIBLINGS,
    REVISIONS,
    OLD_COPY,
    OLD_COPY_COUNT,
    HAS_HAD_LOGS,
];

/// The beginning of the name of the position's spare.
const HIDDEN_SPARE_POSITION: &str = ".cluster_position-";

/// The check for hard links comes before the migration.
pub(crate) const HIDDEN_INODE_FILE: &str = ".directory_inode";

/// Hidden in 0.5, and visible in 0.6. The metadata has its content, or has paused deletion.
const RETENTION_DEFAULTS: &str = "retention_defaults";

/// Offsets by the id of a topic, a run or a directory, and a number.
type ById = BTreeMap<(Uuid, PartitionIndex), Offset>;

/// The old files in one log directory. A failed read is an error, and a corrupt file counts as missing.
#[derive(Clone, Copy)]
pub(super) struct HiddenFiles<'a> {
    pub(super) disk: &'a dyn Disk,
    pub(super) directory: &'a Path,
}

/// True if the file `name` of a log directory means nothing behind the closed fence.
pub(crate) fn is_obsolete(name: &str) -> bool {
    MERGED.contains(&name)
        || visible_name(name).is_some()
        || name.trim_start_matches('.').trim_end_matches(TEMPORARY_SUFFIX) == RETENTION_DEFAULTS
}

impl HiddenFiles<'_> {
    /// Adds the hidden files to a `manifest` that has the content of Kafka's checkpoints.
    pub(super) fn import(self, manifest: &mut Manifest) -> disk::Result<()> {
        for (name, spare) in self.read_either(RECOVERY_POINTS, RECOVERY_POINTS_TMP)?.unwrap_or_default() {
            let point = &mut manifest.rows.entry(name).or_default().recovery_point;
            manifest.header.has_lost_recovery_points |= *point < Some(spare);
            *point = Some(spare).max(*point);
        }
        manifest.header.has_lost_recovery_points &= self.has_had_logs()?;

        self.import_rows(manifest)?;
        self.import_header(&mut manifest.header)
    }

    fn has_had_logs(self) -> disk::Result<bool> {
        let is_partition = |name| matches!(PartitionFolder::parse(name), Some(PartitionFolder::Live(_)));
        let entries = self.disk.list(self.directory)?;
        Ok(entries.iter().any(|entry| entry.name == HAS_HAD_LOGS || (entry.is_dir && is_partition(&entry.name))))
    }

    fn import_rows(self, manifest: &mut Manifest) -> disk::Result<()> {
        let log_starts = self.read_either(LOG_STARTS, LOG_STARTS_TMP)?;
        let mut deleted_ends = self.read_by_id(DELETED_ENDS)?;
        for (name, row) in &mut manifest.rows {
            // A directory that cannot be read stays closed, and its row as it is.
            row.topic_id = read_topic_id(self.disk, &self.directory.join(name.to_string())).ok().flatten();
            row.deleted_end = row.topic_id.and_then(|id| deleted_ends.remove(&(id.0, name.partition)));
        }

        let losses = self.read_lines(LOSSES)?;
        let jumps = self.read_lines(EPOCH_JUMPS)?;
        for (name, row) in &mut manifest.rows {
            // Only with this file are the others known to be from the last run.
            if let Some(log_starts) = &log_starts {
                adopt_leftover(row, name.partition, &deleted_ends);
                confirm_log_start(row, name, log_starts);
            }

            let Some(topic_id) = row.topic_id else { continue };
            for fields in losses.get(&(topic_id, name.partition)).into_iter().flatten() {
                match parse_pair(fields) {
                    Some((0, 0)) => row.notes.is_placeholder = true,
                    loss => row.notes.losses.extend(loss.map(|(start, end)| Offset(start)..Offset(end))),
                }
            }
            let jump = jumps.get(&(topic_id, name.partition)).and_then(|lines| parse_pair(&lines[0]));
            row.notes.epoch_jump =
                jump.map(|(offset, epoch)| EpochJump { offset: Offset(offset), leader_epoch: LeaderEpoch(epoch) });
        }
        Ok(())
    }

    pub(super) fn import_header(self, header: &mut Header) -> disk::Result<()> {
        let runs = self.read_by_id(RUNS)?.into_iter();
        header.runs = Runs::from_iter(runs.map(|((id, _), counter)| (counter.0.cast_unsigned(), Incarnation(id))));

        for ((id, _), counter) in self.read_by_id(SIBLINGS)? {
            header.siblings.entry(DirectoryId(id)).or_default().start_counter = counter.0.cast_unsigned();
        }

        let revisions = self.read_by_id(REVISIONS)?;
        let revision_of = |id: DirectoryId| {
            let [run, count, time] = [0, 1, 2].map(|at| revisions.get(&(id.0, PartitionIndex(at))).map(|it| it.0));
            Some(Revision { run: run?.cast_unsigned(), started_at: time.unwrap_or(0), count: count?.cast_unsigned() })
        };
        header.revision = revision_of(header.directory_id);
        header.siblings.iter_mut().for_each(|(id, sibling)| sibling.revision = revision_of(*id));

        for ((topic_id, partition), lines) in self.read_lines(DEPARTURES)? {
            let to = lines[0].parse().ok().map(DirectoryId);
            header.departures.extend(to.map(|to| Departure { topic_id, partition, to }));
        }

        header.is_old_copy = self.read(OLD_COPY)?.is_some();
        header.old_copy_count = self.read_text(OLD_COPY_COUNT)?.trim().parse().unwrap_or(0);
        Ok(())
    }

    /// Replaces the small files beside the manifest by copies of their hidden namesakes, durably.
    pub(super) fn unhide(self) -> disk::Result<()> {
        let mut files = Vec::new();
        for entry in self.disk.list(self.directory)?.iter().filter(|entry| !entry.is_dir) {
            if let Some(visible) = visible_name(&entry.name) {
                files.extend(self.read(&entry.name)?.map(|bytes| (visible, bytes)));
            } else if is_small_file(&entry.name) {
                remove_if_there(self.disk, &self.directory.join(&entry.name))?;
            }
        }
        atomic_write_all(self.disk, self.directory, &files)
    }

    fn read(self, name: &str) -> disk::Result<Option<Vec<u8>>> {
        read_file(self.disk, &self.directory.join(name), CHECKPOINT_LEN_MAX)
    }

    fn read_text(self, name: &str) -> disk::Result<String> {
        Ok(String::from_utf8_lossy(&self.read(name)?.unwrap_or_default()).into_owned())
    }

    fn read_offsets(self, name: &str) -> disk::Result<Option<Offsets>> {
        CheckpointFiles { disk: self.disk, directory: self.directory }.read(name)
    }

    /// Beside the file `name`, the `temporary` one is from an interrupted write.
    fn read_either(self, name: &str, temporary: &str) -> disk::Result<Option<Offsets>> {
        let is_there = self.disk.entry(&self.directory.join(name))?.is_some();
        self.read_offsets(if is_there { name } else { temporary })
    }

    fn read_by_id(self, name: &str) -> disk::Result<ById> {
        let entries = self.read_offsets(name)?.unwrap_or_default().into_iter();
        Ok(entries.filter_map(|(key, it)| Some(((key.topic.as_str().parse().ok()?, key.partition), it))).collect_map())
    }

    /// The rest of each line, by the topic id and the partition with which it begins.
    fn read_lines(self, name: &str) -> disk::Result<BTreeMap<(TopicId, PartitionIndex), Vec<String>>> {
        let parse = |line: &str| {
            let [topic_id, partition, rest] = Vec::from_iter(line.splitn(3, ' '))[..] else { return None };
            Some(((TopicId(topic_id.parse().ok()?), PartitionIndex(partition.parse().ok()?)), rest.to_owned()))
        };

        let mut lines = BTreeMap::<_, Vec<_>>::new();
        for (key, rest) in self.read_text(name)?.lines().filter_map(parse) {
            lines.entry(key).or_default().push(rest);
        }
        Ok(lines)
    }
}

/// Finds the topic of a `row` whose directory is gone: the only one that is `left` over with that `partition`.
fn adopt_leftover(row: &mut Row, partition: PartitionIndex, left: &ById) {
    let candidates = left.iter().filter(|((_, number), _)| *number == partition);
    if row.topic_id.is_none()
        && let [((id, _), deleted_end)] = Vec::from_iter(candidates.take(2))[..]
    {
        row.topic_id = Some(TopicId(*id));
        row.deleted_end = Some(*deleted_end);
    }
}

/// Lowers the log start of `row` to the one that its topic was given. A log that had yet to arrive is listed by its `name`.
fn confirm_log_start(row: &mut Row, name: &TopicPartition, given: &Offsets) {
    let Some(key) = row.topic_id.and_then(|id| key_of(id.0, name.partition)) else { return };
    let limit = given.get(&key).or(given.get(name)).copied().unwrap_or_default();
    row.log_start = row.log_start.map(|start| start.min(limit));
    row.notes.is_start_unconfirmed = false;
}

fn key_of(id: Uuid, number: PartitionIndex) -> Option<TopicPartition> {
    Some(TopicPartition::new(TopicName::new(id.to_string().as_str()).ok()?, number))
}

fn parse_pair<Second: FromStr>(fields: &str) -> Option<(i64, Second)> {
    let (first, second) = fields.split_once(' ')?;
    Some((first.parse().ok()?, second.parse().ok()?))
}

/// The name that the file `hidden` has now.
fn visible_name(hidden: &str) -> Option<String> {
    match hidden.strip_prefix(HIDDEN_SPARE_POSITION) {
        Some(offset) => Some(format!("{SPARE_POSITION}{offset}")),
        None => hidden.strip_prefix('.').filter(|name| SMALL_FILES.contains(name)).map(str::to_owned),
    }
}
