//! A slow job blocks no other. On Kafka, the other workers stop 2,000 records after it.

use std::thread;

use anyhow::Result;
use testkit::{Launcher, ShareSession, proof, wait};

use super::support::{add_numbered, is_drained, number, ottla, status};

const QUEUE: &str = "jobs";
const WORKERS: usize = 3;

#[test]
fn other_workers_finish_all_later_jobs_while_the_first_is_held() -> Result<()> {
    let later: u64 = if proof::is_full_size() { 1_000_000 } else { 20_000 };
    let locks = ["group.share.max.record.lock.duration.ms=3600000", "group.share.record.lock.duration.ms=3600000"];
    let broker = Launcher::default().settings(locks).start()?;
    ottla(&broker.bootstrap(), &format!("queue create {QUEUE} --partitions 1"), "")?;
    add_numbered(&mut broker.client()?, QUEUE, 1 + later, |index| (index, None))?;
    // A queue gives it one job of the batch, although it does not insist on its limit.
    let mut holder = ShareSession::connect(broker.address(), QUEUE, WORKERS)?.batch_optimized();
    assert_eq!(holder.take(1)?[0].offset.0, 0);

    let began_at = wait::now();
    let work = |member: usize| -> Result<Vec<u64>> {
        let mut worker = ShareSession::connect(broker.address(), QUEUE, member)?;
        let (quota, mut finished) = ((later as usize + member) / WORKERS, Vec::new());
        while finished.len() < quota {
            let jobs = worker.take((quota - finished.len()).min(500))?;
            finished.extend(jobs.iter().map(|job| number(job.value.as_deref().unwrap_or_default())));
        }
        worker.accept().map(|()| finished)
    };
    let finished = thread::scope(|scope| {
        let workers: Vec<_> = (0..WORKERS).map(|member| scope.spawn(move || work(member))).collect();
        workers.into_iter().map(|worker| worker.join().expect("it ends with a result")).collect::<Result<Vec<_>>>()
    });
    let (took, mut finished) = (wait::now() - began_at, finished?.concat());
    finished.sort_unstable();
    assert!(finished.into_iter().eq(1..=later), "each later job is delivered once");

    let state = status(broker.address(), QUEUE, 0)?;
    assert_eq!((state.active, state.waiting, state.totals.accepted), (1, 0, later));
    holder.accept()?;
    assert!(is_drained(&status(broker.address(), QUEUE, 0)?));
    proof::report("jobs finished behind a held one", later.into());
    proof::report("ms for them", took.as_millis());
    Ok(())
}
