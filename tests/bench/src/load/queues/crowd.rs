//! A node on which HTTP workers hold many jobs, while many more wait for one.

use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::create_on_ottla;
use crate::cluster::Cluster;
use crate::load::http_clients::{HttpClients, request};
use crate::meter::Meter;
use crate::metric::Round;

/// A window of less than a second has its share of each.
const QUEUES: f64 = 20.0;
const RUNNING_JOBS_PER_QUEUE: u64 = 500;
const IDLE_WORKERS_PER_QUEUE: u64 = 250;

/// Those that are opened at once.
const CONNECTIONS: usize = 50;

/// Each running job has a worker of its own, and each idle worker a connection.
pub(super) fn measure(cluster: &Cluster, meter: &Meter, span: Duration) -> Result<Round> {
    let address = cluster.http_address.context("the node does not serve HTTP")?;
    let count = (span.as_secs_f64().min(1.0) * QUEUES).ceil() as u64;
    let queues = (0..count).map(|_| create_on_ottla(cluster)).collect::<Result<Vec<_>>>()?;
    let post = |number: u64, path: &str, body: &str| {
        let queue = &queues[(number % count) as usize];
        request("POST", &format!("/api/v1/queues/{queue}/{path}"), "application/json", body)
    };
    let job = format!(r#"{{"jobs":[{{"value":"{}"}}]}}"#, "x".repeat(100));
    let take = |kind: &str, number| post(number, &format!("take?wait=30&worker={kind}-{number}"), "");

    let mut busy = HttpClients::connect(address, CONNECTIONS)?.sleeping();
    busy.run(count * RUNNING_JOBS_PER_QUEUE, |number| post(number, "jobs", &job))?;
    busy.run(count * RUNNING_JOBS_PER_QUEUE, |number| take("busy", number))?;

    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).context("raise the limit on open files")?;
    let ((), usage) = meter.measure(&cluster.pids(), || {
        // A node closes a connection that sends nothing for long, so each group asks before the next connects.
        let mut groups = Vec::new();
        for first in (0..count * IDLE_WORKERS_PER_QUEUE).step_by(CONNECTIONS) {
            let mut idle = HttpClients::connect(address, CONNECTIONS)?;
            idle.send_on_each(|number| take("idle", first + number))?;
            groups.push(idle);
        }
        thread::sleep(span);
        groups.iter_mut().try_for_each(HttpClients::expect_silence)
    })?;

    // The jobs would come back during a later window.
    busy.run(count, |number| post(number, "purge", ""))?;
    Ok(usage.round)
}
