//! [`LogDirs`]: this broker's log directories, as far as requests depend on them.
//!
//! - `move_queue.rs`: the replicas that are moving between them. `unserved.rs`: the partitions that could not be
//!   opened.
//! - `inspector.rs`: finds their stray directories and corrupt replicas.

mod inspector;
pub(crate) mod move_queue;
pub(crate) mod unserved;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{Clock, Lane, Workers};
use ottla_net::{offload, timer};
use ottla_protocol::ErrorCode;
use ottla_protocol::findings::Findings;
use ottla_replica::Partition;
use ottla_storage::{DirectoryHealth, LogDirectory, PartitionFolder};

use self::inspector::Inspector;
use self::move_queue::MoveQueue;
use crate::error::Failure;

/// The longest time that a request waits for a measurement of the disks.
const MEASUREMENT_MAX: Duration = Duration::from_secs(1);

/// The log directories that hold partitions. Clones share them.
#[derive(Clone)]
pub struct LogDirs {
    directories: Vec<Arc<LogDirectory>>,
    inspectors: Vec<Arc<Inspector>>,
    moves: Arc<MoveQueue>,
    clock: Arc<dyn Clock>,
    workers: Arc<dyn Workers>,
}

impl LogDirs {
    /// `directories`, whose disks are measured on `workers`.
    pub fn new(
        directories: Vec<Arc<LogDirectory>>,
        moves: Arc<MoveQueue>,
        clock: Arc<dyn Clock>,
        workers: Arc<dyn Workers>,
    ) -> LogDirs {
        let inspectors = directories.iter().cloned().map(Inspector::new).collect();
        LogDirs { directories, inspectors, moves, clock, workers }
    }

    /// The directories, in the order of `log.dirs`.
    pub fn all(&self) -> &[Arc<LogDirectory>] {
        &self.directories
    }

    /// The replicas that are moving from one directory to another.
    pub fn moves(&self) -> &MoveQueue {
        &self.moves
    }

    /// Checks that a log directory has space for new partitions: the metadata log could still record them, but their
    /// files could not be written. Those that `are_internal` may use the space that is kept free.
    ///
    /// Errors: KAFKA_STORAGE_ERROR if all disks are full.
    pub(crate) async fn check_disk_space(&self, are_internal: bool) -> Result<(), Failure> {
        self.measure_disk_space().await;
        let healths = self.directories.iter().map(|directory| directory.health());
        let mut disks = healths.filter(|health| health.failure().is_none()).map(DirectoryHealth::room).peekable();
        if disks.peek().is_some()
            && disks.all(|space| if are_internal { space.is_exhausted() } else { space.full.is_some() })
        {
            return Err(Failure::new(
                ErrorCode::KafkaStorageError,
                "The broker's disk is full: delete topics to free disk space",
            ));
        }
        Ok(())
    }

    /// Checks that no replica of the internal `topic` waits here for its adoption, which an empty topic of that name
    /// would prevent. Errors: COORDINATOR_NOT_AVAILABLE.
    pub(crate) async fn check_not_forgotten(&self, topic: &str) -> Result<(), Failure> {
        self.inspect(None).await;
        let mut strays = self.findings().flat_map(|(_, findings)| findings.strays);
        if strays.any(|stray| stray.is_forgotten && PartitionFolder::is_of_topic(&stray.name, topic)) {
            let message = format!("{topic} is set aside: run `ottla log stray adopt {topic}`");
            return Err(Failure::new(ErrorCode::CoordinatorNotAvailable, message));
        }
        Ok(())
    }

    /// Updates the stray directories in [`LogDirs::findings`], and the corrupt replicas if `replicas` are given. For a
    /// disk that does not respond in time, the previous findings stand.
    pub async fn inspect(&self, replicas: Option<Arc<[Arc<Partition>]>>) {
        let inspections = self.inspectors.iter().map(|it| it.clone().inspect(replicas.clone(), &*self.workers));
        let _ = timer::timeout(MEASUREMENT_MAX, join_all(inspections)).await;
    }

    /// Each directory with the findings of its last inspection.
    pub fn findings(&self) -> impl Iterator<Item = (&Arc<LogDirectory>, Findings)> {
        self.directories.iter().zip(self.inspectors.iter().map(|inspector| inspector.latest()))
    }

    /// Measures the space of all log directories. For a disk that does not respond in time, the previous measurement
    /// stands.
    pub async fn measure_disk_space(&self) {
        let directories = self.directories.clone();
        let now = self.clock.wall();
        let measured = offload(&*self.workers, Lane::Background, move || {
            for directory in directories {
                let _ = directory.health().measure_disk_space(&**directory.file_system(), now);
            }
        });
        let _ = timer::timeout(MEASUREMENT_MAX, measured).await;
    }
}
