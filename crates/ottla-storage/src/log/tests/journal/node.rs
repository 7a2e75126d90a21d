//! [`Node`]: a log directory with its logs, flusher and journal, started and stopped in the order of a real node.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::testing::{HandClock, HandWorkers};
use ottla_base::{
    BrokerId, Job, Lane, Offset, PartitionIndex, Saturated, SeededEntropy, TopicName, TopicPartition, Workers,
};
use parking_lot::{Mutex, MutexGuard};

use crate::disk::sim::SimDisk;
use crate::log::tests::fixture::{NOW, flush};
use crate::manifest::Row;
use crate::{
    BufferSizes, Checkpoint, DirectoryFailure, FlushKey, FlushPlan, FlushTicket, Flushable, Flusher, FlusherSeams,
    Journal, Log, LogConfig, LogDirectory, LogDirectoryOptions, LogEnvironment, LogOpenOptions, OpenError,
    RecoveryPoint, Replayed,
};

pub(super) const DATA: &str = "/data";

pub(super) fn partition(index: usize) -> TopicPartition {
    TopicPartition::new(TopicName::new("t").unwrap(), PartitionIndex(index as i32))
}

/// Workers whose write-back can lag behind the flushes.
#[derive(Debug, Default)]
pub(super) struct Lanes {
    pub(super) flush: HandWorkers,
    pub(super) write_back: HandWorkers,
}

impl Workers for Lanes {
    fn submit(&self, lane: Lane, job: Job) -> Result<(), Saturated> {
        if lane == Lane::WriteBack { self.write_back.submit(lane, job) } else { self.flush.submit(lane, job) }
    }
}

pub(super) struct FlushedLog {
    key: FlushKey,
    pub(super) log: Mutex<Log>,
}

impl Flushable for FlushedLog {
    fn key(&self) -> FlushKey {
        self.key
    }

    fn begin_flush(&self) -> Option<FlushPlan> {
        let mut log = self.log.lock();
        log.join_journal();
        log.begin_flush()
    }

    fn begin_background_flush(&self) -> Option<FlushPlan> {
        self.log.lock().begin_background_flush(false)
    }

    fn finish_flush(&self, ticket: FlushTicket) {
        self.log.lock().on_flushed(ticket);
    }

    fn directory_failed(&self, _: &DirectoryFailure) {}
}

pub(super) struct Node {
    pub(super) directory: Arc<LogDirectory>,
    pub(super) workers: Arc<Lanes>,
    pub(super) logs: Vec<Arc<FlushedLog>>,
    pub(super) replayed: Replayed,
    pub(super) environment: Arc<LogEnvironment>,
    flusher: Flusher,
}

impl Node {
    pub(super) fn open_directory(disk: Arc<SimDisk>) -> Result<Arc<LogDirectory>, OpenError> {
        let options = LogDirectoryOptions { path: DATA.into(), node_id: BrokerId(1), ballast_bytes: 0 };
        LogDirectory::open(disk, options, Some("cluster"), &SeededEntropy::new(0)).map(Arc::new)
    }

    /// Starts with a log for each of `configs`. Runs on the same disk need different seeds.
    pub(super) fn start(
        disk: Arc<SimDisk>,
        configs: &[LogConfig],
        journal_bytes: u64,
        seed: u64,
    ) -> Result<Node, Box<dyn Error>> {
        let directory = Node::open_directory(disk.clone())?;
        let entropy = Arc::new(SeededEntropy::new(seed ^ directory.start_counter() << 32));
        let replayed = Journal::replay(&directory, &directory.folders()?.live);
        assert_eq!(replayed.failed, BTreeMap::new());
        let workers = Arc::<Lanes>::default();
        let (file_system, clock) = (directory.flusher_file_system().clone(), Arc::<HandClock>::default());
        let seams = FlusherSeams { disk: disk.clone(), file_system, workers: workers.clone(), clock };
        let flusher = Flusher::new(Lane::Flush, Duration::from_secs(30), directory.health().clone(), seams);
        flusher.use_journal(Journal::start(&directory, journal_bytes, &*entropy));
        let environment = LogEnvironment::with_buffers(disk, entropy, 2, BufferSizes::TINY);
        let mut node = Node { directory, workers, logs: Vec::new(), replayed, environment, flusher };
        for (index, config) in configs.iter().enumerate() {
            node.logs.push(node.open_log(index, config)?);
        }
        Ok(node)
    }

    fn open_log(&self, index: usize, config: &LogConfig) -> Result<Arc<FlushedLog>, Box<dyn Error>> {
        let (disk, folder) = (&**self.directory.disk(), self.directory.partition_path(&partition(index)));
        let recovery_point = self.directory.manifest().offset(Checkpoint::RecoveryPoint, &partition(index));
        if disk.entry(&folder)?.is_none() {
            self.directory.update_manifest(|manifest| _ = manifest.rows.remove(&partition(index)))?;
            disk.create_dir(&folder)?;
            return self.open_log(index, config);
        }
        let recovery_point = recovery_point.unwrap_or(Offset::ZERO);
        let (config, log_start_offset) = (config.clone(), Offset::ZERO);
        let options =
            LogOpenOptions { config, topic_id: None, log_start_offset, recovery_point, was_clean: false, now: NOW };
        let (mut log, _) = Log::open(&self.environment, &folder, options)?;
        log.join_journal();
        flush(disk, &mut log);
        Ok(Arc::new(FlushedLog { key: self.flusher.new_key(), log: Mutex::new(log) }))
    }

    pub(super) fn log(&self, index: usize) -> MutexGuard<'_, Log> {
        self.logs[index].log.lock()
    }

    /// Requests a flush. The directory may be offline.
    pub(super) fn request(&self, index: usize) {
        _ = self.flusher.request(self.logs[index].clone());
    }

    /// Requests the next step of the log's deferred syncs, if it has any.
    pub(super) fn request_background(&self, index: usize) {
        if self.log(index).needs_background_flush(false) {
            self.flusher.request_background(self.logs[index].clone());
        }
    }

    pub(super) fn checkpoint(&self) {
        let points: Vec<_> = self.logs.iter().map(|flushed| flushed.log.lock().recovery_point()).collect();
        let row = |point: &RecoveryPoint| Row { recovery_point: Some(point.offset), ..Row::default() };
        let rows = points.iter().enumerate().map(|(index, point)| (partition(index), row(point))).collect();
        self.directory.update_manifest(|manifest| manifest.rows = rows).unwrap();
        points.into_iter().enumerate().for_each(|(index, point)| self.log(index).on_checkpointed(point).unwrap());
    }

    /// Deletes a partition and creates it again, as a reassignment or a move to another directory and back does. No flush may be waiting.
    pub(super) fn recreate(&mut self, index: usize) {
        let config = self.log(index).config().clone();
        self.directory.move_to_delete(&partition(index), &*self.environment.entropy).unwrap();
        self.directory.sync_names().unwrap();
        self.logs[index] = self.open_log(index, &config).unwrap();
    }

    pub(super) fn journal(&self) -> &Journal {
        self.flusher.journal().unwrap()
    }

    pub(super) fn close(&self) {
        self.logs.iter().for_each(|flushed| flushed.log.lock().close().unwrap());
        self.checkpoint();
        self.journal().close().unwrap();
    }
}
