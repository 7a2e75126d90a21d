//! A program that has only HTTP creates a queue, adds, finds, cancels and schedules jobs, and pauses the queue.

use anyhow::Result;
use serde_json::{Value, json};
use testkit::{HttpClient, Page, wait};

use super::support::{assert_fails, client_of, elements, number, open_node, text};

const HOUR_MS: i64 = 3_600_000;

/// The routes below the path of one queue.
struct Queue<'a> {
    client: &'a HttpClient,
    name: &'static str,
}

#[test]
fn a_program_manages_its_jobs_over_http() -> Result<()> {
    let node = open_node()?.setting("share.coordinator.state.topic.num.partitions", 1).start()?;
    let client = &client_of(&node);
    wait::until("the console is up", || client.get("/api/v1/topics").ok()?.json().ok());
    creating_changes_only_the_named_settings(Queue { client, name: "settings" })?;
    jobs_are_listed_promoted_and_cancelled(Queue::create(client, "listed")?)?;
    a_dead_job_has_its_reason(Queue::create(client, "failing")?)?;
    a_paused_queue_delivers_nothing(Queue::create(client, "paused")?)?;
    a_schedule_adds_jobs_until_it_is_deleted(Queue::create(client, "scheduled")?)?;
    mistakes_are_named_and_add_nothing(Queue::create(client, "strict")?)
}

fn creating_changes_only_the_named_settings(queue: Queue<'_>) -> Result<()> {
    let settings = json!({ "attempts": 1, "rate": { "max": 10, "window_ms": 60_000 }, "order_by_key": true });
    assert_eq!(queue.call("PUT", "?dry_run=true", &settings)?.json()?, Value::Null);
    assert_fails(&queue.add(json!([{ "value": "early" }]))?, 404, "40401");
    assert_eq!(queue.call("PUT", "", &settings)?.json()?["created"], true);

    let again = queue.call("PUT", "", &json!({ "backoff_ms": 50 }))?.json()?;
    let names = ["attempts", "rate_max", "rate_window_ms", "order_by_key", "backoff_ms"];
    assert_eq!(json!(names.map(|name| &again["settings"][name])), json!([1, 10, 60_000, true, 50]));
    assert_eq!(again["created"], false);
    Ok(())
}

fn jobs_are_listed_promoted_and_cancelled(queue: Queue<'_>) -> Result<()> {
    let jobs = json!([
        { "value": "later", "delay_ms": HOUR_MS, "key": "ada", "headers": [{ "key": "kind", "value": "welcome" }] },
        { "value": "first", "unique": "once" },
        { "value": "second" },
        { "value": "repeat", "unique": "once" },
    ]);
    let added = queue.add(jobs)?.json()?;
    assert_eq!(added["jobs"][1], json!({ "id": "listed:0:1", "partition": 0, "offset": 1, "duplicate": false }));
    assert_eq!(column(&added["jobs"], "duplicate"), [false, false, false, true]);

    let first = queue.get("/jobs?limit=1")?;
    let second = queue.get(&format!("/jobs?limit=1&cursor={}", text(&first["cursor"])))?;
    assert_eq!([&first, &second].map(|page| &page["items"][0]["record"]["value"]), ["first", "second"]);
    assert_eq!(queue.get("/jobs")?["cursor"], Value::Null);
    let delayed = queue.get("/jobs/0/0")?;
    assert_eq!(queue.get("/jobs?state=delayed")?["items"], json!([delayed]));
    assert_eq!(number(&delayed["until"]), number(&delayed["record"]["timestamp"]) + HOUR_MS);
    assert_eq!(delayed["record"]["headers"][0], json!({ "key": "kind", "value": "welcome" }));

    let state_after = |path: &str| anyhow::Ok(queue.post(path)?.json()?["state"].take());
    assert_eq!(state_after("/jobs/0/0/cancel?dry_run=true")?, "delayed");
    assert_eq!(state_after("/jobs/0/0/promote")?, "waiting");
    for path in ["/jobs/0/1/cancel", "/jobs/0/1/cancel", "/jobs/0/2/cancel"] {
        assert_eq!(state_after(path)?, "cancelled");
    }
    assert_eq!(queue.take()?["value"], "later");
    for path in ["/jobs/0/0/cancel?dry_run=true", "/jobs/0/0/cancel", "/jobs/0/0/promote"] {
        assert_fails(&queue.post(path)?, 409, "active");
    }
    Ok(())
}

fn a_dead_job_has_its_reason(queue: Queue<'_>) -> Result<()> {
    queue.add(json!([{ "value": "job", "attempts": 1 }]))?.json()?;
    let release = format!("/api/v1/receipts/{}/release", text(&queue.take()?["receipt"]));
    queue.client.call("POST", &release, r#"{"reason": "no such user"}"#)?.json()?;
    let job = wait::until("the job is dead", || queue.get("/jobs/0/0").ok().filter(|job| job["state"] == "dead"));
    assert_eq!(json!([job["attempts"], job["reason"]]), json!([1, "no such user"]));
    assert_eq!(column(&queue.get("/dead")?["items"], "worker_reason"), ["no such user"]);
    Ok(())
}

fn a_paused_queue_delivers_nothing(queue: Queue<'_>) -> Result<()> {
    queue.post("/pause?dry_run=true")?.json()?;
    assert_eq!(queue.get("")?["paused"], false);
    assert_eq!(queue.post("/pause")?.json()?["paused"], true);
    queue.add(json!([{ "value": "held back" }]))?.json()?;
    assert_eq!(queue.post("/take")?.json()?["jobs"], json!([]));
    assert_eq!(queue.get("")?["paused"], true);
    assert_eq!(queue.post("/resume")?.json()?["paused"], false);
    assert_eq!(queue.take()?["value"], "held back");
    Ok(())
}

fn a_schedule_adds_jobs_until_it_is_deleted(queue: Queue<'_>) -> Result<()> {
    let schedule = json!({ "every_ms": 1000, "value": "tick", "headers": [{ "key": "kind", "value": "digest" }] });
    assert!(queue.call("PUT", "/schedules/often?dry_run=true", &schedule)?.json()?["next_tick"].is_i64());
    assert_eq!(queue.get("/schedules")?["items"], json!([]));
    assert_eq!(queue.call("PUT", "/schedules/often", &schedule)?.json()?["headers"], schedule["headers"]);
    let job = queue.take()?;
    assert_eq!([&job["key"], &job["value"]], ["often", "tick"]);

    let delete = |path| queue.call("DELETE", path, &json!({}));
    delete("/schedules/often?dry_run=true")?.json()?;
    assert_eq!(column(&queue.get("/schedules")?["items"], "name"), ["often"]);
    assert_eq!(delete("/schedules/often")?.json()?["every_ms"], 1000);
    assert_fails(&delete("/schedules/often")?, 404, "often");
    Ok(())
}

fn mistakes_are_named_and_add_nothing(queue: Queue<'_>) -> Result<()> {
    for (method, path, body, status, words) in [
        ("PUT", "", json!({ "attempts": 0 }), 400, "at least 1"),
        ("PUT", "", json!({ "backoff": 1 }), 400, "backoff_ms"),
        ("POST", "/jobs?dry_run=true", json!({ "jobs": [{ "value": "" }] }), 400, "only parameter"),
        ("POST", "/jobs", json!({ "jobs": [{ "value": "", "delay_ms": 9000 * HOUR_MS }] }), 400, "delay"),
        ("GET", "/jobs?state=dead", json!({}), 400, "delayed"),
        ("GET", "/jobs?cursor=x", json!({}), 400, "cursor"),
        ("GET", "/jobs/0/7", json!({}), 404, "strict:0:7"),
        ("GET", "/jobs/0/-1", json!({}), 400, "negative"),
        ("POST", "/jobs/3/0/cancel", json!({}), 404, "40402"),
        ("POST", "/pause?group=typo", json!({}), 404, "not a queue"),
        ("PUT", "/schedules/a", json!({ "cron": "0 25 * * *" }), 400, "0 25 * * *"),
        ("PUT", "/schedules/a", json!({ "cron": "0 8 * * *", "zone": "Mars" }), 400, "Mars"),
    ] {
        assert_fails(&queue.call(method, path, &body)?, status, words);
    }
    assert_eq!(queue.get("")?["partitions"][0]["end_offset"], 0);

    queue.client.call("POST", "/api/v1/topics", r#"{"topic": "plain"}"#)?.json()?;
    let plain = Queue { name: "plain", ..queue };
    assert_fails(&plain.add(json!([{ "value": "", "delay_ms": 1 }]))?, 409, "queue.headers");
    Ok(())
}

/// The field `name` of each of `items`.
fn column(items: &Value, name: &str) -> Vec<Value> {
    elements(items).iter().map(|item| item[name].clone()).collect()
}

impl<'a> Queue<'a> {
    fn create(client: &'a HttpClient, name: &'static str) -> Result<Queue<'a>> {
        let queue = Queue { client, name };
        queue.call("PUT", "", &json!({ "lock_ms": 60_000 }))?.json()?;
        Ok(queue)
    }

    fn call(&self, method: &str, rest: &str, body: &Value) -> Result<Page> {
        self.client.call(method, &format!("/api/v1/queues/{}{rest}", self.name), body.to_string())
    }

    fn get(&self, rest: &str) -> Result<Value> {
        self.client.get(&format!("/api/v1/queues/{}{rest}", self.name))?.json()
    }

    fn post(&self, rest: &str) -> Result<Page> {
        self.call("POST", rest, &json!({}))
    }

    fn add(&self, jobs: Value) -> Result<Page> {
        self.call("POST", "/jobs", &json!({ "jobs": jobs }))
    }

    /// Waits for a job.
    fn take(&self) -> Result<Value> {
        Ok(self.post("/take?wait=20")?.json()?["jobs"][0].take())
    }
}
