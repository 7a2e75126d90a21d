//! [`LedPartition`]: a partition for tests. It is led by this node, and has its log on a simulated disk that the test syncs.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_base::testing::{HandClock, HandWorkers};
use ottla_base::{
    BrokerEpoch, BrokerId, Clock, Instant, Lane, LeaderEpoch, Offset, PartitionEpoch, PartitionIndex, SeededEntropy,
    Timestamp, TopicId, TopicName, TopicPartition, Uuid,
};
use ottla_records::Rules;
use ottla_replica::{AckLevel, AssignedReplica, Assignment, Durability, Partition, PartitionConfig, Writer};
use ottla_storage::disk::sim::{SimDisk, SimOptions};
use ottla_storage::disk::{Disk, ensure_dir};
use ottla_storage::{DirectoryHealth, Flusher, FlusherSeams, Log, LogConfig, LogEnvironment, LogOpenOptions};

/// A partition that this node leads, over an empty log.
pub(crate) struct LedPartition {
    /// The partition.
    pub(crate) partition: Arc<Partition>,
    /// The disk with its log.
    pub(crate) disk: Arc<SimDisk>,
    /// The workers that sync the log, when the test runs them.
    pub(crate) syncs: Arc<HandWorkers>,
    /// The clock that times its syncs and cold reads.
    pub(crate) disk_clock: Arc<TickingClock>,
}

/// A clock that advances each time that it is read, so that whatever it times seems slow.
#[derive(Debug, Default)]
pub(crate) struct TickingClock {
    clock: HandClock,
    tick_ms: AtomicU64,
}

impl TickingClock {
    /// Sets the length of a tick, which is zero at first.
    pub(crate) fn set_tick_ms(&self, tick_ms: u64) {
        self.tick_ms.store(tick_ms, Ordering::Relaxed);
    }
}

impl Clock for TickingClock {
    fn now(&self) -> Instant {
        self.clock.advance(Duration::from_millis(self.tick_ms.load(Ordering::Relaxed)));
        self.clock.now()
    }

    fn wall(&self) -> Timestamp {
        self.clock.wall()
    }
}

impl LedPartition {
    /// Creates partition `index` of `topic`, and leads it in `leader_epoch`.
    pub(crate) fn new(topic: &str, index: PartitionIndex, leader_epoch: LeaderEpoch) -> LedPartition {
        LedPartition::of_topic((topic, TopicId(Uuid([7; 16]))), index, leader_epoch)
    }

    /// Like [`LedPartition::new`], for a topic that the metadata has too.
    pub(crate) fn of_topic(
        (topic, topic_id): (&str, TopicId),
        index: PartitionIndex,
        leader_epoch: LeaderEpoch,
    ) -> LedPartition {
        let (disk, syncs) = (SimDisk::new(SimOptions::default()), Arc::new(HandWorkers::default()));
        let folder = PathBuf::from("/data/partition");
        ensure_dir(&*disk, &folder).expect("an empty disk");
        let health = DirectoryHealth::default();
        let disk_clock = Arc::new(TickingClock::default());
        let seams = FlusherSeams {
            disk: disk.clone(),
            file_system: disk.file_system(Path::new("/data")).expect("the folder is there"),
            workers: syncs.clone(),
            clock: disk_clock.clone(),
        };
        let flusher = Flusher::new(Lane::Flush, Duration::from_secs(30), health.clone(), seams);
        let opening = LogOpenOptions {
            config: LogConfig::default(),
            topic_id: Some(topic_id),
            log_start_offset: Offset::ZERO,
            recovery_point: Offset::ZERO,
            was_clean: false,
            now: Timestamp(1),
        };
        let environment = LogEnvironment::new(disk.clone(), Arc::new(SeededEntropy::new(1)), 16);
        let (log, _) = Log::open(&environment, &folder, opening).expect("an empty folder");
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
        let name = TopicPartition::new(TopicName::new(topic).expect("a valid name"), index);
        let partition = Partition::new(name, topic_id, log, config, Offset::ZERO, Durability::new(flusher, health));
        let led = LedPartition { partition, disk, syncs, disk_clock };
        led.lead(leader_epoch);
        led
    }

    /// Leads the partition in `leader_epoch`.
    pub(crate) fn lead(&self, leader_epoch: LeaderEpoch) {
        self.lead_for(Writer::Clients, leader_epoch);
    }

    /// Leads the partition in `leader_epoch`, and takes only the records of `writer`.
    pub(crate) fn lead_for(&self, writer: Writer, leader_epoch: LeaderEpoch) {
        let replica = AssignedReplica {
            broker_id: BrokerId(1),
            broker_epoch: BrokerEpoch(0),
            is_in_sync: true,
            is_eligible: false,
            is_active: true,
            may_join: true,
            is_added: false,
        };
        let assignment = Assignment {
            broker_id: BrokerId(1),
            leader: Some(BrokerId(1)),
            leader_epoch,
            partition_epoch: PartitionEpoch(0),
            replicas: vec![replica],
            min_in_sync_replicas: 1,
            ack_level: AckLevel::Durable,
            accepts_unclean_losses: false,
            is_recovering: false,
            writer,
        };
        self.partition.apply_role(&assignment, Instant::default());
    }
}
