//! Priorities, ids, deferrals, progress and results of single jobs, over HTTP and on the command line.

use std::thread;

use anyhow::Result;
use serde_json::{Value, json};
use testkit::{Broker, wait};

use super::queues::{Queue, statuses};
use super::support::{assert_fails, elements, number, open_node, ottla, text};

#[test]
fn jobs_have_priorities_ids_and_progress() -> Result<()> {
    let mut node = open_node()?.setting("share.coordinator.state.topic.num.partitions", 1).start()?;
    an_urgent_job_passes_a_backlog(&mut node)?;
    deleted_jobs_with_a_priority_count_as_lost(&node)?;
    a_take_obeys_the_priorities_of_its_topics(&node)?;
    an_id_is_unique_for_as_long_as_its_user_says(&node)?;
    one_of_many_adders_gets_an_id(&node)?;
    a_job_is_deferred_watched_and_awaited(&node)?;
    a_take_with_an_id_can_be_repeated(&node)?;
    a_schedule_skips_its_ticks_while_its_job_waits(&node)
}

fn an_urgent_job_passes_a_backlog(node: &mut Broker) -> Result<()> {
    let queue = Queue::create(node, "ranked", "--lock 1h")?;
    for _ in 0..10 {
        add(&queue, &vec![json!({ "value": "bulk", "priority": 200 }); 1000])?;
    }
    ottla(&node.bootstrap(), "queue add ranked --priority 7 sooner")?;
    assert_eq!(queue.take()?["value"], "sooner");

    add(&queue, &[json!({ "value": "seventh", "priority": 7 }), json!({ "value": "plain" })])?;
    node.kill()?;
    node.start()?;
    let queue = Queue::create(node, "ranked", "--lock 1h")?;
    queue.post("/jobs/0/0/cancel", "")?.json()?;
    assert_eq!([queue.take()?, queue.take()?, queue.take()?].map(|job| number(&job["offset"])), [10_002, 10_001, 1]);

    let described = queue.wait_for(json!({ "waiting": 9998, "active": 4 }));
    assert_eq!(described["partitions"][0]["start_offset"], 1);
    assert_eq!(queue.get("/jobs?limit=1")?["items"][0]["offset"], 2);
    Ok(())
}

fn deleted_jobs_with_a_priority_count_as_lost(node: &Broker) -> Result<()> {
    let queue = Queue::create(node, "cut", "--lock 1h")?;
    add(&queue, &[3, 3, 3, 0].map(|priority| json!({ "value": "", "priority": priority })))?;
    assert_eq!(queue.take()?["offset"], 3);
    ottla(&node.bootstrap(), "topic delete-records cut --partition 0 --before 2 --yes")?;
    assert_eq!(queue.wait_for(json!({ "waiting": 1 }))["totals"]["lost"], 2);
    assert_eq!(queue.take()?["offset"], 2);
    Ok(())
}

fn a_take_obeys_the_priorities_of_its_topics(node: &Broker) -> Result<()> {
    for topic in ["later", "urgent"] {
        Queue::create(node, topic, "--group both --lock 1h")?.add_many(2, None)?;
    }
    ottla(&node.bootstrap(), "config alter --group both --set share.topic.priorities=urgent,later")?;
    let queue = Queue { name: "later,urgent", ..Queue::create(node, "later", "--group both")? };
    let take = || Ok(text(&queue.post("/take?group=both&wait=20", "")?.json()?["jobs"][0]["id"]).to_owned());
    assert_eq!((0..3).map(|_| take()).collect::<Result<Vec<_>>>()?, ["urgent:0:0", "urgent:0:1", "later:0:0"]);
    assert_fails(&queue.post("/take", "")?, 400, "needs a group");
    Ok(())
}

fn an_id_is_unique_for_as_long_as_its_user_says(node: &Broker) -> Result<()> {
    let queue = Queue::create(node, "named", "--lock 1h")?;
    let add_until = |field: &str, until: Value| {
        let added = add(&queue, &[json!({ "value": "", "id": "a/b", field: until })])?;
        anyhow::Ok((number(&added[0]["offset"]), added[0]["duplicate"] == true))
    };
    assert_eq!(
        [add_until("unique_until", json!("end"))?, add_until("unique_until", json!("end"))?],
        [(0, false), (0, true)]
    );
    queue.end(&queue.take()?, "accept")?.json()?;
    assert_eq!(
        [add_until("unique_until", json!("removal"))?, add_until("unique_ms", json!(3_600_000))?],
        [(0, true); 2]
    );
    assert_eq!(add_until("unique_until", json!("end"))?, (1, false));

    queue.end(&queue.take()?, "accept")?.json()?;
    ottla(&node.bootstrap(), "queue remove named:0:1")?;
    let again = ottla(&node.bootstrap(), "queue add named --id a/b --unique-until removal again")?;
    let repeat = ottla(&node.bootstrap(), "queue add named --id a/b --unique-for 1h repeat")?;
    assert_eq!([&*again, &*repeat], ["added job named:0:2\n", "added nothing: job named:0:2 has this id\n"]);

    assert_eq!(queue.get("/job?id=a%2Fb")?["record"]["value"], "again");
    assert!(ottla(&node.bootstrap(), "queue job named --id a/b")?.starts_with("job named:0:2: waiting"));
    assert_fails(&queue.client.get("/api/v1/queues/named/job?id=other")?, 404, "no job with the id");
    Ok(())
}

fn one_of_many_adders_gets_an_id(node: &Broker) -> Result<()> {
    let queue = &Queue::create(node, "raced", "--partitions 3 --lock 1h")?;
    let jobs =
        &Vec::from_iter((0..20).map(|id| json!({ "value": "", "id": (id % 10).to_string(), "unique_until": "end" })));
    let added = thread::scope(|scope| {
        let adders = Vec::from_iter((0..8).map(|_| scope.spawn(|| add(queue, jobs))));
        adders.into_iter().map(|adder| adder.join().expect("the adder has not panicked")).collect::<Result<Vec<_>>>()
    })?;

    assert_eq!(added.iter().flatten().filter(|job| job["duplicate"] == false).count(), 10);
    assert!(added.iter().all(|all| (0..20).all(|index| all[index]["id"] == added[0][index % 10]["id"])), "{added:?}");
    (0..10).try_for_each(|_| queue.take().map(drop))?;
    assert_eq!(queue.post("/take", "")?.json()?, json!({ "jobs": [] }));
    Ok(())
}

fn a_job_is_deferred_watched_and_awaited(node: &Broker) -> Result<()> {
    let queue = Queue::create(node, "watched", "--attempts 2 --backoff 0s --lock 1h")?;
    queue.add("", "job")?;
    let cursor = text(&queue.get("/changes")?["cursor"]).to_owned();
    queue.end_with(&queue.take()?, "defer", json!({ "delay_ms": 3_600_000 }))?.json()?;
    assert_eq!(queue.get("/jobs/0/0")?["state"], "delayed");
    queue.post("/jobs/0/0/promote", "")?.json()?;
    queue.end(&queue.take()?, "release")?.json()?;
    let job = queue.take()?;
    assert_eq!(json!([job["attempt"], job["isolate"]]), json!([2, false]));

    queue.end_with(&job, "renew", json!({ "progress": "40" }))?.json()?;
    assert_eq!(queue.get(&format!("/changes?cursor={cursor}&wait=20"))?["items"][0]["progress"], "40");

    let mut waiting = queue.client.connect()?;
    waiting.send("GET", "/api/v1/queues/watched/jobs/0/0?wait=60", "")?;
    assert_eq!(
        queue.end_with(&job, "accept", json!({ "result": "x".repeat(5000) }))?.json()?["result_truncated"],
        true
    );
    let ended = waiting.receive()?.json()?;
    assert_eq!(json!([ended["state"], ended["result_truncated"]]), json!(["completed", true]));
    Ok(())
}

fn a_take_with_an_id_can_be_repeated(node: &Broker) -> Result<()> {
    for (name, partitions) in [("repeated", 1), ("repeated-wide", 3)] {
        let queue = Queue::create(node, name, &format!("--partitions {partitions} --lock 1h"))?;
        (0..partitions).try_for_each(|partition| queue.add_many(6 / partitions as usize, Some(partition)))?;
        let take = |query: &str| {
            let taken = queue.post(&format!("/take?worker=ann&{query}"), "")?.json()?;
            let mut jobs = Vec::from_iter(elements(&taken["jobs"]).iter().map(|job| text(&job["receipt"]).to_owned()));
            jobs.sort();
            anyhow::Ok(jobs)
        };
        let first = take("id=1&max=3&wait=20")?;
        assert_eq!((first.len(), take("id=1&max=3")?, take("id=1&max=0")?), (3, first.clone(), first.clone()));
        assert!(take("id=2&max=3")?.iter().all(|receipt| !first.contains(receipt)));

        let accepted =
            queue.exchange("?id=1&max=0&worker=ann", &[json!({ "receipt": first[0], "verdict": "accept" })])?;
        assert_eq!((statuses(&accepted), elements(&accepted["jobs"]).len()), (vec![200], 2));
        assert_eq!(queue.wait_for(json!({ "workers": 1 }))["http_workers"][0]["name"], "ann");
    }
    Ok(())
}

fn a_schedule_skips_its_ticks_while_its_job_waits(node: &Broker) -> Result<()> {
    let queue = Queue::create(node, "ticking", "--lock 1h")?;
    ottla(&node.bootstrap(), "queue schedule ticking sync --every 1s --priority 3 --skip-if-waiting")?;
    wait::until("two ticks have passed", || {
        let schedule = queue.get("/schedules").ok()?["items"][0].take();
        (schedule["next_tick"].as_i64()? > schedule["last_tick"].as_i64()? + 2000).then_some(())
    });
    queue.wait_for(json!({ "waiting": 1 }));
    assert_eq!([queue.take()?, queue.take()?].map(|job| number(&job["offset"])), [0, 1]);
    Ok(())
}

fn add(queue: &Queue, jobs: &[Value]) -> Result<Vec<Value>> {
    Ok(elements(&queue.post("/jobs", &json!({ "jobs": jobs }).to_string())?.json()?["jobs"]).to_vec())
}
