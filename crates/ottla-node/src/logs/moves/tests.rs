//! Tests of a replica that moves from `/a` to `/b` on a simulated disk, with a crash or an error at every point.

use ottla_base::testing::HandWorkers;
use ottla_base::{
    BrokerEpoch, BrokerId, ClockDoubt, DueKey, Instant, LeaderEpoch, Offset, PartitionEpoch, PartitionIndex,
    ProducerEpoch, ProducerId, Timestamp, TopicId, TopicName, TopicPartition, Uuid,
};
use ottla_records::{BatchBuilder, Compression, Rules, batches};
use ottla_replica::{
    AckLevel, AppendResult, AssignedReplica, Assignment, CopyStep, PartitionConfig, ProduceOptions, RequiredAcks,
};
use ottla_storage::disk::sim::judge::Judge;
use ottla_storage::disk::sim::{SimDisk, SimOptions};
use ottla_storage::disk::{Disk as _, ensure_dir};
use ottla_storage::manifest::Row;
use ottla_storage::{
    Access, Compaction, CompactionConfig, CompactionOptions, CompactionStep, Condition, LogConfig, QUORUM_FOLDER,
    ReadRequest, TruncationReason,
};

use super::*;
use crate::environment::Environment;
use crate::logs::LogDirectories;

const TOPIC: TopicId = TopicId(Uuid([1; 16]));
const NOW: Timestamp = Timestamp(1_720_000_000_000);

/// A node that leads one partition, which is created in `/a`.
struct Story {
    logs: NodeLogs,
    partition: Arc<Partition>,
    /// The log's condition at the start.
    condition: Condition,
    syncs: Arc<HandWorkers>,
    clock: Arc<dyn Clock>,
}

impl Story {
    fn start(disk: &Arc<SimDisk>) -> Story {
        Story::start_with(disk, "/a,/b")
    }

    fn start_with(disk: &Arc<SimDisk>, log_dirs: &str) -> Story {
        let syncs = Arc::new(HandWorkers::default());
        let environment = Environment { workers: syncs.clone(), ..crate::testing::environment(disk) };
        let settings =
            [format!("log.dirs={log_dirs}"), "metadata.log.dir=/b".to_owned(), "log.journal.bytes=65536".to_owned()];
        let settings = ottla_settings::load(None, &settings).unwrap().broker;
        let directories = LogDirectories::open(&environment.disk, &settings, &*environment.entropy).unwrap();
        ensure_dir(&**disk, &directories.metadata().path().join(QUORUM_FOLDER)).unwrap();
        directories.adopt_cluster("cluster").unwrap();
        let logs = NodeLogs::new(&directories, &environment, &settings);
        for logs in logs.all() {
            let live = logs.directory().folders().unwrap().live;
            logs.start_journal(&live);
            live.iter().for_each(|name| logs.recover(name).unwrap());
        }
        let name = TopicPartition::new(TopicName::new("t").unwrap(), PartitionIndex(0));
        let log = LogConfig { segment_bytes: 260, ..LogConfig::default() };
        let config = PartitionConfig {
            rules: Rules::default(),
            log,
            write_caching: false,
            throttled: Default::default(),
            queue: Default::default(),
            is_stream: false,
            schema_validation: Default::default(),
            tiering: Default::default(),
        };
        let home = logs.place(&name, TOPIC, directories.data()[0].id()).unwrap();
        let (log, durability) = (home.claim(&name, TOPIC, &config.log).unwrap().log, home.durability(&name));
        let condition = log.condition();
        let partition = Partition::new(name, TOPIC, log, config, Offset::ZERO, durability);
        let story = Story { logs, partition, condition, syncs, clock: environment.clock };
        story.lead(1);
        story
    }

    fn lead(&self, epoch: i32) {
        let (broker_id, broker_epoch) = (BrokerId(1), BrokerEpoch(0));
        let assignment = Assignment {
            broker_id,
            leader: Some(broker_id),
            leader_epoch: LeaderEpoch(epoch),
            partition_epoch: PartitionEpoch(epoch),
            replicas: vec![AssignedReplica {
                broker_id,
                broker_epoch,
                is_in_sync: true,
                is_eligible: false,
                is_active: true,
                may_join: true,
                is_added: false,
            }],
            min_in_sync_replicas: 1,
            ack_level: AckLevel::Durable,
            accepts_unclean_losses: false,
            is_recovering: false,
            writer: Default::default(),
        };
        self.partition.apply_role(&assignment, Instant::default());
        self.syncs.run_all();
    }

    /// Appends a batch of two records, the first with `sequence`.
    fn append(&self, sequence: i64, may_block: bool) -> Result<AppendResult, Error> {
        let mut builder =
            BatchBuilder::new(Compression::None).producer(ProducerId(9), ProducerEpoch(0), sequence as i32);
        for _ in 0..2 {
            builder.append(NOW, Some(b"key"), Some(&sequence.to_be_bytes()));
        }
        let options = ProduceOptions {
            acks: RequiredAcks::InSyncReplicas,
            zstd_is_allowed: true,
            may_block,
            now: NOW,
            doubt: ClockDoubt::NONE,
        };
        self.partition.append(builder.build().bytes(), &options)
    }

    /// Appends batches, without a sync.
    fn write(&self, batches: usize) {
        for _ in 0..batches {
            self.append(self.partition.log().log_end_offset().0, true).unwrap();
        }
    }

    /// Runs the syncs, and returns the end of the acknowledged records.
    fn acknowledged(&self) -> Offset {
        self.syncs.run_all();
        self.partition.high_watermark()
    }

    /// Deletes records in `/a`, durably.
    fn delete_before(&self, offset: i64) {
        self.acknowledged();
        drop(self.partition.delete_records(Some(Offset(offset))).unwrap());
        let name = self.partition.topic_partition().clone();
        let row = Row { log_start: Some(Offset(offset)), ..Row::default() };
        self.logs.all()[0].checkpoints().replace(|_| [(name, row)].into()).unwrap();
    }

    fn copy_to(&self, directory: usize) {
        self.partition.begin_move(self.logs.all()[directory].directory(), NOW).unwrap();
        while let CopyStep::Behind(_) = self.partition.copy(200, NOW).unwrap() {}
    }

    fn finish(&self) {
        self.logs.finish_move(&self.partition, &*self.clock).unwrap().expect("it can switch");
    }

    /// The base offset and leader epoch of each batch. Checks that the batches are whole, and where they were written.
    fn batches(&self) -> Vec<(i64, i32)> {
        let (mut found, mut from) = (Vec::new(), self.partition.log().local_start().offset());
        while from < self.partition.log().log_end_offset() {
            let request =
                ReadRequest { from, up_to: Offset::MAX, bytes_max: 1, at_least_one_batch: true, access: Access::Copy };
            let batch = batches(self.partition.log().read(request).unwrap().bytes).next().unwrap().unwrap();
            let header = batch.header();
            assert!(batch.crc_is_valid());
            assert_eq!(header.base_offset.0, i64::from(header.base_sequence));
            found.push((header.base_offset.0, header.leader_epoch.0));
            from = header.next_offset();
        }
        found
    }

    /// Checks that the log starts at 3, has the records below `acknowledged`, and knows their producer.
    fn check(&self, acknowledged: Offset) {
        assert_ne!(self.condition, Condition::Lacking);
        assert_eq!(self.partition.log().local_start().offset(), Offset(3));
        assert!(self.partition.log().log_end_offset() >= acknowledged);
        let last = self.partition.log().log_end_offset().0 - 2;
        assert!(self.batches().into_iter().map(|(offset, _)| offset).eq((2..=last).step_by(2)));
        assert_eq!(self.append(last, true).unwrap().base_offset, Offset(last), "a duplicate");
    }
}

/// A log with the offsets 3 to 9. Its start lies within a batch.
fn filled() -> (Arc<SimDisk>, Story) {
    let disk = SimDisk::new(SimOptions { has_allocate: false, ..SimOptions::default() });
    let story = Story::start(&disk);
    story.write(5);
    story.delete_before(3);
    (disk, story)
}

#[test]
fn no_crash_during_a_move_loses_records_or_brings_deleted_ones_back() {
    let (disk, story) = filled();
    let verdict = Judge { seed: 1, tries_per_point: 8 }.run(
        &disk,
        story.acknowledged(),
        |_, promises| {
            let promise = |acknowledged| promises.update(|promised| *promised = acknowledged);
            // A flush that follows a roll or a move syncs the segments, so it takes three to reach the journal.
            let write_through_journal = || {
                for _ in 0..3 {
                    story.write(1);
                    promise(story.acknowledged());
                }
            };
            write_through_journal();
            for directory in [1, 0] {
                story.copy_to(directory);
                story.write(1);
                story.finish();
                promise(story.partition.high_watermark());
                write_through_journal();
            }
        },
        |disk, acknowledged| {
            Story::start(&disk).check(*acknowledged);
            Ok(())
        },
    );
    assert_eq!(story.acknowledged(), Offset(32));
    for journal in ["/a/journal-0", "/b/journal-0"] {
        assert!(disk.entry(journal.as_ref()).unwrap().is_some(), "{journal} was not used");
    }
    verdict.assert_kept(200);
}

#[test]
fn the_due_index_follows_a_replica_there_and_back() {
    let story = Story::start(&SimDisk::new(SimOptions { has_allocate: false, ..SimOptions::default() }));
    story.partition.reconfigure(PartitionConfig { log: LogConfig::default(), ..(*story.partition.config()).clone() });
    let options = ProduceOptions {
        acks: RequiredAcks::Leader,
        zstd_is_allowed: true,
        may_block: true,
        now: NOW,
        doubt: ClockDoubt::NONE,
    };
    for (moves, directory) in [(1, 1), (2, 0)] {
        let mut builder = BatchBuilder::new(Compression::None);
        (0..9000).for_each(|_| builder.append_with_headers(NOW, None, None, &[("ottla-delay-ms", Some(b"1"))]));
        story.partition.append(builder.build().bytes(), &options).unwrap();
        let due_count = || story.partition.look_ahead(Offset(0), 0, DueKey::MIN, usize::MAX).unwrap().due.len();
        story.acknowledged();
        assert_eq!(due_count(), moves * 9000);
        story.copy_to(directory);
        story.finish();
        assert_eq!(due_count(), moves * 9000);
    }
}

#[test]
fn after_an_error_at_any_step_the_records_that_the_replica_takes_are_kept() {
    for step in 0.. {
        let (disk, story) = filled();
        story.copy_to(1);
        story.write(1);
        let failing = disk.io_count() + step;
        disk.fail_io_at(failing);
        if story.logs.finish_move(&story.partition, &*story.clock).is_err() {
            story.partition.cancel_move();
        }
        if disk.io_count() <= failing {
            return assert!(step > 30, "{step} steps");
        }
        let _ = story.append(12, true);
        let acknowledged = story.acknowledged();
        Story::start(&disk.crash(step)).check(acknowledged);
    }
}

#[test]
fn the_copy_follows_truncations_and_deletions() {
    let (_, story) = filled();
    story.write(2);
    story.copy_to(1);
    story.partition.with_log(|log| log.truncate_to(Offset(10), TruncationReason::OutdatedCopy, NOW)).unwrap();
    story.lead(2);
    story.write(2);
    story.delete_before(8);
    story.finish();
    assert_eq!(story.batches(), [(8, 1), (10, 2), (12, 2)]);

    story.copy_to(0);
    story.write(2);
    story.delete_before(17);
    story.finish();
    assert_eq!(story.batches(), [(16, 2)]);
}

#[test]
fn a_compacted_log_moves_with_its_gaps_and_is_not_compacted_meanwhile() {
    let (_, story) = filled();
    let partition = &story.partition;
    let mut config = PartitionConfig::clone(&partition.config());
    config.log.compaction =
        Some(CompactionConfig { dirty_ppm_min: 0, lag_ms_min: 0, lag_ms_max: u64::MAX, delete_retention_ms: 0 });
    partition.reconfigure(config);
    let write_and_plan = || {
        story.write(12);
        story.acknowledged();
        partition.on_checkpointed(partition.recovery_point()).unwrap();
        partition
            .plan_compaction(CompactionOptions {
                reason: ottla_storage::CompactionReason::CleanupPolicy,
                clock_lead: std::time::Duration::ZERO,
                key_map_bytes: 4096,
                step_bytes: 4096,
                removes_tombstones: true,
                now: NOW,
            })
            .unwrap()
    };
    let shrinks = |mut compaction: Compaction| {
        let before = partition.log().size_in_bytes();
        while compaction.next_step() != CompactionStep::Done {
            partition.compact(&mut compaction).unwrap();
        }
        partition.log().size_in_bytes() < before
    };
    assert!(shrinks(write_and_plan().unwrap()));
    let under_way = write_and_plan().unwrap();
    story.copy_to(1);
    assert!(!shrinks(under_way) && write_and_plan().is_none());
    let batches = story.batches();
    story.finish();
    assert_eq!(story.batches(), batches);
    assert!(partition.with_log(|log| log.independent_end(Offset(10))) < Offset(10), "it is known as compacted");
    assert!(shrinks(write_and_plan().unwrap()));
}

#[test]
fn appends_wait_for_a_switch_and_reads_do_not() {
    let (_, story) = filled();
    story.copy_to(1);
    let future = story.partition.future().unwrap();
    let switch = story.partition.begin_switch(story.logs.all()[0].directory(), &future, NOW).unwrap();
    assert!(matches!(story.append(10, false), Err(Error::WouldBlock)));
    assert_eq!(story.batches().len(), 4);
    drop(switch);
    story.append(10, false).unwrap();
}

#[test]
fn the_flusher_of_the_old_directory_does_not_vouch_for_the_new_one() {
    let (_, story) = filled();
    story.copy_to(1);
    story.write(1);
    story.finish();
    story.write(1);
    while !story.logs.all()[0].flusher().is_idle() {
        story.syncs.run_job();
        story.syncs.complete();
    }
    assert_eq!(story.partition.high_watermark(), Offset(12));
    assert_eq!(story.acknowledged(), Offset(14));
}

#[test]
fn an_unconfirmed_copy_without_its_old_directory_may_lack_records() {
    let (disk, story) = filled();
    story.copy_to(1);
    let (future, name) = (story.partition.future().unwrap(), story.partition.topic_partition());
    let switch = story.partition.begin_switch(story.logs.all()[0].directory(), &future, NOW).unwrap();
    switch.unwrap().commit(story.logs.all()[1].durability(name), NOW).unwrap();
    let story = Story::start_with(&disk.kill(), "/b");
    assert_eq!((story.condition, story.batches().len()), (Condition::Lacking, 4));
}

#[test]
fn a_move_keeps_the_generation_and_the_producers_of_deleted_records() {
    let (disk, story) = filled();
    story.delete_before(10);
    let generation = story.partition.log().generation();
    story.copy_to(1);
    story.finish();
    assert_eq!(story.partition.log().generation(), generation, "fetches under way stay valid");
    assert_eq!(Story::start(&disk.crash(1)).append(8, true).unwrap().base_offset, Offset(8), "a duplicate");
}

#[test]
fn an_unfinished_copy_is_kept_if_its_original_is_offline_or_gone() {
    let strays = |story: &Story| story.logs.all()[1].directory().folders().unwrap().stray.len();
    let (_, story) = filled();
    story.copy_to(1);
    story.partition.cancel_move();
    assert_eq!(strays(&story), 1);
    while story.partition.verify_set_aside() {}
    assert_eq!(strays(&story), 0);
    story.copy_to(1);
    story.partition.go_offline(&DirectoryFailure::SyncOverdue(Default::default()));
    story.partition.cancel_move();
    assert_eq!(strays(&story), 1);

    let (disk, story) = filled();
    story.copy_to(1);
    let story = Story::start(&disk.kill());
    story.logs.resume_moves(&Replicas::new(), &Image::default(), &*story.clock);
    assert_eq!(strays(&story), 1);
}

#[test]
fn a_corrupt_offset_ends_a_move() {
    let (disk, story) = filled();
    // After a restart no batch is in memory.
    drop(story);
    let disk = disk.kill();
    let story = Story::start(&disk);
    disk.rot("/a/t-0/00000000000000000004.log".as_ref(), 7, 2).unwrap();
    story.partition.begin_move(story.logs.all()[1].directory(), NOW).unwrap();
    assert!((0..5).any(|_| story.partition.copy(1, NOW).is_err()));
    assert!(story.partition.log().damaged_from().is_some(), "it is a health problem");
}

#[test]
fn a_move_takes_truncated_bytes_along() {
    let (disk, story) = filled();
    disk::atomic_write(&*disk, "/a/t-0/00000000000000000009.cut".as_ref(), b"kept").unwrap();
    story.copy_to(1);
    story.finish();
    let moved = disk::read_file(&*disk.crash(1), "/b/t-0/00000000000000000009.cut".as_ref(), 4);
    assert_eq!(moved, Ok(Some(b"kept".to_vec())));
}
