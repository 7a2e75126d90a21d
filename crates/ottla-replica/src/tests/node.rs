//! One broker of a simulated cluster: a [`Partition`] on a simulated disk, with what survives its end.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ottla_base::testing::{HandClock, HandWorkers};
use ottla_base::{
    BrokerEpoch, BrokerId, Lane, Offset, PartitionIndex, SeededEntropy, Timestamp, TopicId, TopicName, TopicPartition,
    Uuid,
};
use ottla_records::{Rules, batches};
use ottla_storage::disk::sim::{SimDisk, SimOptions};
use ottla_storage::disk::{Disk, ensure_dir};
use ottla_storage::{
    Access, DirectoryHealth, Flusher, FlusherSeams, Log, LogConfig, LogEnvironment, LogOpenOptions, ReadRequest,
};

use super::judge::StoredBatch;
use crate::{Durability, Partition, PartitionConfig};

/// The ways in which a broker ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// The process stops, and says so.
    Stop,
    /// The process dies. Everything that it wrote is there.
    Kill,
    /// The machine loses its power, and with it a part of what was not synced, which the seed chooses.
    PowerCut { seed: u64 },
    /// The process dies, and somebody deletes the partition's folder.
    LoseFolder,
}

/// A running broker.
pub(super) struct Running {
    pub(super) partition: Arc<Partition>,
    pub(super) workers: Arc<HandWorkers>,
    pub(super) broker_epoch: BrokerEpoch,
    /// The index of the last applied image.
    pub(super) applied: usize,
}

/// A broker, running or not.
pub(super) struct Node {
    pub(super) broker_id: BrokerId,
    pub(super) running: Option<Running>,
    pub(super) starts: u64,
    /// True if the last end was a clean one.
    pub(super) was_clean: bool,
    pub(super) disk: Arc<SimDisk>,
    /// The offsets in the checkpoints: recovery point, log start, high watermark.
    checkpoint: (Offset, Offset, Offset),
}

/// The settings of the partition.
pub(super) fn config(write_caching: bool) -> PartitionConfig {
    let log =
        LogConfig { segment_bytes: 700, index_interval_bytes: 100, retention_ms: Some(5_000), ..LogConfig::default() };
    PartitionConfig {
        rules: Rules::default(),
        log,
        write_caching,
        throttled: Default::default(),
        queue: Default::default(),
        is_stream: false,
        schema_validation: Default::default(),
        tiering: Default::default(),
    }
}

impl Node {
    pub(super) fn new(broker_id: BrokerId) -> Node {
        let disk = SimDisk::new(SimOptions::default());
        let checkpoint = (Offset::ZERO, Offset::ZERO, Offset::ZERO);
        Node { broker_id, running: None, starts: 0, was_clean: true, disk, checkpoint }
    }

    /// Opens the log, and returns the partition, which has no role yet, and its workers.
    pub(super) fn open(&mut self, now: Timestamp) -> (Arc<Partition>, Arc<HandWorkers>) {
        self.starts += 1;
        let (disk, workers) = (self.disk.clone(), Arc::new(HandWorkers::default()));
        let folder = PathBuf::from("/data/t-0");
        ensure_dir(&*disk, &folder).unwrap();
        let health = DirectoryHealth::default();
        let seams = FlusherSeams {
            disk: disk.clone(),
            file_system: disk.file_system(Path::new("/data")).unwrap(),
            workers: workers.clone(),
            clock: Arc::new(HandClock::default()),
        };
        let flusher = Flusher::new(Lane::Flush, Duration::from_secs(30), health.clone(), seams);
        let environment = LogEnvironment::new(disk, Arc::new(SeededEntropy::new(self.starts)), 16);
        let topic_id = TopicId(Uuid([7; 16]));
        let (recovery_point, log_start_offset, high_watermark) = self.checkpoint;
        let opening = LogOpenOptions {
            config: config(false).log,
            topic_id: Some(topic_id),
            log_start_offset,
            recovery_point,
            was_clean: self.was_clean && self.starts > 1,
            now,
        };
        let open = if self.starts == 1 { Log::open } else { Log::recreate };
        let (mut log, recovered) = open(&environment, &folder, opening).unwrap();
        if recovered.created {
            let plan = log.begin_flush().expect("a new log is dirty");
            plan.sync(&*self.disk).unwrap();
            log.on_flushed(plan.ticket);
        }
        let name = TopicPartition::new(TopicName::new("t").unwrap(), PartitionIndex(0));
        let durability = Durability::new(flusher, health);
        (Partition::new(name, topic_id, log, config(false), high_watermark, durability), workers)
    }

    /// Writes the checkpoints, durably.
    pub(super) fn checkpoint(&mut self) {
        let Some(Running { partition, .. }) = &self.running else { return };
        let point = partition.recovery_point();
        self.checkpoint = (point.offset, partition.log_start_to_checkpoint(), partition.high_watermark());
        partition.on_log_start_checkpointed(self.checkpoint.1);
        partition.on_checkpointed(point).unwrap();
    }

    pub(super) fn end(&mut self, end: End) {
        self.was_clean = end == End::Stop;
        if self.was_clean
            && let Some(Running { partition, .. }) = &self.running
        {
            partition.stop();
            partition.with_log(Log::close).unwrap();
            self.checkpoint();
        }
        self.running = None;
        self.disk = match end {
            End::Stop | End::Kill => self.disk.kill(),
            End::PowerCut { seed } => self.disk.crash(seed),
            End::LoseFolder => SimDisk::new(SimOptions::default()),
        };
        if end == End::LoseFolder {
            self.checkpoint = (Offset::ZERO, Offset::ZERO, Offset::ZERO);
        }
    }
}

/// Reads the batches of a log from `from` on.
pub(super) fn read_batches(partition: &Partition, mut from: Offset) -> Vec<StoredBatch> {
    let mut found = Vec::new();
    while from < partition.log().log_end_offset() {
        let request = ReadRequest {
            from,
            up_to: Offset::MAX,
            bytes_max: 1 << 20,
            at_least_one_batch: true,
            access: Access::Copy,
        };
        let read = partition.log().read(request).unwrap();
        for batch in batches(read.bytes) {
            let batch = batch.unwrap();
            let header = batch.header();
            found.push(StoredBatch {
                base_offset: header.base_offset,
                end_offset: header.next_offset(),
                leader_epoch: header.leader_epoch,
                bytes: batch.bytes(),
            });
        }
        from = read.end_offset;
    }
    found
}
