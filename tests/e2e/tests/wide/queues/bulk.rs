//! The workers under `examples` take a bulk add of slow jobs, with and without a restart of their broker.

use std::collections::BTreeSet;
use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use testkit::{Example, proof, wait};

use super::examples::{launcher, start};
use super::support::{is_drained, ottla, status};

/// The jobs that an example runs at a time.
const CONCURRENCY: usize = 10;

/// The time for all jobs.
const TIMEOUT: Duration = Duration::from_secs(180);

/// The size of a run.
#[derive(Clone, Copy)]
struct Load {
    jobs: usize,
    send_ms: u32,
    lock: &'static str,
}

/// Even the 500 jobs that Kafka's clients ask for by default would outlast their lock.
const FULL: Load = Load { jobs: 1000, send_ms: 500, lock: "15s" };
const SMALL: Load = Load { jobs: 30, send_ms: 50, lock: "60s" };

#[test]
fn each_example_finishes_a_bulk_add_of_slow_jobs() -> Result<()> {
    let load = if proof::is_full_size() { FULL } else { SMALL };
    // After a restart, the jobs that were held may wait for the end of their locks.
    let restarts: &[bool] = if proof::is_full_size() { &[false, true] } else { &[false] };
    let mut runs = Vec::new();
    for example in [Example::Python, Example::Java, Example::Node] {
        for &restarts in restarts {
            let command = example.command()?;
            let context = format!("{example:?}, with a restart: {restarts}");
            runs.push(move || run(example, command, load, restarts).context(context));
        }
    }
    proof::report("jobs", (runs.len() * load.jobs) as u128);
    let repeats = thread::scope(|scope| {
        let threads: Vec<_> = runs.into_iter().map(|run| scope.spawn(run)).collect();
        threads.into_iter().map(|thread| thread.join().expect("it ends with a result")).sum::<Result<usize>>()
    })?;
    proof::report("jobs repeated after a restart", repeats as u128);
    Ok(())
}

/// Returns the number of e-mails that were sent again.
fn run(example: Example, mut command: Command, load: Load, restarts: bool) -> Result<usize> {
    let mut broker = launcher()?.start()?;
    let bootstrap = broker.bootstrap();
    ottla(&bootstrap, &format!("queue create email --attempts 3 --backoff 2s --lock {}", load.lock), "")?;
    let jobs = (0..load.jobs).map(|user| format!(r#"{{"userId":{user},"email":"user@example.com"}}"#));
    ottla(&bootstrap, "queue add email", &Vec::from_iter(jobs).join("\n"))?;

    command.env("SEND_MS", load.send_ms.to_string());
    let mut worker = start(example, command, &broker)?;
    if restarts {
        let is_midway = wait::for_up_to(TIMEOUT, || (worker.stdout().lines().count() >= load.jobs / 3).then_some(()));
        is_midway.with_context(|| format!("the worker has stalled:\n{}", worker.stderr()))?;
        broker.stop()?;
        broker.start()?;
    }
    let drained = wait::for_up_to(TIMEOUT, || {
        assert_eq!(wait::observe(Duration::from_millis(200), || worker.status()), None, "{example:?} has exited");
        status(broker.address(), "email", 0).ok().filter(is_drained)
    });
    drained.with_context(|| format!("jobs are left:\n{}", worker.stderr()))?;

    let sent = worker.stdout();
    let users = BTreeSet::from_iter(sent.lines()).len();
    ensure!(users == load.jobs, "{users} users got an e-mail");
    let repeats = sent.lines().count() - users;
    ensure!(repeats <= if restarts { CONCURRENCY } else { 0 }, "{repeats} e-mails were sent again");
    ensure!(ottla(&bootstrap, "consume dlq.email --exit", "")?.is_empty(), "jobs are dead");
    Ok(repeats)
}
