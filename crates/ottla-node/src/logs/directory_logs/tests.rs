//! Tests of a directory's logs on a simulated disk, and of partition names that are used twice.

use std::path::PathBuf;

use ottla_base::{BrokerId, LeaderEpoch, PartitionIndex, Timestamp, TopicName, Uuid};
use ottla_metadata::{Image, Record, RemoveTopicRecord, TopicRecord};
use ottla_records::{BatchBuilder, Compression, Rules, validate};
use ottla_replica::PartitionConfig;
use ottla_storage::directory::stray_listing;
use ottla_storage::disk::sim::{SimDisk, SimOptions, SyncFault};
use ottla_storage::disk::{Disk, Open};
use ottla_storage::manifest::{MANIFEST_FILES, Row};
use ottla_storage::{LogDirectoryOptions, LogStartReason, Staging, StrayReason, StraySource, Verification};

use super::*;

const OLD: TopicId = TopicId(Uuid([1; 16]));
const NEW: TopicId = TopicId(Uuid([2; 16]));
const NOW: Timestamp = Timestamp(1_720_000_000_000);

fn partition() -> TopicPartition {
    TopicPartition::new(TopicName::new("t").unwrap(), PartitionIndex(0))
}

fn logs(disk: &Arc<SimDisk>) -> DirectoryLogs {
    logs_with_ballast(disk, 0)
}

fn logs_with_ballast(disk: &Arc<SimDisk>, ballast_bytes: u64) -> DirectoryLogs {
    let environment = crate::testing::environment(disk);
    let options = LogDirectoryOptions { path: PathBuf::from("/data"), node_id: BrokerId(1), ballast_bytes };
    let directory = LogDirectory::open(disk.clone(), options, Some("cluster"), &*environment.entropy).unwrap();
    let settings = ottla_settings::load(None, &[]).unwrap().broker;
    let logs = LogEnvironment::new(disk.clone(), environment.entropy.clone(), 50);
    DirectoryLogs::new(Arc::new(directory), logs, &environment, &settings)
}

fn append(log: &mut Log, count: usize) {
    append_only(log, count);
    log.close().unwrap();
}

fn append_only(log: &mut Log, count: usize) {
    for _ in 0..count {
        let mut builder = BatchBuilder::new(Compression::None);
        builder.append(NOW, None, Some(b"value"));
        let validated = validate(builder.build().bytes(), &Rules::default(), NOW).unwrap();
        log.append(&validated, LeaderEpoch(0), NOW).unwrap();
    }
}

fn claim(logs: &DirectoryLogs, topic_id: TopicId) -> RecoveredLog {
    logs.claim(&partition(), topic_id, &LogConfig::default()).unwrap()
}

/// An open partition of `logs`.
fn replica(logs: &DirectoryLogs, name: TopicPartition, log: Log) -> Arc<Partition> {
    let config = PartitionConfig {
        rules: Rules::default(),
        log: LogConfig::default(),
        write_caching: false,
        throttled: Default::default(),
        queue: Default::default(),
        is_stream: false,
        schema_validation: Default::default(),
        tiering: Default::default(),
    };
    Partition::new(name.clone(), NEW, log, config, Offset(0), logs.durability(&name))
}

fn change_row(logs: &DirectoryLogs, change: impl FnOnce(&mut Row)) {
    logs.directory().update_manifest(|manifest| change(manifest.rows.entry(partition()).or_default())).unwrap();
}

/// The logs of a topic with 100 records, the first 80 of them deleted, with checkpoints that say so.
fn old_topic(disk: &Arc<SimDisk>) -> DirectoryLogs {
    let logs = logs(disk);
    append(&mut claim(&logs, OLD).log, 100);
    let [recovery_point, log_start, high_watermark, deleted_end] = [100, 80, 100, 0].map(|it| Some(Offset(it)));
    let row = Row { topic_id: Some(OLD), recovery_point, log_start, high_watermark, deleted_end, ..Row::default() };
    change_row(&logs, |it| *it = row);
    logs
}

#[test]
fn a_recreated_topic_is_not_affected_by_the_old_ones_checkpoints() {
    let disk = SimDisk::new(SimOptions::default());
    let before = old_topic(&disk);
    before.move_to_delete(&partition(), OLD, DeletionReason::Moved).unwrap().expect("there is a folder");
    append(&mut claim(&before, NEW).log, 60);

    let disk = disk.crash(1);
    let after = logs(&disk);
    after.recover(&partition()).unwrap();
    let RecoveredLog { log, recovered, .. } = claim(&after, NEW);
    assert_eq!((recovered.corrupt_at, recovered.cut), (None, None));
    assert_eq!((log.local_start().offset(), log.log_end_offset()), (Offset(0), Offset(60)));
    assert_eq!(after.checkpoints().get(Checkpoint::HighWatermark, &partition()), Offset(0));
}

#[test]
fn an_older_checkpoint_or_manifest_does_not_move_the_log_start_of_a_recreated_topic() {
    let names =
        ["log-start-offset-checkpoint", MANIFEST_FILES[0], MANIFEST_FILES[1]].map(|it| Path::new("/data").join(it));
    for (restored, log_start) in [(1, 10), (2, 10), (3, 0)] {
        let disk = SimDisk::new(SimOptions::default());
        let before = old_topic(&disk);
        let copies = names.each_ref().map(|path| (path, disk::read_file(&*disk, path, 4096).unwrap().unwrap()));
        before.move_to_delete(&partition(), OLD, DeletionReason::Moved).unwrap();
        append(&mut claim(&before, NEW).log, 160);
        change_row(&before, |row| row.log_start = Some(Offset(10)));
        copies[..restored].iter().for_each(|(path, bytes)| disk::atomic_write(&*disk, path, bytes).unwrap());

        let after = logs(&disk.crash(1));
        after.recover(&partition()).unwrap();
        assert_eq!(claim(&after, NEW).log.local_start().offset(), Offset(log_start));
    }
}

#[test]
fn an_unconfirmed_log_start_deletes_no_segment_until_a_decision_passes_it() {
    let mut disk = SimDisk::new(SimOptions::default());
    let before = logs(&disk);
    let mut log = claim(&before, OLD).log;
    for _ in 0..3 {
        log.roll(NOW).unwrap();
        append(&mut log, 10);
    }
    let checkpoint = Path::new("/data/log-start-offset-checkpoint");
    disk::atomic_write(&*disk, checkpoint, b"0\n1\nt 0 25\n").unwrap();

    // From the second start on, only the log's own marker says that the offset is unconfirmed.
    for (decided, segments) in [(0, 3), (0, 3), (15, 2), (25, 1)] {
        disk = disk.crash(1);
        let logs = logs(&disk);
        logs.recover(&partition()).unwrap();
        let mut log = claim(&logs, OLD).log;
        change_row(&logs, |row| row.notes.is_start_unconfirmed = false);
        log.advance_log_start_offset(Offset(decided), Offset(30), LogStartReason::DeleteRecords).unwrap();
        log.delete(log.expired_below_log_start(Offset(30))).unwrap().rename().unwrap();
        assert_eq!((log.local_start().offset(), log.reader().confirmed_log_start()), (Offset(25), Offset(decided)));
        assert_eq!(log.segment_count(), segments);
    }
}

#[test]
fn a_misnamed_directory_is_neither_opened_nor_deleted() {
    let disk = SimDisk::new(SimOptions::default());
    drop(old_topic(&disk));
    let disk = disk.kill();
    disk.rename(Path::new("/data/t-0"), Path::new("/data/t-1")).unwrap();
    let (logs, name) = (logs(&disk), TopicPartition::new(partition().topic, PartitionIndex(1)));
    assert!(logs.recover(&name).unwrap_err().to_string().contains("the files of partition 0"));
    assert_eq!(logs.move_to_delete(&name, OLD, DeletionReason::Moved).unwrap(), None);
    assert_eq!(logs.directory().folders().unwrap().stray.len(), 1);
}

#[test]
fn recovery_points_that_vanish_with_the_only_partition_count_as_lost() {
    let disk = SimDisk::new(SimOptions::default());
    drop(old_topic(&disk));
    let disk = disk.crash(1);
    disk::remove_tree(&*disk, Path::new("/data/t-0")).unwrap();
    MANIFEST_FILES.iter().for_each(|name| disk.remove_file(&Path::new("/data").join(name)).unwrap());
    assert!(logs(&disk).checkpoints().were_lost());
}

#[test]
fn a_partition_that_both_the_disk_and_the_metadata_have_lost_is_reported() {
    for (was_deleted, has_gone_back, reports) in [(false, true, 1), (false, false, 0), (true, true, 0)] {
        let disk = SimDisk::new(SimOptions::default());
        let before = old_topic(&disk);
        if was_deleted {
            before.move_to_delete(&partition(), OLD, DeletionReason::Moved).unwrap();
        } else {
            disk::remove_tree(&*disk, Path::new("/data/t-0")).unwrap();
        }

        let after = logs(&disk.kill());
        if has_gone_back {
            after.distrust_metadata();
        }
        after.report_forgotten_losses(|name| after.has_log(name));

        assert_eq!(after.directory().folders().unwrap().stray.len(), reports);
    }
}

#[test]
fn a_topic_recreated_after_a_restart_begins_at_zero() {
    let disk = SimDisk::new(SimOptions::default());
    drop(old_topic(&disk));
    let logs = logs(&disk.kill());
    logs.recover(&partition()).unwrap();
    let moved_aside = claim(&logs, NEW).log;
    assert_eq!(moved_aside.local_start().offset(), Offset(0));
    assert_eq!(moved_aside.log_end_offset(), Offset(0));
}

#[test]
fn a_log_that_cannot_be_opened_keeps_its_checkpoints_and_makes_the_stop_unclean() {
    let disk = SimDisk::new(SimOptions::default());
    drop(old_topic(&disk));
    let disk = disk.kill();
    disk.fail_reads(&PathBuf::from("/data/t-0/partition.metadata"), 0..1).unwrap();

    let logs = logs(&disk);
    assert!(logs.recover(&partition()).is_err());
    assert!(logs.claim(&partition(), OLD, &LogConfig::default()).is_err(), "nothing is put in its place");
    logs.checkpoint(&Replicas::new(), HighWatermarks::Current).unwrap();
    assert_eq!(logs.checkpoints().get(Checkpoint::LogStartOffset, &partition()), Offset(80));
    assert!(logs.check_all_are_whole(&Replicas::new()).is_err());
}

#[test]
fn a_log_without_its_metadata_file_does_not_pass_for_that_of_a_namesake() {
    let disk = SimDisk::new(SimOptions::default());
    drop(old_topic(&disk));
    let disk = disk.kill();
    disk.remove_file(&PathBuf::from("/data/t-0/partition.metadata")).unwrap();

    let logs = logs(&disk);
    logs.recover(&partition()).unwrap();

    assert_eq!(claim(&logs, NEW).log.log_end_offset(), Offset(0));
    assert_eq!(logs.directory.folders().unwrap().stray.len(), 1);
}

#[test]
fn a_log_without_a_topic_id_is_claimed_by_the_topic_of_its_name() {
    let disk = SimDisk::new(SimOptions::default());
    drop(old_topic(&disk));
    let disk = disk.kill();
    for name in ["partition.metadata".to_owned(), format!("topic-{}", OLD.0)] {
        disk.remove_file(&Path::new("/data/t-0").join(name)).unwrap();
    }
    for _ in 0..2 {
        let logs = logs(&disk);
        logs.recover(&partition()).unwrap();
        let log = claim(&logs, OLD).log;
        assert_eq!((log.local_start().offset(), log.log_end_offset()), (Offset(80), Offset(100)));
    }
}

#[test]
fn a_log_with_a_corrupt_topic_id_is_claimed_as_lacking() {
    let disk = SimDisk::new(SimOptions::default());
    drop(old_topic(&disk));
    let disk = disk.kill();
    let metadata = disk.open(&PathBuf::from("/data/t-0/partition.metadata"), Open::Write).unwrap();
    metadata.write_all_at(&[std::io::IoSlice::new(b"?")], 0).unwrap();

    let logs = logs(&disk);
    logs.recover(&partition()).unwrap();
    let log = claim(&logs, OLD).log;
    assert_eq!((log.log_end_offset(), log.condition()), (Offset(100), ottla_storage::Condition::Lacking));
}

#[test]
fn a_log_that_could_not_be_opened_at_the_start_is_opened_when_it_is_claimed() {
    let disk = SimDisk::new(SimOptions::default());
    drop(old_topic(&disk));
    let disk = disk.kill();
    let logs = logs(&disk);
    // The check of a fingerprint would take the fault, and leaves errors to recovery.
    let (files, folder) = (logs.directory().disk(), logs.directory().partition_path(&partition()));
    for entry in files.list(&folder).unwrap().iter().filter(|entry| entry.name.starts_with("fingerprint-")) {
        files.remove_file(&folder.join(&entry.name)).unwrap();
    }
    disk.fail_next_open();
    assert!(logs.recover(&partition()).is_err());
    let log = claim(&logs, OLD).log;
    assert_eq!((log.local_start().offset(), log.log_end_offset()), (Offset(80), Offset(100)));
    assert!(logs.check_all_are_whole(&Replicas::new()).is_ok());
}

#[test]
fn a_partition_that_could_not_be_created_can_be_created_later() {
    let disk = SimDisk::new(SimOptions::default());
    let logs = logs(&disk);
    disk.set_capacity(Some(0));
    assert!(logs.claim(&partition(), NEW, &LogConfig::default()).is_err());
    disk.set_capacity(None);
    append(&mut claim(&logs, NEW).log, 1);
}

#[test]
fn only_the_folder_of_the_deleted_topic_is_moved() {
    let disk = SimDisk::new(SimOptions::default());
    let logs = old_topic(&disk);
    assert_eq!(logs.move_to_delete(&partition(), NEW, DeletionReason::Moved).unwrap(), None);
    assert!(logs.move_to_delete(&partition(), OLD, DeletionReason::Moved).unwrap().is_some());
    assert_eq!(logs.move_to_delete(&partition(), OLD, DeletionReason::Moved).unwrap(), None);
}

#[test]
fn a_killed_node_recovers_its_logs_on_a_full_disk() {
    const BALLAST: u64 = 64 << 10;
    for pages_left in 0..6 {
        let disk = SimDisk::new(SimOptions { capacity: Some(4 << 20), ..SimOptions::default() });
        let before = logs_with_ballast(&disk, BALLAST);
        let config = LogConfig { segment_bytes: 20_000, index_interval_bytes: 100, ..LogConfig::default() };
        append_only(&mut before.claim(&partition(), NEW, &config).unwrap().log, 1_500);
        let space = before.directory().file_system().space().unwrap();
        drop(before);

        let disk = disk.kill();
        disk.set_capacity(Some(space.total - space.free + (pages_left << 12)));
        let after = logs_with_ballast(&disk, BALLAST);
        after.recover(&partition()).unwrap();
        assert_eq!(claim(&after, NEW).log.log_end_offset(), Offset(1_500), "{pages_left} pages were left");
    }
}

#[test]
fn a_stop_on_a_full_disk_leaves_nothing_to_recover() {
    let disk = SimDisk::new(SimOptions { capacity: Some(4 << 20), ..SimOptions::default() });
    let logs = logs_with_ballast(&disk, 256 << 10);
    let config = LogConfig { index_interval_bytes: 100, ..LogConfig::default() };
    let RecoveredLog { mut log, .. } = logs.claim(&partition(), NEW, &config).unwrap();
    append_only(&mut log, 3_000);
    let replicas = Replicas::new();
    replicas.insert(replica(&logs, partition(), log));
    let space = logs.directory().file_system().space().unwrap();
    disk.set_capacity(Some(space.total - space.free));
    logs.close(&replicas).unwrap();
    assert!(logs.release_ballast(), "what was left over is kept for the next start");
}

#[test]
fn a_failed_sync_at_a_stop_is_returned() {
    let disk = SimDisk::new(SimOptions::default());
    let logs = logs(&disk);
    let mut log = claim(&logs, NEW).log;
    append_only(&mut log, 1);
    let replicas = Replicas::new();
    replicas.insert(replica(&logs, partition(), log));
    disk.fail_next_sync(SyncFault::DropsPages);
    assert!(logs.close(&replicas).is_err());
}

#[test]
fn a_sync_from_before_a_replica_was_set_aside_does_not_miss_its_files() {
    let disk = SimDisk::new(SimOptions::default());
    let logs = logs(&disk);
    let mut log = claim(&logs, NEW).log;
    append_only(&mut log, 1);
    let pending = log.begin_flush().unwrap();
    let replica = replica(&logs, partition(), log);

    replica.delete();
    logs.sync_stopped(&replica);
    logs.set_aside(&partition(), NEW, StrayReason::Reassigned).unwrap();

    pending.files[0].sync_data().unwrap();
}

/// Metadata in which `t` was created with each of `created`, and then deleted unless that is `current`.
fn image_with(created: &[TopicId], current: Option<TopicId>) -> Image {
    let mut records = Vec::new();
    for &topic_id in created {
        records.push(Record::Topic(TopicRecord { name: partition().topic, topic_id }));
        if current != Some(topic_id) {
            records.push(Record::RemoveTopic(RemoveTopicRecord { topic_id }));
        }
    }
    Image::empty().apply(&records, Offset(1))
}

#[test]
fn only_a_recorded_deletion_deletes_a_log_of_the_previous_run() {
    let deleted = image_with(&[OLD], None);
    let recreated = image_with(&[OLD, NEW], Some(NEW));
    let nothing: fn(&DirectoryLogs) = |_| ();
    let bring_in: fn(&DirectoryLogs) = |logs| logs.checkpoints().make_way(&partition(), NEW).unwrap();
    let recover_quorum: fn(&DirectoryLogs) = DirectoryLogs::distrust_metadata;

    for (case, image, accident, is_deleted) in [
        ("deleted", &deleted, nothing, true),
        ("created again", &recreated, nothing, true),
        ("only absent", &image_with(&[], None), nothing, false),
        ("put here by hand", &deleted, bring_in, false),
        ("recovered metadata", &deleted, recover_quorum, false),
    ] {
        let disk = SimDisk::new(SimOptions::default());
        drop(old_topic(&disk));
        let after = logs(&disk.crash(1));
        after.recover(&partition()).unwrap();
        accident(&after);

        after.remove_leftovers(image).unwrap();
        after.set_strays_aside();

        let folders = after.directory().folders().unwrap();
        assert!(folders.live.is_empty(), "{case}");
        assert_eq!(folders.stray.is_empty(), is_deleted, "{case}");
    }
}

#[test]
fn the_namesake_of_a_topic_that_was_deleted_meanwhile_inherits_no_checkpoint() {
    let disk = SimDisk::new(SimOptions::default());
    drop(old_topic(&disk));
    let after = logs(&disk.kill());
    after.recover(&partition()).unwrap();

    after.remove_leftovers(&image_with(&[OLD, NEW], Some(NEW))).unwrap();

    assert!(!after.checkpoints().contains(Checkpoint::RecoveryPoint, &partition()));
    assert!(claim(&after, NEW).recovered.created);
}

#[test]
fn a_folder_without_a_log_is_no_partition_until_one_of_its_name_is_assigned() {
    let disk = SimDisk::new(SimOptions::default());
    let logs = logs(&disk);
    disk.create_dir(Path::new("/data/t-0")).unwrap();
    disk::atomic_write(&*disk, Path::new("/data/t-0/notes.txt"), b"mine").unwrap();
    assert!(logs.directory().folders().unwrap().live.is_empty());

    append(&mut claim(&logs, NEW).log, 1);

    assert_eq!(logs.directory().folders().unwrap().live, [partition()]);
    assert!(disk.entry(Path::new("/data/t-0/notes.txt")).unwrap().is_some());
}

#[test]
fn only_an_unknown_log_that_no_checkpoint_names_counts_as_forgotten() {
    for (was_brought_in, reason) in [(false, None), (true, Some(StrayReason::BroughtIn.text()))] {
        let disk = SimDisk::new(SimOptions::default());
        let before = old_topic(&disk);
        if was_brought_in {
            before.checkpoint(&Replicas::new(), HighWatermarks::Current).unwrap();
        }

        let disk = disk.kill();
        let after = logs(&disk);
        after.recover(&partition()).unwrap();
        after.set_strays_aside();

        let strays = stray_listing::directories(&*disk, after.directory.path()).unwrap();
        assert_eq!(strays[0].reason.as_deref(), reason);
    }
}

#[test]
fn creation_continues_in_the_same_folder_after_a_crash() {
    for seed in 0..100 {
        let disk = SimDisk::new(SimOptions::default());
        drop(claim(&logs(&disk), NEW));

        let disk = disk.crash(seed);
        let logs = logs(&disk);
        if disk.entry(&PathBuf::from("/data/t-0")).unwrap().is_some() {
            logs.recover(&partition()).unwrap();
        }
        let log = claim(&logs, NEW).log;
        assert_eq!((log.topic_id(), log.log_end_offset()), (Some(NEW), Offset(0)), "seed {seed}");
        let aside =
            disk.list(&PathBuf::from("/data")).unwrap().into_iter().find(|entry| entry.name.ends_with("-stray"));
        assert_eq!(aside, None, "seed {seed}");
    }
}

fn create(logs: &DirectoryLogs, index: i32) -> Arc<Partition> {
    let partition = TopicPartition::new(TopicName::new("t").unwrap(), PartitionIndex(index));
    let log = logs.claim(&partition, NEW, &LogConfig::default()).unwrap().log;
    replica(logs, partition, log)
}

/// The sync of the whole file system then succeeds without writing anything.
#[test]
fn new_partitions_and_a_stop_notice_that_the_disk_has_turned_read_only() {
    let disk = SimDisk::new(SimOptions::default());
    let logs = logs(&disk);
    let partitions: Vec<_> = (0..100).map(|index| create(&logs, index)).collect();
    let replicas = Replicas::new();
    partitions.iter().cloned().for_each(|partition| replicas.insert(partition));
    disk.turn_read_only();
    logs.flush_new(partitions.into_iter());
    assert!(logs.directory().health().failure().is_some());
    assert!(logs.close(&replicas).is_err());
}

#[test]
fn many_new_partitions_are_made_durable_together() {
    let disk = SimDisk::new(SimOptions::default());
    let logs = logs(&disk);
    let create = |index| create(&logs, index);
    let partitions: Vec<_> = (0..100).map(create).collect();
    let io_count = disk.io_count();
    logs.flush_new(partitions.iter().cloned());
    assert_eq!(
        disk.io_count(),
        io_count + 2,
        "the file system is synced, and one file that tells whether that has worked"
    );

    // Every later sync reports the pages that a sync has dropped: above all the flusher's, which has acknowledgements waiting for it.
    let later: Vec<_> = (100..200).map(create).collect();
    disk.fail_next_sync(SyncFault::DropsPages);
    logs.flush_new(later.into_iter());
    assert!(logs.directory().health().failure().is_some());
    assert!(logs.directory().flusher_file_system().sync().is_err());

    let disk = disk.crash(1);
    for partition in partitions {
        let folder = PathBuf::from("/data").join(partition.topic_partition().to_string());
        assert_eq!(read_topic_id(&*disk, &folder).unwrap(), Some(NEW));
    }
}

/// The old topic after a start whose metadata has forgotten it.
fn forgotten_topic() -> (Arc<SimDisk>, DirectoryLogs, PathBuf) {
    let disk = SimDisk::new(SimOptions::default());
    drop(old_topic(&disk));
    let disk = disk.kill();
    let logs = logs(&disk);
    logs.recover(&partition()).unwrap();
    logs.distrust_metadata();
    logs.set_strays_aside();
    let stray = stray_listing::directories(&*disk, logs.directory.path()).unwrap().remove(0);
    assert_eq!(stray.reason.as_deref(), Some(StrayReason::Forgotten.text()));
    (disk, logs, stray.path)
}

/// Takes the steps of an adoption that are still missing after a start.
fn adopt(logs: &DirectoryLogs, stray: &Path) -> anyhow::Result<Log> {
    let directory = &logs.directory;
    let source = || StraySource::open(directory.disk().clone(), stray);
    let folders = directory.folders()?;
    folders.to_delete.iter().try_for_each(|folder| remove_log_folder(&**directory.disk(), folder).map(drop))?;
    directory.load_staged(&folders.stray);
    if folders.live.is_empty() && directory.staged().is_empty() {
        let entropy = Arc::new(ottla_base::SeededEntropy::new(77));
        Staging::begin(directory.clone(), source()?, (&partition(), OLD), LeaderEpoch(9), entropy, NOW)?.step(NOW)?;
    }
    match directory.staged().first() {
        Some(staged) => logs.install(staged, &partition())?,
        None => logs.recover(&partition())?,
    }
    let log = logs.claim(&partition(), OLD, &LogConfig::default())?.log;
    if directory.disk().entry(stray)?.is_some() {
        assert_eq!(source()?.release(&log.reader(), None, true)?, Verification::Deleted);
    }
    Ok(log)
}

#[test]
fn no_crash_during_an_adoption_loses_records_or_brings_deleted_ones_back() {
    for io in 0.. {
        let (disk, before, stray) = forgotten_topic();
        disk.lose_power_at(disk.io_count() + io);
        let has_finished = adopt(&before, &stray).is_ok();
        for seed in 0..4 {
            let log = adopt(&logs(&disk.crash(seed)), &stray).unwrap();
            assert_eq!((log.local_start().offset(), log.durable_offset()), (Offset(80), Offset(100)), "I/O {io}");
        }
        if has_finished {
            return;
        }
    }
}

#[test]
fn a_stray_is_not_released_against_a_log_without_its_records() {
    let (disk, logs, stray) = forgotten_topic();
    let mut log = claim(&logs, OLD).log;
    for appended in [0, 99] {
        append(&mut log, appended);
        let mut source = StraySource::open(disk.clone(), &stray).unwrap();
        assert_eq!(source.release(&log.reader(), None, true).unwrap(), Verification::Kept);
    }
}
