//! Many delayed jobs, of which one is due in each millisecond. Neighbours in time lie far apart in the log, so each costs a batch.

use std::time::Duration;

use anyhow::Result;
use testkit::{Broker, ProcessUsage, ShareSession, proof, wait};

use super::support::{add_numbered, number, ottla, wall_ms};

const QUEUE: &str = "jobs";

/// The distance between the due times of neighbours in the log, in ms. It is a prime, so all jobs have different ones.
const STRIDE: u64 = 7_368_787;

#[test]
fn delayed_jobs_take_little_memory_outlast_a_crash_and_come_on_time() -> Result<()> {
    let (jobs, window_ms) = if proof::is_full_size() { (10_000_000, 30_000) } else { (4_000, 900) };
    let mut broker = Broker::start_default()?;
    ottla(&broker.bootstrap(), &format!("queue create {QUEUE} --partitions 1"), "")?;
    let mut schedule = Schedule { start_ms: wall_ms(), late_ms: vec![None; jobs as usize], first_missing: 0 };
    // On a busy machine, jobs must be left for the later steps.
    let due_now = |schedule: &Schedule, share: u64| (wall_ms() - schedule.start_ms).min(jobs * share / 4);

    let bytes_before = ProcessUsage::peak_anonymous_bytes(broker.pid(), || {
        let (start_ms, rank) = (schedule.start_ms, |index| index * STRIDE % jobs);
        add_numbered(&mut broker.client()?, QUEUE, jobs, |index| (rank(index), Some(start_ms + rank(index))))?;
        let mut worker = ShareSession::connect(broker.address(), QUEUE, 0)?;
        schedule.work_until(&mut worker, due_now(&schedule, 1))?;
        worker.accept()
    })?;

    broker.kill()?;
    broker.start()?;
    let (mut restart, mut window) = (Duration::ZERO, 0..0);
    let bytes_after = ProcessUsage::peak_anonymous_bytes(broker.pid(), || {
        let mut worker = ShareSession::connect(broker.address(), QUEUE, 0)?;
        schedule.work_until(&mut worker, schedule.first_missing + 1)?;
        restart = wait::now() - broker.started();
        schedule.work_until(&mut worker, due_now(&schedule, 2))?;
        // The window begins a little later, when the jobs that became due meanwhile are done too.
        let first = due_now(&schedule, 3) + window_ms / 30;
        window = first as usize..(first + window_ms) as usize;
        schedule.work_until(&mut worker, first + window_ms)
    })?;

    let mut late_ms: Vec<u32> = schedule.late_ms[window].iter().flatten().copied().collect();
    late_ms.sort_unstable();
    let (p99_ms, bytes) = (late_ms[late_ms.len() * 99 / 100], bytes_before.max(bytes_after));
    proof::report("delayed jobs", jobs.into());
    proof::report("MB of anonymous memory at the most", (bytes / 1_000_000).into());
    proof::report("ms from a restart to the first job", restart.as_millis());
    proof::report("ms late at 1,000 jobs a second, p50", late_ms[late_ms.len() / 2].into());
    proof::report("ms late at 1,000 jobs a second, p99", p99_ms.into());
    assert!(bytes <= 100_000_000, "{bytes} bytes");
    assert!(!proof::has_time_limits() || restart <= Duration::from_secs(5), "{restart:?}");
    assert!(!proof::has_time_limits() || p99_ms <= 100, "p99 is {p99_ms} ms");
    Ok(())
}

/// The deliveries of all jobs. The job with the number N is due N ms after the start.
struct Schedule {
    start_ms: u64,
    late_ms: Vec<Option<u32>>,
    first_missing: u64,
}

impl Schedule {
    /// Takes jobs until all with numbers below `end` have come. None may come early, or twice.
    fn work_until(&mut self, worker: &mut ShareSession, end: u64) -> Result<()> {
        while self.first_missing < end {
            let jobs = worker.take(500)?;
            let now_ms = wall_ms();
            for number in jobs.iter().map(|job| number(job.value.as_deref().unwrap_or_default())) {
                let late_ms =
                    now_ms.checked_sub(self.start_ms + number).unwrap_or_else(|| panic!("job {number} is early"));
                assert_eq!(self.late_ms[number as usize].replace(late_ms as u32), None, "job {number} came before");
            }
            while self.late_ms.get(self.first_missing as usize).is_some_and(Option::is_some) {
                self.first_missing += 1;
            }
            let overdue_ms = now_ms.saturating_sub(self.start_ms + self.first_missing);
            assert!(overdue_ms < 600_000, "job {} is left out", self.first_missing);
        }
        Ok(())
    }
}
