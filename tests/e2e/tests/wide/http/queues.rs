//! Workers that have only HTTP, the retries of jobs, and the numbers that the API and `/metrics` give of them.

use std::collections::BTreeSet;

use anyhow::Result;
use serde_json::{Value, json};
use testkit::{Broker, ClusterPlan, HttpClient, OttlaCli, Page, wait};

use super::support::{V2_JSON, assert_fails, client_of, elements, now_ms, number, open_node, ottla, place, text};

/// A queue as one node serves it.
pub(super) struct Queue {
    pub(super) client: HttpClient,
    pub(super) name: &'static str,
}

#[test]
fn a_worker_needs_only_http() -> Result<()> {
    let node = open_node()?
        .setting("share.coordinator.state.topic.num.partitions", 1)
        .setting("group.share.min.record.lock.duration.ms", 1000)
        .start()?;
    a_job_is_retried_given_up_redriven_and_accepted(&node)?;
    a_waiting_take_holds_up_no_other_request(&node)?;
    a_verdict_has_a_reason_a_delay_or_a_result(&node)?;
    a_take_ends_jobs_and_gets_the_next(&node)?;
    concurrent_takes_get_different_jobs(&node)?;
    the_command_line_worker_says_how_its_commands_ended(&node)?;
    a_job_comes_again_when_its_lock_ends(&node)?;
    a_job_that_is_gone_cannot_be_acknowledged(&node)?;
    mistakes_are_named_and_change_nothing(&node)?;
    a_waiting_worker_does_not_revive_a_deleted_queue(&node)?;
    a_full_queue_asks_for_a_retry(&node)?;
    jobs_that_do_not_fit_into_a_take_lose_no_attempt(&node)?;
    held_jobs_use_up_nothing(&node)
}

fn a_full_queue_asks_for_a_retry(node: &Broker) -> Result<()> {
    let queue = Queue::create(node, "full", "--lock 1h")?;
    ottla(&node.bootstrap(), "config alter --topic full --set retention.bytes=1")?;
    let add = || queue.client.call("POST", "/api/v1/topics/full/records", "job").expect("the node responds");
    let rejection = wait::until("the queue is full", || Some(add()).filter(|page| page.status != 200));
    assert_fails(&rejection, 429, "retry when the workers have caught up");
    let page =
        queue.client.header("Content-Type", V2_JSON).call("POST", "/topics/full", r#"{"records": [{"value": 1}]}"#)?;
    assert_eq!(page.json()?["offsets"][0]["error_code"], 50003);
    ottla(&node.bootstrap(), "queue purge full --yes")?;
    wait::until("the queue has room", || (add().status == 200).then_some(()));
    Ok(())
}

fn jobs_that_do_not_fit_into_a_take_lose_no_attempt(node: &Broker) -> Result<()> {
    let queue = Queue::create(node, "reports", "--attempts 1 --lock 1h")?;
    ottla(&node.bootstrap(), "config alter --topic reports --set compression.type=zstd")?;
    (0..10).try_for_each(|_| queue.add("", "a".repeat(900_000)))?;

    let mut offsets = Vec::new();
    while offsets.len() < 10 {
        let taken = queue.post("/take?max=100&wait=20", "")?.json()?;
        let jobs = elements(&taken["jobs"]);
        assert!((1..=4).contains(&jobs.len()), "{} jobs after {offsets:?}", jobs.len());
        assert!(jobs.iter().all(|job| job["attempt"] == 1 && text(&job["value"]).len() == 900_000));
        offsets.extend(jobs.iter().map(|job| number(&job["offset"])));
    }
    assert_eq!(offsets, Vec::from_iter(0..10));
    Ok(())
}

fn a_job_is_retried_given_up_redriven_and_accepted(node: &Broker) -> Result<()> {
    let queue = Queue::create(node, "mail", "--backoff 1h --lock 1h")?;
    queue.add("?header=ottla-delay-ms:3600000", "later")?;
    queue.add("?key=ada&header=kind:welcome", b"\xff")?;
    queue.wait_for(json!({ "waiting": 1, "delayed": 1, "active": 0 }));

    let (began_at, job) = (now_ms(), queue.take()?);
    let expected = json!(["ada", "/w==", [{ "key": "kind", "value": "welcome" }], 1, 3_600_000]);
    assert_eq!(json!([job["key"], job["value_base64"], job["headers"], job["attempt"], job["lock_ms"]]), expected);
    assert!((began_at..=now_ms()).contains(&(number(&job["locked_until"]) - 3_600_000)), "{job}");
    let end_of_lock = || Some(number(&queue.get("/open").ok()?["items"][0]["until"]));
    let first_end = end_of_lock();
    wait::until("a renewal moves the end of the lock", || {
        let lock = queue.end(&job, "renew").and_then(|page| page.json()).expect("the job is held");
        assert!(number(&lock["locked_until"]) >= number(&job["locked_until"]));
        end_of_lock().filter(|end| Some(end - 50) > first_end)
    });

    assert_eq!(queue.end(&job, "release")?.json()?, json!({ "partition": 0, "offset": 1 }));
    assert_fails(&queue.end(&job, "accept")?, 409, "no longer valid");
    assert_eq!(queue.post("/retry?dry_run=true", "")?.json()?, json!({ "jobs": 1 }));
    assert_eq!(queue.post("/take", "")?.json()?, json!({ "jobs": [] }));
    queue.post("/retry", r#"{"partition": 0, "offset": 1}"#)?.json()?;
    let again = queue.take()?;
    assert_eq!((place(&again), number(&again["attempt"])), ((0, 1), 2));
    assert_fails(&queue.end(&job, "accept")?, 409, "no longer valid");

    queue.end(&again, "reject")?.json()?;
    queue.wait_for(json!({ "dead": 1, "dying": 0, "waiting": 0 }));
    let dead = queue.get("/dead")?["items"][0].take();
    assert_eq!(json!([dead["offset"], dead["attempts"], dead["record"]["key"]]), json!([1, 2, "ada"]));
    let letter = dead["letter"].to_string();
    assert_eq!(queue.post("/redrive?dry_run=true", &letter)?.json()?, json!({ "jobs": 1, "outcome": null }));
    assert_eq!(queue.post("/redrive", &letter)?.json()?["outcome"]["reopened"], 1);
    assert_fails(&queue.post("/redrive", &letter)?, 404, "no dead job");
    let last = queue.take()?;
    assert_eq!((place(&last), number(&last["attempt"])), ((0, 1), 1));
    queue.end(&last, "accept")?.json()?;

    let described = queue.wait_for(json!({ "waiting": 0, "active": 0, "retrying": 0, "delayed": 1, "dead": 0 }));
    assert_eq!(described["totals"]["attempts"][0], 1);
    assert_eq!(elements(&described["processing"]).iter().map(|it| number(&it["jobs"])).sum::<i64>(), 1);
    for (series, value) in [
        (r#"ottla_queue_jobs{…,state="delayed"}"#, 1),
        (r#"ottla_queue_deliveries_total{…}"#, 3),
        (r#"ottla_queue_attempts_total{…,result="released"}"#, 1),
        (r#"ottla_queue_accepted_jobs_total{…,attempt="1"}"#, 1),
        (r#"ottla_queue_failed_jobs_total{…,fate="dead_lettered"}"#, 1),
        (r#"ottla_queue_processing_duration_seconds_count{…}"#, 1),
    ] {
        let line = format!("\n{series} {value}\n").replace('…', r#"group="mail",topic="mail",partition="0""#);
        wait::until(&line, || queue.client.get("/metrics").ok().filter(|page| page.body.contains(&line)));
    }

    assert_eq!(queue.client.get("/api/v1/groups/mail")?.json()?["group_type"], "share");
    for path in ["/groups", "/group?id=mail", "/topics/mail"] {
        assert_eq!(queue.client.get(path)?.status, 200, "{path}");
    }
    assert_fails(&queue.client.call("POST", "/api/v1/groups/mail/reset", r#"{"to": "end"}"#)?, 409, "share group");
    Ok(())
}

fn a_waiting_take_holds_up_no_other_request(node: &Broker) -> Result<()> {
    let queue = Queue::create(node, "polled", "--lock 1h")?;
    queue.add("", "held")?;
    let held = queue.take()?;
    let (mut patient, mut gone) = (queue.client.connect()?, queue.client.connect()?);
    for connection in [&mut gone, &mut patient] {
        connection.send("POST", "/api/v1/queues/polled/take?wait=60", "")?;
    }
    queue.end(&held, "renew")?.json()?;
    drop(gone);
    assert_eq!(statuses(&queue.exchange("?wait=60", &[verdict(&held, "accept")])?), [200]);
    queue.add("", "awaited")?;
    assert_eq!(patient.receive()?.json()?["jobs"][0]["value"], "awaited");
    Ok(())
}

fn a_verdict_has_a_reason_a_delay_or_a_result(node: &Broker) -> Result<()> {
    let queue = Queue::create(node, "noted", "--backoff 1h --lock 1h")?;
    queue.add_many(2, None)?;
    let (first, second) = (queue.take()?, queue.take()?);
    assert_eq!(json!([first["id"], first["attempts_max"]]), json!(["noted:0:0", 5]));
    assert_fails(&queue.end_with(&first, "release", json!({ "delay_ms": 2_592_000_001_u64 }))?, 400, "30 days");
    assert_fails(&queue.end_with(&first, "accept", json!({ "reason": "none" }))?, 400, "unknown field");

    queue.end_with(&first, "release", json!({ "reason": "busy", "delay_ms": 0 }))?.json()?;
    let again = queue.take()?;
    assert_eq!(queue.get("/jobs/0/0")?["reason"], "busy");
    queue.end_with(&again, "accept", json!({ "result": "sent" }))?.json()?;
    assert_eq!(queue.get("/jobs/0/0")?["result"], "sent");
    queue.end_with(&second, "reject", json!({ "reason": "x".repeat(5000) }))?.json()?;
    assert_eq!(queue.get("/jobs/0/1")?["reason"], "x".repeat(4093) + "…");
    Ok(())
}

fn a_take_ends_jobs_and_gets_the_next(node: &Broker) -> Result<()> {
    let queue = Queue::create(node, "chained", "--backoff 0s --lock 1h")?;
    queue.add_many(3, None)?;
    let (a, b) = (queue.take()?, queue.take()?);
    let with_result = json!({ "receipt": a["receipt"], "verdict": "accept", "result": "done" });
    let taken = queue
        .exchange("?max=3", &[with_result, verdict(&json!({ "receipt": "?" }), "accept"), verdict(&b, "release")])?;
    assert_eq!(statuses(&taken), [200, 400, 200]);
    let [b_again, c] = elements(&taken["jobs"]) else { panic!("{taken}") };
    assert_eq!(json!([b_again["offset"], b_again["attempt"], c["offset"]]), json!([1, 2, 2]));
    assert_eq!(queue.get("/jobs/0/0")?["result"], "done");

    // The job is held again, but not for the old receipt.
    let renewed = queue.exchange("?max=0", &[verdict(&b, "accept"), verdict(b_again, "renew")])?;
    assert_eq!((statuses(&renewed), number(&renewed["acknowledged"][1]["lock_ms"])), (vec![409, 200], 3_600_000));
    assert_eq!(statuses(&queue.exchange("", &[verdict(b_again, "accept"), verdict(b_again, "accept")])?), [200, 409]);

    let failed = queue.exchange("?group=typo", &[verdict(c, "accept")])?;
    assert_eq!((statuses(&failed), number(&failed["take_failure"]["status"])), (vec![200], 404));
    queue.wait_for(json!({ "waiting": 0, "active": 0, "retrying": 0 }));
    Ok(())
}

fn concurrent_takes_get_different_jobs(node: &Broker) -> Result<()> {
    let queue = Queue::create(node, "shared", "--lock 1h")?;
    queue.add_many(16, None)?;
    let first = queue.post("/take?max=8&wait=20", "")?.json()?;
    let mut connections = Vec::new();
    for job in elements(&first["jobs"]) {
        let mut connection = queue.client.connect()?;
        let body = json!({ "acknowledge": [verdict(job, "accept")] });
        connection.send("POST", "/api/v1/queues/shared/take", body.to_string())?;
        connections.push(connection);
    }
    let mut offsets = BTreeSet::new();
    for connection in &mut connections {
        let taken = connection.receive()?.json()?;
        assert_eq!((statuses(&taken), elements(&taken["jobs"]).len()), (vec![200], 1));
        offsets.insert(number(&taken["jobs"][0]["offset"]));
    }
    assert_eq!(offsets, BTreeSet::from_iter(8..16));
    Ok(())
}

fn the_command_line_worker_says_how_its_commands_ended(node: &Broker) -> Result<()> {
    let (queue, gate) = (Queue::create(node, "run", "--backoff 1h --lock 1h")?, tempfile::tempdir()?);
    let work = |options: &str| {
        let line = format!("queue work run --bootstrap-server {} {options} -- sh", node.bootstrap());
        OttlaCli::offline().run(&Vec::from_iter(line.split(' ')), b"")
    };
    // The background process keeps standard error open until the test ends.
    let background = format!("while [ -d {} ]; do sleep 0.1; done >/dev/null &", gate.path().display());
    queue.add("", format!("{background} seq 5000 >&2; exit 3"))?;
    queue.add("", "printf 42")?;
    work("--max-jobs 2 --results results")?;
    let failed = queue.get("/jobs/0/0")?;
    let reason = text(&failed["reason"]);
    assert!(reason.starts_with("exit code 3: …") && reason.ends_with("\n4999\n5000"), "{reason}");
    assert_eq!(queue.get("/jobs/0/1")?["result"], "42");

    queue.add("", "exec sleep 600")?;
    work("--max-jobs 1 --job-timeout 50ms")?;
    let slow = queue.get("/jobs/0/2")?;
    assert_eq!(json!([slow["state"], slow["reason"]]), json!(["retrying", "timed out after 50 ms"]));
    Ok(())
}

fn a_job_comes_again_when_its_lock_ends(node: &Broker) -> Result<()> {
    let queue = Queue::create(node, "slow", "--lock 1s --backoff 0s --attempts 2")?;
    queue.add("", "forgotten")?;
    let (first, second) = (queue.take()?, queue.take()?);
    assert_eq!((place(&second), number(&second["attempt"])), (place(&first), 2));
    assert_eq!(json!([first["isolate"], second["isolate"]]), json!([false, true]));
    assert_eq!(queue.end(&first, "accept")?.status, 409);
    Ok(())
}

fn a_job_that_is_gone_cannot_be_acknowledged(node: &Broker) -> Result<()> {
    let queue = Queue::create(node, "gone", "--lock 1h")?;
    queue.add_many(2, None)?;
    let old = queue.take()?;
    let purged = queue.take()?;
    ottla(&node.bootstrap(), "queue purge gone --yes")?;
    for verb in ["renew", "accept"] {
        assert_fails(&queue.end(&purged, verb)?, 409, "does not hold");
    }

    ottla(&node.bootstrap(), "topic delete gone")?;
    Queue::create(node, "gone", "--lock 1h")?.add("", "new")?;
    let new = queue.take()?;
    assert_eq!(place(&new), place(&old));
    assert_ne!(new["topic_id"], old["topic_id"]);
    assert_fails(&queue.end(&old, "accept")?, 409, "has been deleted");
    queue.end(&new, "accept")?.json().map(drop)
}

fn mistakes_are_named_and_change_nothing(node: &Broker) -> Result<()> {
    let queue = Queue::create(node, "strict", "--lock 1h")?;
    queue.add("", "held")?;
    queue.add("", "waiting")?;
    let job = queue.take()?;
    for (path, body, status, words) in [
        ("/take?group=typo", "", 404, "not a queue of group typo"),
        ("/take?gruop=a", "", 400, "unknown field"),
        ("/take?max=0", "", 400, "max must be"),
        ("/take?max=101", "", 400, "max must be"),
        ("/take?wait=NaN", "", 400, "wait must be"),
        ("/take", r#"{"max": 2}"#, 400, "unknown field"),
        ("/retry?dryrun=true", "", 400, "the only parameters"),
        ("/retry", r#"{"offset": 0}"#, 400, "partition and offset"),
        ("/retry", r#"{"partition": 0, "offset": 9}"#, 404, "offset 9"),
        ("/redrive", r#"{"partition": 0, "offset": -1}"#, 400, "partition and offset"),
        ("/redrive", r#"{"partition": 0, "offset": 9}"#, 404, "no dead job"),
        ("/redrive", r#"{"partition": 7, "offset": 0}"#, 404, "7"),
    ] {
        assert_fails(&queue.post(path, body)?, status, words);
    }
    assert_fails(&queue.client.call("POST", "/api/v1/queues/missing/take", "")?, 404, "40401");
    assert_fails(&queue.end(&job, "accept?dry_run=true")?, 400, "no parameters");
    assert_fails(&queue.end(&json!({ "receipt": "null" }), "accept")?, 400, "not the receipt");
    assert_fails(&queue.client.get("/api/v1/queues/strict?group=typo")?, 404, "not a queue");
    let malformed = queue.client.call("POST", "/api/v1/topics/strict/records?header=ottla-delay-ms:soon", "x")?;
    assert_fails(&malformed, 400, "ottla-delay-ms");
    queue.wait_for(json!({ "waiting": 1, "active": 1 }));
    Ok(())
}

/// A queue that began anew would deliver its finished jobs again.
fn a_waiting_worker_does_not_revive_a_deleted_queue(node: &Broker) -> Result<()> {
    let queue = Queue::create(node, "deleted", "--lock 1h")?;
    queue.add("", "finished")?;
    queue.end(&queue.take()?, "accept")?.json()?;
    let mut waiting = queue.client.connect()?;
    waiting.send("POST", "/api/v1/queues/deleted/take?wait=60", "")?;
    ottla(&node.bootstrap(), "group delete deleted")?;
    let page = waiting.receive()?;
    assert!(page.status == 404 || page.json()? == json!({ "jobs": [] }), "{page:?}");
    assert_fails(&queue.post("/take", "")?, 404, "not a queue");
    Ok(())
}

fn held_jobs_use_up_nothing(node: &Broker) -> Result<()> {
    let queue = Queue::create(node, "crowded", "--lock 1h")?;
    queue.add_many(300, None)?;
    (0..300).try_for_each(|_| queue.take().map(drop))?;
    assert_eq!(Queue { name: "strict", ..queue }.take()?["value"], "waiting");
    Ok(())
}

#[test]
fn a_node_hands_out_the_jobs_of_all_leaders_and_its_receipts_outlast_one() -> Result<()> {
    let mut cluster = ClusterPlan::combined(3)
        .with_admin_pages()
        .setting("console.access", "open")
        .setting("offsets.topic.num.partitions", 1)
        .setting("share.coordinator.state.topic.num.partitions", 3)
        .start()?;
    Queue::create(cluster.node(1), "mail", "--partitions 3 --replication-factor 3 --lock 1h")?;
    cluster.wait_until_in_sync("mail");
    let victim = cluster.leader("mail", 0);
    let [queue, other] =
        [0, 1].map(|step| Queue { client: client_of(cluster.node((victim + step) % 3 + 1)), name: "mail" });
    (0..3).try_for_each(|partition| queue.add_many(2, Some(partition)))?;

    let jobs = (0..6).map(|_| queue.take()).collect::<Result<Vec<Value>>>()?;
    assert_eq!(BTreeSet::from_iter(jobs.iter().map(place)).len(), 6);
    assert!(jobs.iter().all(|job| job["attempt"] == 1), "a take has acquired more than it returned: {jobs:?}");
    other.end(&jobs[0], "renew")?.json()?;
    other.wait_for(json!({ "active": 6 }));

    cluster.node(victim).kill()?;
    for job in &jobs {
        let page =
            wait::until("the leader responds", || queue.end(job, "accept").ok().filter(|page| page.status != 503));
        // An attempt in doubt may have succeeded.
        assert!(matches!(page.status, 200 | 409), "{page:?}");
    }
    other.wait_for(json!({ "active": 0, "waiting": 0, "retrying": 0, "unavailable_partitions": [] }));
    Ok(())
}

pub(super) fn verdict(job: &Value, verdict: &str) -> Value {
    json!({ "receipt": job["receipt"], "verdict": verdict })
}

pub(super) fn statuses(taken: &Value) -> Vec<i64> {
    elements(&taken["acknowledged"]).iter().map(|outcome| number(&outcome["status"])).collect()
}

impl Queue {
    pub(super) fn create(node: &Broker, name: &'static str, options: &str) -> Result<Queue> {
        ottla(&node.bootstrap(), &format!("queue create {name} {options}"))?;
        Ok(Queue { client: client_of(node), name })
    }

    pub(super) fn add(&self, query: &str, value: impl AsRef<[u8]>) -> Result<()> {
        self.client.call("POST", &format!("/api/v1/topics/{}/records{query}", self.name), value)?.json().map(drop)
    }

    pub(super) fn add_many(&self, count: usize, partition: Option<i32>) -> Result<()> {
        let records = json!({ "records": vec![json!({ "value": 1, "partition": partition }); count] }).to_string();
        self.client
            .header("Content-Type", V2_JSON)
            .call("POST", &format!("/topics/{}", self.name), records)?
            .json()
            .map(drop)
    }

    pub(super) fn get(&self, rest: &str) -> Result<Value> {
        self.client.get(&format!("/api/v1/queues/{}{rest}", self.name))?.json()
    }

    pub(super) fn post(&self, rest: &str, body: &str) -> Result<Page> {
        self.client.call("POST", &format!("/api/v1/queues/{}{rest}", self.name), body)
    }

    /// Waits for exactly one job.
    pub(super) fn take(&self) -> Result<Value> {
        let mut taken = self.post("/take?wait=20", "")?.json()?;
        assert_eq!(elements(&taken["jobs"]).len(), 1, "{taken}");
        Ok(taken["jobs"][0].take())
    }

    pub(super) fn end(&self, job: &Value, verb: &str) -> Result<Page> {
        self.client.call("POST", &format!("/api/v1/receipts/{}/{verb}", text(&job["receipt"])), "")
    }

    /// Sends the body as `curl -d` does.
    pub(super) fn end_with(&self, job: &Value, verb: &str, body: Value) -> Result<Page> {
        let client = self.client.header("Content-Type", "application/x-www-form-urlencoded");
        client.call("POST", &format!("/api/v1/receipts/{}/{verb}", text(&job["receipt"])), body.to_string())
    }

    /// A take with acknowledgements.
    pub(super) fn exchange(&self, query: &str, verdicts: &[Value]) -> Result<Value> {
        self.post(&format!("/take{query}"), &json!({ "acknowledge": verdicts }).to_string())?.json()
    }

    /// Returns the description once it has all `fields`.
    #[track_caller]
    pub(super) fn wait_for(&self, fields: Value) -> Value {
        let fits = |queue: &Value| fields.as_object().into_iter().flatten().all(|(name, value)| queue[name] == *value);
        let found = wait::for_up_to(wait::TIMEOUT, || self.get("").ok().filter(fits));
        found.unwrap_or_else(|| panic!("expected {fields} in {:?}", self.get("")))
    }
}
