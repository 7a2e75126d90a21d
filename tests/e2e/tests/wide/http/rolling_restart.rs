//! HTTP workers behind a round-robin balancer, while the nodes restart in turn.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use anyhow::Result;
use serde_json::{Value, json};
use testkit::{ClusterPlan, HttpClient, Page, wait};

use super::queues::Queue;
use super::support::{client_of, elements, text};

const JOBS: usize = 800;
const KEYS: usize = 100;

/// The jobs that the worker keeps running, so that each lasts through many requests.
const RUNNING: usize = 40;

/// Sends each request to the next node, and repeats it until one responds.
struct Balancer {
    nodes: Vec<HttpClient>,
    requests: AtomicUsize,
}

#[test]
fn each_ordered_job_with_one_attempt_runs_exactly_once() -> Result<()> {
    let mut cluster = ClusterPlan::combined(3)
        .with_admin_pages()
        .setting("console.access", "open")
        .setting("offsets.topic.num.partitions", 1)
        .setting("share.coordinator.state.topic.num.partitions", 3)
        .start()?;
    let options = "--partitions 3 --replication-factor 3 --order-by-key --attempts 1 --lock 1h";
    let queue = Queue::create(cluster.node(1), "orders", options)?;
    let jobs = Vec::from_iter(
        (0..JOBS).map(|job| json!({ "key": (job % KEYS).to_string(), "value": (job / KEYS).to_string() })),
    );
    queue.post("/jobs", &json!({ "jobs": jobs }).to_string())?.json()?;
    cluster.wait_until_in_sync("orders");

    let balancer =
        Balancer { nodes: cluster.ids().map(|id| client_of(cluster.node(id))).collect(), requests: 0.into() };
    let (allowed, finished) = (AtomicUsize::new(JOBS / 4), AtomicUsize::new(0));
    thread::scope(|scope| {
        let worker = scope.spawn(|| work(&balancer, &allowed, &finished));
        for id in cluster.ids() {
            let has_caught_up =
                || finished.load(Ordering::Relaxed) == allowed.load(Ordering::Relaxed) || worker.is_finished();
            wait::until("the worker has done its part", || has_caught_up().then_some(()));
            allowed.fetch_add(JOBS / 4, Ordering::Relaxed);
            cluster.node(id).stop()?;
            cluster.node(id).start()?;
            for topic in ["orders", "__queue_state"] {
                cluster.wait_until_in_sync(topic);
            }
        }
        worker.join().expect("the worker has not panicked")
    })?;

    queue.wait_for(json!({ "waiting": 0, "active": 0, "dying": 0, "dead": 0, "unavailable_partitions": [] }));
    Ok(())
}

/// Runs all jobs, but finishes no more than are `allowed`.
fn work(balancer: &Balancer, allowed: &AtomicUsize, finished: &AtomicUsize) -> Result<()> {
    let (mut running, mut busy_keys, mut next_of_key) = (Vec::<Value>::new(), BTreeSet::new(), BTreeMap::new());
    let (mut takes, mut progressed_at) = (0, wait::now());
    while finished.load(Ordering::Relaxed) < JOBS {
        takes += 1;
        let max = RUNNING - running.len();
        let wait = usize::from(running.is_empty());
        let taken = balancer.post(&format!("queues/orders/take?id={takes}&max={max}&wait={wait}")).json()?;
        for job in elements(&taken["jobs"]) {
            let key = text(&job["key"]).to_owned();
            let next = next_of_key.entry(key.clone()).or_insert(0);
            assert!(text(&job["value"]).parse() == Ok(*next) && job["attempt"] == 1 && busy_keys.insert(key), "{job}");
            *next += 1;
            running.push(job.clone());
        }

        wait::until("the next node restarts", || {
            (finished.load(Ordering::Relaxed) < allowed.load(Ordering::Relaxed)).then_some(())
        });
        if running.is_empty() {
            // A job that is held for a take, which has not returned it, would keep the worker waiting for an hour.
            assert!(wait::now() < progressed_at + wait::TIMEOUT, "no job comes after {finished:?} of {JOBS}");
        } else {
            let job = running.remove(0);
            // An attempt in doubt may have succeeded. A job whose lock had ended would be dead in the end.
            let page = balancer.post(&format!("receipts/{}/accept", text(&job["receipt"])));
            assert!(matches!(page.status, 200 | 409), "{page:?}");
            busy_keys.remove(text(&job["key"]));
            finished.fetch_add(1, Ordering::Relaxed);
            progressed_at = wait::now();
        }
    }
    Ok(())
}

impl Balancer {
    fn post(&self, path: &str) -> Page {
        wait::until("a node responds", || {
            let node = &self.nodes[self.requests.fetch_add(1, Ordering::Relaxed) % self.nodes.len()];
            node.call("POST", &format!("/api/v1/{path}"), "").ok().filter(|page| page.status != 503)
        })
    }
}
