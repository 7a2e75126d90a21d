//! Restores a log on the simulated disk.

use ottla_base::{BrokerId, PartitionIndex, SeededEntropy, TopicId, Uuid};
use ottla_records::BatchBuilder;

use super::*;
use crate::disk::sim::{SimDisk, SimOptions};
use crate::{Access, LogDirectoryOptions, ReadRequest};

const KEY: RestoreKey =
    RestoreKey { restore_id: Uuid([1; 16]), topic_id: TopicId(Uuid([2; 16])), partition: PartitionIndex(3) };
const NOW: Timestamp = Timestamp(1_000);

/// The backup begins inside its first batch, and has gaps.
const BASE_OFFSETS: [i64; 5] = [10, 12, 20, 22, 24];
const OFFSETS: Range<Offset> = Offset(11)..Offset(26);

fn batch(base_offset: i64) -> Bytes {
    let mut builder = BatchBuilder::default();
    for value in [b"one", b"two"] {
        builder.append(NOW, None, Some(value));
    }
    builder.build().with_position(Offset(base_offset), LeaderEpoch(4)).bytes()
}

fn open(disk: &Arc<SimDisk>) -> (Arc<LogDirectory>, Arc<LogEnvironment>) {
    let options = LogDirectoryOptions { path: "/data".into(), node_id: BrokerId(1), ballast_bytes: 0 };
    let directory = LogDirectory::open(disk.clone(), options, None, &SeededEntropy::new(1)).unwrap();
    (Arc::new(directory), LogEnvironment::new(disk.clone(), Arc::new(SeededEntropy::new(1)), 16))
}

fn restore(directory: &Arc<LogDirectory>, environment: &Arc<LogEnvironment>) -> Result<()> {
    if directory.restored_logs()?.iter().all(|log| log.offsets.is_none()) {
        let config = LogConfig { segment_bytes: 200, ..LogConfig::default() };
        let mut log = RestoringLog::open(directory.clone(), environment.clone(), KEY, config, OFFSETS, NOW)?;
        BASE_OFFSETS.into_iter().try_for_each(|base_offset| log.append(batch(base_offset)))?;
        log.finish()?;
    }
    Ok(directory.sync_restored()?)
}

fn read_all(environment: &Arc<LogEnvironment>, path: &Path) -> Vec<Bytes> {
    let options = LogOpenOptions {
        config: LogConfig::default(),
        topic_id: Some(KEY.topic_id),
        log_start_offset: OFFSETS.start,
        recovery_point: OFFSETS.end,
        was_clean: false,
        now: NOW,
    };
    let (log, report) = Log::open(environment, path, options).unwrap();
    assert_eq!((report, log.log_end_offset()), (RecoveryReport::default(), OFFSETS.end));

    let request =
        |from| ReadRequest { from, up_to: OFFSETS.end, bytes_max: 1, at_least_one_batch: true, access: Access::Copy };
    BASE_OFFSETS.iter().map(|base_offset| log.reader().read(request(Offset(base_offset + 1))).unwrap().bytes).collect()
}

#[test]
fn a_restore_continues_after_a_power_failure_at_any_moment() {
    for ios in 0.. {
        let disk = SimDisk::new(SimOptions::default());
        let (directory, environment) = open(&disk);
        disk.lose_power_at(disk.io_count() + ios);
        let has_finished = restore(&directory, &environment).is_ok();

        for seed in 0..10 {
            let disk = disk.crash(seed);
            let (directory, environment) = open(&disk);
            restore(&directory, &environment).unwrap();

            let (directory, environment) = open(&disk.crash(seed));
            let [restored] = &directory.restored_logs().unwrap()[..] else { panic!("not one log") };
            assert_eq!((restored.key, &restored.offsets), (KEY, &Some(OFFSETS)));
            assert_eq!(read_all(&environment, &restored.path), BASE_OFFSETS.map(batch), "I/O {ios}, seed {seed}");
        }
        if has_finished {
            return;
        }
    }
}
