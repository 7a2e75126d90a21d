//! Gathers what a log directory knows of a replica's log beyond the log's own files, to find those that are missing.

use ottla_base::{LeaderEpoch, Offset, TopicId, TopicPartition};
use ottla_storage::{Checkpoint, ClosedMarker, Log, LogHistory, OFFSETS_SKIPPED, Redundancy, read_topic_id};

use super::replica_store::Expected;
use crate::logs::{DirectoryLogs, NodeLogs};

/// Bounds the empty segments that fill a gap. Epochs jump ahead at a recovery.
const MISSED_EPOCHS_MAX: i64 = 1000;

/// The history of a log that is about to be claimed.
///
/// If the directory of a sole replica has vanished, this creates an empty one. Recovery then records the loss, whereas
/// a new log would begin by erasing its entries in the checkpoints, which are the only evidence.
pub(super) fn prepare_claim(
    logs: &DirectoryLogs,
    name: &TopicPartition,
    topic_id: TopicId,
    expected: Expected,
) -> ottla_storage::Result<LogHistory> {
    let (directory, checkpoints) = (logs.directory(), logs.checkpoints());
    let redundancy = match expected {
        Expected { is_replicated: true, .. } => Redundancy::Replicas,
        Expected { is_mirrored: true, .. } => Redundancy::MirrorSource,
        // A log that continued alone would be elected, and its new records would prevent an adoption.
        Expected { may_be_elsewhere: true, .. } if !logs.may_have_records(name) => Redundancy::Replicas,
        Expected { .. } => Redundancy::None,
    };
    let was_clean = directory.clean_shutdown().is_some();
    let unknown = LogHistory {
        log_start_offset: None,
        durable_offset: Offset::ZERO,
        high_watermark: Offset::ZERO,
        was_clean,
        has_lost_recovery_point: false,
        redundancy,
    };
    let entry = |checkpoint| checkpoints.entry(checkpoint, name);
    let log_start_offset = entry(Checkpoint::LogStartOffset);
    let high_watermark = entry(Checkpoint::HighWatermark);
    let known_end = entry(Checkpoint::RecoveryPoint).max(high_watermark).max(log_start_offset);
    if !expected.is_old || (known_end.is_none() && !checkpoints.were_lost()) {
        return Ok(unknown);
    }
    let is_end_exact = was_clean && entry(Checkpoint::RecoveryPoint).max(high_watermark).is_some();
    let known_end = known_end.unwrap_or_default();
    let high_watermark = high_watermark.unwrap_or_default();
    let durable_offset = if expected.has_durable_acks { high_watermark } else { Offset::ZERO };
    let has_lost_recovery_point = checkpoints.were_lost();
    let history = LogHistory { has_lost_recovery_point, log_start_offset, durable_offset, high_watermark, ..unknown };
    if logs.holds(name, topic_id) {
        return Ok(history);
    }

    logs.set_misplaced_log_aside(name, topic_id)?;
    let (disk, folder) = (&**directory.disk(), directory.partition_path(name));
    if disk.entry(&folder)?.is_some() {
        let is_of_other_topic = read_topic_id(disk, &folder)?.is_some_and(|found| found != topic_id);
        return Ok(if is_of_other_topic { unknown } else { history });
    }
    if !was_clean && !logs.has_held(name, topic_id) && has_deleted_namesake(logs, name, topic_id)? {
        return Ok(unknown);
    }
    if redundancy == Redundancy::None {
        disk.create_dir(&folder)?;
        checkpoints.set_unopened(name, true);
    }
    // After a crash, even a log that was empty at its last checkpoint may have had records. So may other replicas of an empty one, whose
    // offsets must not be issued again.
    let is_emptied =
        redundancy == Redundancy::Replicas && known_end > Offset::ZERO && log_start_offset == Some(known_end);
    Ok(LogHistory {
        durable_offset: known_end + i64::from(!is_end_exact || is_emptied),
        was_clean: is_end_exact,
        ..history
    })
}

/// The log start offset that is known to have been decided, for a log in `logs` that has lost its marker. `None` if only the
/// checkpoint knows the log, as after a run of an older version, which had no markers.
pub(super) fn decided_log_start(
    node_logs: &NodeLogs,
    logs: &DirectoryLogs,
    name: &TopicPartition,
    topic_id: TopicId,
) -> Option<Offset> {
    let checkpointed = logs.checkpoints().entry(Checkpoint::LogStartOffset, name);
    match node_logs.all().iter().filter_map(|it| it.deleted_end(name, topic_id)).max() {
        Some(deleted_end) => checkpointed.max(Some(deleted_end)),
        // No deletion is on record, so whatever is missing below the first segment is a loss.
        None => checkpointed.is_none().then_some(Offset::ZERO),
    }
}

/// Extends the `history` of a replica in an old copy of a log directory, unless there is a newer one. Its checkpoints are as old
/// as its records, so nothing tells how many offsets it has issued since.
pub(super) fn allow_for_old_copy(
    logs: &DirectoryLogs,
    log: &Log,
    expected: Expected,
    history: LogHistory,
) -> ottla_storage::Result<LogHistory> {
    let has_newer_copy = match history.redundancy {
        Redundancy::None => false,
        Redundancy::Replicas => !expected.may_all_be_old,
        Redundancy::MirrorSource => true,
    };
    if has_newer_copy || !logs.directory().is_old_copy()? {
        return Ok(history);
    }

    // Another copy of this directory may have skipped ahead already, and issued the offsets behind that.
    let earlier_skips = i64::from(logs.directory().old_copy_count()?.saturating_sub(1));
    let known_end = log.log_end_offset() + 1 + earlier_skips * OFFSETS_SKIPPED;
    Ok(LogHistory { durable_offset: history.durable_offset.max(known_end), was_clean: false, ..history })
}

/// Extends the `history` of a log that is in another log directory than the metadata says. It may be a backup, or be on a
/// disk that another one had replaced, as when a node has run on an empty mount point.
pub(super) fn allow_for_other_directory(
    node_logs: &NodeLogs,
    logs: &DirectoryLogs,
    name: &TopicPartition,
    log: &Log,
    expected: Expected,
    history: LogHistory,
) -> ottla_storage::Result<LogHistory> {
    let has_entry = |logs: &DirectoryLogs| logs.checkpoints().contains(Checkpoint::RecoveryPoint, name);
    let assigned = node_logs.all().iter().find(|it| it.directory().id() == expected.directory);
    // A relocation and an adoption write their entries before the log arrives.
    let is_manual_move = history.redundancy == Redundancy::None && !has_entry(logs);
    if assigned.is_some_and(|source| !is_manual_move || !has_entry(source)) {
        return Ok(history);
    }

    if is_manual_move && let Some(end) = end_before_move(assigned.map(|it| &**it), name, log, expected)? {
        return Ok(LogHistory { durable_offset: history.durable_offset.max(end), ..history });
    }
    if log.is_placeholder() || !expected.was_in_sync || expected.may_be_elsewhere {
        return Ok(history);
    }
    Ok(with_unknown_end(log, expected, history))
}

/// The offset at which a sole replica ended when it last led, if its `source` directory or its own files prove that.
fn end_before_move(
    source: Option<&DirectoryLogs>,
    name: &TopicPartition,
    log: &Log,
    expected: Expected,
) -> ottla_storage::Result<Option<Offset>> {
    if let Some(source) = source.filter(|it| it.directory().clean_shutdown().is_some()) {
        return Ok(Some(source.checkpoints().get(Checkpoint::RecoveryPoint, name)));
    }

    // The loss of its leader has taken the partition one more epoch.
    let is_current = |closed: &ClosedMarker| closed.leader_epoch.0.saturating_add(1) >= expected.leader_epoch.0;
    Ok(log.last_closed()?.filter(is_current).map(|closed| closed.end_offset))
}

/// Extends the `history` of a log that may lack any number of records at its end. The gap grows with the leader epochs that
/// the log has missed, or the second restore of one backup would skip to the same offsets as the first.
pub(super) fn with_unknown_end(log: &Log, expected: Expected, history: LogHistory) -> LogHistory {
    let own_epoch = log.latest_epoch().unwrap_or(LeaderEpoch(0));
    let missed_epochs = (i64::from(expected.leader_epoch.0) - i64::from(own_epoch.0) - 1).clamp(0, MISSED_EPOCHS_MAX);
    let missing = match history.redundancy {
        // It skips ahead once more by itself.
        Redundancy::None => missed_epochs * OFFSETS_SKIPPED + 1,
        // The loss must outlast the election of a replica that has only some of the records.
        Redundancy::Replicas => (missed_epochs + 1) * OFFSETS_SKIPPED,
        Redundancy::MirrorSource => return history,
    };

    let durable_offset = history.durable_offset.max(log.log_end_offset() + missing);
    LogHistory { durable_offset, was_clean: false, ..history }
}

/// True if the checkpoints may still have the entries of a deleted topic of the same name.
fn has_deleted_namesake(logs: &DirectoryLogs, name: &TopicPartition, topic_id: TopicId) -> ottla_storage::Result<bool> {
    let name = name.to_string();
    for folder in logs.directory().folders()?.to_delete {
        if folder.file_stem().is_some_and(|stem| *stem == *name)
            && read_topic_id(&**logs.directory().disk(), &folder)? != Some(topic_id)
        {
            return Ok(true);
        }
    }
    Ok(false)
}
