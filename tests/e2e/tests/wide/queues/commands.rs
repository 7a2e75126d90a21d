//! The `ottla queue` commands, against one node.

use std::io::{BufRead as _, BufReader};

use anyhow::Result;
use serde_json::{Value, json};
use testkit::{Broker, CommandOutput, HttpClient, Launcher, OttlaCli, Page, ShareSession, wait};

/// Prints its job, and fails or rejects those that ask for it.
const COMMAND: &str = r#"job=$(cat); echo "$job $OTTLA_JOB_ID $OTTLA_JOB_ATTEMPT $OTTLA_JOB_HEADER_FROM"
case $job in fail) exit 1;; reject) exit 65;; esac"#;

struct Queue {
    broker: Broker,
}

impl Queue {
    fn create() -> Result<Queue> {
        let launcher = Launcher::default()
            .setting("group.share.min.record.lock.duration.ms", 1000)
            .setting("console.access", "open");
        let queue = Queue { broker: launcher.admin()?.start()? };
        assert_eq!(queue.json("queue create mail --attempts 2 --backoff 10ms")?["created"], true);
        Ok(queue)
    }

    fn cli(&self) -> OttlaCli {
        OttlaCli::new(self.broker.bootstrap())
    }

    fn run(&self, line: &str, input: &str) -> Result<String> {
        self.cli().run(&Vec::from_iter(line.split(' ')), input.as_bytes())
    }

    fn json(&self, line: &str) -> Result<Value> {
        Ok(serde_json::from_str(&self.run(&format!("{line} --json"), "")?)?)
    }

    /// Calls a route below `/api/v1/queues/`.
    fn http(&self, method: &str, path: &str, body: Value) -> Result<Page> {
        HttpClient::new(self.broker.admin_address()).call(method, &format!("/api/v1/queues/{path}"), body.to_string())
    }

    /// The options have to come before the command.
    fn work_arguments(&self, options: &str, command: &str) -> Vec<String> {
        let line = format!("queue work mail --bootstrap-server {} {options} -- sh -c", self.broker.bootstrap());
        line.split(' ').chain([command]).map(str::to_owned).collect()
    }

    fn work(&self, options: &str, command: &str) -> Result<Vec<String>> {
        let output = OttlaCli::offline().run(&self.work_arguments(options, command), b"")?;
        let mut lines: Vec<String> = output.lines().map(|line| line.trim_end().to_owned()).collect();
        lines.sort();
        Ok(lines)
    }

    /// Waits for a line of `/metrics` that ends in `end`.
    fn await_metric(&self, end: &str) {
        wait::until(end, || {
            let page = Page::get(self.broker.admin_address(), "/metrics").ok()?;
            page.body.lines().any(|line| line.ends_with(end)).then_some(())
        });
    }

    /// Waits until the numbers of waiting, active, delayed and dead jobs are `expected`.
    fn await_counts(&self, expected: [u64; 4]) {
        wait::until(&format!("the counts {expected:?}"), || {
            let queue = self.json("queue list").expect("the node responds")[0].take();
            (["waiting", "active", "delayed", "dead"].map(|name| queue[name].as_u64()) == expected.map(Some))
                .then_some(())
        });
    }
}

#[test]
fn a_schedule_adds_its_job_without_a_client() -> Result<()> {
    let queue = Queue::create()?;
    let error = queue.run("queue schedule mail beat --every 1s --header ottla-delay-ms=soon", "").unwrap_err();
    assert!(error.to_string().contains("ottla-delay-ms needs a whole number"), "{error}");
    let set = queue.json("queue schedule mail beat ping --every 1s --header from=cron")?;
    wait::until("the first job", || {
        queue.json("queue schedule mail").expect("the node responds")[0]["last_job"].as_str().map(drop)
    });
    assert_eq!(queue.run("queue schedule mail beat --delete", "")?, "deleted schedule beat of queue mail\n");

    let jobs =
        queue.work("--exit", r#"echo "$OTTLA_JOB_HEADER_OTTLA_TICK $OTTLA_JOB_KEY $OTTLA_JOB_HEADER_FROM $(cat)""#)?;
    let (tick, rest) = jobs[0].split_once(' ').unwrap();
    assert_eq!(rest, "beat cron ping");
    assert!(tick.parse::<i64>()? >= set["next_tick"].as_i64().unwrap(), "{tick} is before the first tick of {set}");
    Ok(())
}

#[test]
fn a_topic_in_use_becomes_a_queue_only_on_request() -> Result<()> {
    let queue = Queue::create()?;
    queue.run("produce orders", "paid\nshipped\n")?;

    let refusal = queue.http("PUT", "orders", json!({"convert": false}))?;
    assert!(refusal.status == 409 && refusal.body.contains("is not a queue"), "{}", refusal.body);
    assert_eq!(queue.json("queue list")?.as_array().map(Vec::len), Some(1));

    let created = queue.json("queue create orders")?;
    assert!(created["warnings"].to_string().contains("its 2 records are jobs now"), "{created}");
    assert_eq!(queue.http("PUT", "orders", json!({"convert": false}))?.json()?["warnings"], json!([]));
    Ok(())
}

#[test]
fn the_concurrency_holds_jobs_back_and_a_drain_drops_them() -> Result<()> {
    let queue = Queue::create()?;
    queue.run("queue create mail --concurrency 2 --lock 1h", "")?;
    queue.run("queue add mail", "a\nb\nc\n")?;
    queue.run("queue add mail --priority 5", "d\ne\nf\n")?;
    queue.run("queue add mail later --delay 1d", "")?;
    queue.run("queue cancel mail:0:4", "")?;

    let taken = queue.http("POST", "mail/take?max=10&wait=10", json!({}))?.json()?;
    assert_eq!(taken["jobs"].as_array().map(Vec::len), Some(2));
    queue.await_counts([3, 2, 1, 0]);
    assert_eq!(queue.json("queue describe mail")?["prioritized"], 2);
    assert!(queue.run("queue describe mail", "")?.contains("held back: a partition runs its share"));

    assert_eq!(queue.http("POST", "mail/drain", json!({}))?.json()?, json!({"purged": 3}));
    queue.await_counts([0, 2, 1, 0]);
    assert_eq!(queue.json("queue describe mail")?["held_back"], json!([]));

    let error = queue.run("queue create wide --partitions 3 --concurrency 2", "").unwrap_err();
    assert!(error.to_string().contains("at least the number of its partitions"), "{error}");
    Ok(())
}

#[test]
fn concurrent_redrives_run_each_dead_job_once_with_or_without_its_record() -> Result<()> {
    let queue = Queue::create()?;
    queue.run("queue add mail", &"reject\n".repeat(20))?;
    queue.work("--exit --concurrency 20", COMMAND)?;
    queue.await_counts([0, 0, 0, 20]);
    queue.run("topic delete-records mail --before 10 --yes", "")?;

    let redrive = |letter| queue.http("POST", "mail/redrive", json!({"partition": 0, "offset": letter}));
    let redrive_twice = || {
        std::thread::scope(|scope| {
            let threads = Vec::from_iter((0..40).map(|call| scope.spawn(move || redrive(call / 2))));
            let pages = threads.into_iter().map(|thread| thread.join().expect("it does not panic"));
            pages.map(|page| Ok(usize::from(page?.status == 200))).sum::<Result<usize>>()
        })
    };
    assert_eq!(redrive_twice()?, 20);
    assert_eq!(queue.work("--exit --concurrency 20", "echo done")?.len(), 20);
    assert_eq!(redrive_twice()?, 0);
    queue.await_counts([0, 0, 0, 0]);
    Ok(())
}

#[test]
fn the_letters_of_a_deleted_queue_stay_as_plain_records() -> Result<()> {
    let queue = Queue::create()?;
    let kill = |count| {
        queue.run("queue add mail", &"reject\n".repeat(count))?;
        queue.work("--exit", COMMAND)
    };
    kill(3)?;
    queue.await_counts([0, 0, 0, 3]);

    queue.run("topic delete mail", "")?;
    queue.run("queue create mail", "")?;
    kill(1)?;
    queue.await_counts([0, 0, 0, 1]);

    assert_eq!(queue.json("queue redrive mail")?, json!({"reopened": 1, "copied": 0, "gone": 0}));
    assert_eq!(queue.run("consume dlq.mail --exit", "")?.lines().count(), 4);
    assert!(!queue.run("group list", "")?.contains("redrive"));
    Ok(())
}

#[test]
fn dead_jobs_are_kept_found_and_removed_alike_on_every_front() -> Result<()> {
    let queue = Queue::create()?;
    for (id, kept) in [("a", 3), ("b", 3), ("gone", 0), ("c", 3), ("d", 3), ("e", 4)] {
        queue.run(&format!("queue add mail {id} --id {id}"), "")?;
        let receipt = queue.http("POST", "mail/take?wait=10", json!({}))?.json()?["jobs"][0]["receipt"].take();
        let reject = json!({"receipt": receipt, "verdict": "reject", "reason": id, "keep": {"count": kept}});
        queue.http("POST", "mail/take?max=0", json!({"acknowledge": [reject]}))?.json()?;
        queue.json(&format!("queue job mail --id {id} --wait 10s"))?;
    }
    let dead = || -> Result<Vec<Value>> {
        let listed = queue.json("queue describe mail --dead")?;
        Ok(listed.as_array().unwrap().iter().map(|job| job["worker_reason"].clone()).collect())
    };
    assert_eq!(dead()?, ["e", "d", "c", "b"]);

    queue.run("topic delete-records mail --before end --yes", "")?;
    let job = queue.http("GET", "mail/job?id=d", json!({}))?.json()?;
    assert_eq!([&job["state"], &job["record"]["value"]], ["dead", "d"]);
    queue.http("POST", "mail/purge", json!({"dead": true, "letter": job["letter"]}))?.json()?;
    queue.run("queue remove mail:0:5", "")?;
    queue.run("topic delete-records dlq.mail --before 2 --yes", "")?;

    assert_eq!((dead()?, &queue.json("queue describe mail")?["dead"]), (vec![json!("c")], &json!(1)));
    assert_eq!(queue.json("queue redrive mail")?, json!({"reopened": 0, "copied": 1, "gone": 0}));
    queue.await_metric(r#"ottla_queue_dead_jobs{group="mail"} 0"#);
    Ok(())
}

#[test]
fn a_priority_outlasts_a_delay() -> Result<()> {
    let queue = Queue::create()?;
    for job in ["last --priority 9 --delay 1ms", "third --priority 5", "second --priority 1 --delay 1ms", "first"] {
        queue.run(&format!("queue add mail {job}"), "")?;
    }
    queue.await_counts([4, 0, 0, 0]);

    let order = OttlaCli::offline().run(&queue.work_arguments("--exit --concurrency 1", "cat; echo"), b"")?;
    assert_eq!(Vec::from_iter(order.lines()), ["first", "second", "third", "last"]);
    Ok(())
}

#[test]
fn jobs_are_worked_off_retried_given_up_and_redriven() -> Result<()> {
    let queue = Queue::create()?;
    let again = queue.json("queue create mail")?;
    assert_eq!((&again["created"], &again["settings"]["attempts"]), (&json!(false), &json!(2)));
    assert_eq!(queue.run("queue add mail --header from=shell", "good\nfail\n\nreject\n")?, "added 3 jobs to mail\n");
    assert_eq!(queue.run("queue add mail later --delay 1d", "")?, "added job mail:0:3\n");
    queue.await_counts([3, 0, 1, 0]);
    assert_eq!(queue.json("queue add mail once --unique ann")?["duplicate"], false);
    assert_eq!(queue.json("queue add mail twice --unique ann")?["duplicate"], true);

    assert_eq!(
        queue.work("--exit --concurrency 3", COMMAND)?,
        [
            "fail mail:0:1 1 shell",
            "fail mail:0:1 2 shell",
            "good mail:0:0 1 shell",
            "once mail:0:4 1",
            "reject mail:0:2 1 shell"
        ]
    );
    queue.await_counts([0, 0, 1, 2]);
    assert_eq!(queue.json("queue describe mail")?["totals"]["duplicates"], 1);
    queue.await_metric(r#"ottla_queue_dead_jobs{group="mail"} 2"#);

    let dead = queue.json("queue describe mail --dead")?;
    let failed = dead.as_array().unwrap().iter().find(|job| job["record"]["value"] == "fail").unwrap();
    assert_eq!((&failed["offset"], &failed["attempts"]), (&json!(1), &json!(2)));
    let one = format!("queue redrive mail --letter 0:{}", failed["letter"]["offset"]);
    assert_eq!(queue.run(&one, "")?, "sent 1 dead job back to queue mail\n");
    assert!(queue.run(&one, "").unwrap_err().to_string().contains("it may have been redriven"));
    queue.await_metric(r#"ottla_queue_dead_jobs{group="mail"} 1"#);
    assert_eq!(queue.work("--exit", "cat; echo \" $OTTLA_JOB_ATTEMPT\"")?, ["fail 1"]);

    assert!(queue.run("queue purge mail", "").unwrap_err().to_string().contains("add --yes"));
    assert_eq!(queue.json("queue purge mail --yes")?, json!({"purged": 1}));
    // The last dead job has to come back from its letter.
    queue.run("topic delete-records mail --before end --yes", "")?;
    assert_eq!(queue.json("queue redrive mail")?, json!({"reopened": 0, "copied": 1, "gone": 0}));
    assert!(queue.work("--exit --results done", "tr a-z A-Z")?.is_empty());
    let result: Value = serde_json::from_str(&queue.run("consume done --exit --format json", "")?)?;
    assert_eq!((&result["key"], &result["value"]), (&json!("mail:0:6"), &json!("REJECT")));
    queue.await_counts([0, 0, 0, 0]);

    assert_eq!(queue.json("group describe mail")?[0]["group_type"], "share");
    queue.run("group delete mail", "")?;
    assert_eq!(queue.json("queue list")?, json!([]));
    queue.run("queue delete mail", "")?;
    for leftovers in ["topic list", "group list"] {
        assert!(!queue.run(leftovers, "")?.contains("mail"));
    }
    Ok(())
}

#[test]
fn deleting_a_queue_keeps_what_others_use() -> Result<()> {
    let queue = Queue::create()?;
    queue.run("queue create mail --group audit --dead-letter-topic dlq.mail", "")?;
    queue.run("queue create urgent --group mail", "")?;
    let deleted_parts = |arguments: &str| -> Result<Vec<Value>> {
        let output = queue.json(&format!("queue delete {arguments}"))?;
        let deleted = output["parts"].as_array().unwrap().iter().filter(|part| part["kept_because"].is_null());
        Ok(deleted.map(|part| part["kind"].clone()).collect())
    };
    assert!(deleted_parts("urgent").is_err());
    assert!(deleted_parts("urgent --group audit --if-exists")?.is_empty());
    assert!(deleted_parts("mail")?.is_empty());
    assert_eq!(deleted_parts("urgent --group mail")?, ["topic", "group"]);
    assert_eq!(deleted_parts("mail --group audit --keep-topic")?, ["dead_letter_topic", "group"]);
    assert!(queue.run("queue add mail job --delay 1h", "").unwrap_err().to_string().contains("queue.headers"));
    assert_eq!(queue.json("queue create mail")?["settings"]["attempts"], 5);
    Ok(())
}

#[test]
fn a_redrive_goes_on_after_jobs_that_cannot_come_back() -> Result<()> {
    let queue = Queue::create()?;
    for topic in ["deleted", "compacted"] {
        queue.run(&format!("queue create {topic} --group mail"), "")?;
        queue.run(&format!("queue add {topic} --key ann job"), "")?;
        let work =
            format!("queue work {topic} --group mail --exit --bootstrap-server {} -- sh -c", queue.broker.bootstrap());
        OttlaCli::offline().run(&Vec::from_iter(work.split(' ').chain(["exit 65"])), b"")?;
    }
    queue.run("queue add mail reject", "")?;
    queue.work("--exit", COMMAND)?;
    wait::until("three dead jobs", || {
        (queue.json("queue describe mail --dead").ok()?.as_array()?.len() == 3).then_some(())
    });
    queue.run("topic delete deleted", "")?;
    queue.run("topic delete-records compacted --before end --yes", "")?;
    let compact = "config alter --topic compacted --set cleanup.policy=compact";
    assert!(queue.run(compact, "").unwrap_err().to_string().contains("would remove unfinished jobs"));
    queue.run(&format!("{compact} --set queue.headers=false --set retention.until.finished=false"), "")?;
    assert!(queue.run("queue create compacted", "").is_err());
    assert!(!queue.run("topic list", "")?.contains("dlq.compacted"));

    assert_eq!(queue.json("queue redrive mail")?, json!({"reopened": 1, "copied": 0, "gone": 1}));
    assert_eq!(queue.json("queue redrive mail")?, json!({"reopened": 0, "copied": 0, "gone": 0}));
    Ok(())
}

#[test]
fn an_interrupted_worker_finishes_its_job_and_takes_no_other() -> Result<()> {
    let (queue, folder) = (Queue::create()?, tempfile::tempdir()?);
    queue.run("queue add mail first second", "")?;
    let gate = folder.path().join("gate").display().to_string();
    let command = format!("mkfifo {gate}; echo started >&2; cat - {gate}");
    let mut worker = OttlaCli::offline().spawn(&queue.work_arguments("--concurrency 1", &command))?;
    let mut notes = BufReader::new(worker.stderr()).lines().map_while(Result::ok);
    assert!(notes.any(|line| line == "started"));

    worker.interrupt()?;
    assert!(notes.any(|line| line.contains("stopping after 1 running job")));
    wait::until("the worker has left its group", || queue.json("queue list").ok().filter(|it| it[0]["workers"] == 0));
    queue.await_counts([1, 1, 0, 0]);
    assert!(std::process::Command::new("sh").args(["-c", &format!("echo ' job' > {gate}")]).status()?.success());

    let CommandOutput { code, stdout, .. } = worker.end()?;
    assert_eq!((code, stdout.as_str()), (Some(0), "first job\n"));
    assert_eq!(notes.last().as_deref(), Some("ottla: stopped: 1 accepted, 0 released, 0 rejected"));
    queue.await_counts([1, 0, 0, 0]);
    Ok(())
}

#[test]
fn a_worker_that_fetches_ahead_holds_the_last_attempt_after_a_crash_alone() -> Result<()> {
    let queue = Queue::create()?;
    queue.run("queue add mail a b c", "")?;
    let connect = |member| ShareSession::connect(queue.broker.address(), "mail", member);
    assert_eq!(connect(0)?.take(2)?.len(), 2);
    queue.await_counts([3, 0, 0, 0]);

    let mut worker = connect(1)?;
    assert_eq!(worker.take(3)?.len(), 1);
    assert_eq!(worker.take(3)?.len(), 1);
    worker.keep_held();
    assert!(worker.fetch(3)?.is_empty());
    assert_eq!(connect(2)?.take(3)?.len(), 1);
    Ok(())
}

#[test]
fn a_job_that_kills_its_worker_is_the_only_one_to_die() -> Result<()> {
    let queue = Queue::create()?;
    queue.run("queue create mail --attempts 3", "")?;
    queue.run("queue add mail a b poison c d", "")?;
    let command = "if [ $(cat) = poison ]; then sleep 0.1; kill -9 $PPID; else sleep 0.2; fi";
    for _ in 0..3 {
        assert!(queue.work("--exit --concurrency 5", command).is_err());
    }
    queue.work("--exit --concurrency 5", command)?;
    queue.await_counts([0, 0, 0, 1]);
    Ok(())
}

#[test]
fn a_job_of_a_recreated_topic_runs_beside_the_old_one_with_its_offset() -> Result<()> {
    let queue = Queue::create()?;
    let gates = [tempfile::tempdir()?, tempfile::tempdir()?];
    for gate in &gates {
        queue.run("queue add mail", &gate.path().display().to_string())?;
    }
    let command = "job=$(cat); echo started >&2; while [ -d $job ]; do sleep 0.05; done; printf $job";
    let arguments = queue.work_arguments("--concurrency 2 --max-jobs 3 --results done", command);
    let mut worker = OttlaCli::offline().spawn(&arguments)?;
    let mut starts = BufReader::new(worker.stderr()).lines().map_while(Result::ok).filter(|line| line == "started");
    assert!(starts.nth(1).is_some());
    for line in ["topic delete mail", "queue create mail", "queue add mail new"] {
        queue.run(line, "")?;
    }

    let [first, second] = gates;
    second.close()?;
    queue.await_counts([0, 0, 0, 0]);
    first.close()?;
    assert_eq!(worker.end()?.code, Some(0));
    assert_eq!(queue.run("consume done --exit", "")?, "new\n");
    Ok(())
}

#[test]
fn a_group_without_workers_gets_the_jobs_of_added_partitions() -> Result<()> {
    let queue = Queue::create()?;
    queue.run("topic alter mail --partitions 2", "")?;
    queue.run("produce mail --partition 1", "job\n")?;
    queue.await_counts([1, 0, 0, 0]);
    Ok(())
}

#[test]
fn a_busy_worker_renews_its_lock_and_its_group_can_get_another_topic() -> Result<()> {
    let (queue, gate) = (Queue::create()?, tempfile::tempdir()?);
    queue.run("queue create mail --lock 9s", "")?;
    queue.run("queue add mail slow", "")?;
    let command = format!("while [ -d {} ]; do sleep 0.05; done; cat", gate.path().display());
    let worker = OttlaCli::offline().spawn(&queue.work_arguments("--exit", &command))?;
    let end_of_lock = || queue.json("queue describe mail --open").ok()?[0]["until"].as_i64();
    let first_end = wait::until("the job is held", end_of_lock);

    queue.run("queue create more --group mail", "")?;
    queue.run("queue add more a b", "")?;
    queue.await_metric(r#"{group="mail",topic="more",partition="0",state="waiting"} 2"#);

    wait::until("the lock is renewed", || end_of_lock().filter(|end| *end > first_end + 500));
    gate.close()?;
    assert_eq!(worker.end()?.stdout, "slow");
    Ok(())
}

#[test]
fn a_job_waits_for_its_deleted_dead_letter_topic() -> Result<()> {
    let queue = Queue::create()?;
    queue.run("topic delete dlq.mail", "")?;
    queue.run("queue add mail reject", "")?;
    queue.work("--exit", COMMAND)?;
    queue.await_metric(r#"state="dying"} 1"#);
    queue.run("queue create mail", "")?;
    queue.await_counts([0, 0, 0, 1]);
    Ok(())
}

#[test]
fn delayed_jobs_that_are_deleted_count_as_lost() -> Result<()> {
    let queue = Queue::create()?;
    queue.run("queue add mail a b c --delay 1d", "")?;
    queue.run("queue add mail now", "")?;
    queue.work("--exit", "true")?;
    queue.await_metric(r#"result="accepted"} 1"#);
    queue.run("topic delete-records mail --before 2 --yes", "")?;
    queue.await_metric(r#"fate="lost"} 2"#);
    Ok(())
}

#[test]
fn topics_are_worked_off_in_the_order_of_their_priorities() -> Result<()> {
    let queue = Queue::create()?;
    queue.run("queue create urgent --group mail", "")?;
    queue.run("config alter --group mail --set share.topic.priorities=urgent,mail", "")?;
    queue.run("queue add mail d e f", "")?;
    queue.run("queue add urgent a b c", "")?;
    assert_eq!(queue.work("urgent --group mail --exit", "cat")?, ["abcdef"]);
    Ok(())
}

#[test]
fn a_worker_whose_output_is_closed_spares_the_other_jobs() -> Result<()> {
    let queue = Queue::create()?;
    queue.run("queue add mail a b c", "")?;
    let (_, unread) = std::io::pipe()?;
    let mut worker = std::process::Command::new(testkit::binary());
    let output = worker.args(queue.work_arguments("--exit", "yes")).stdout(unread).output()?;
    assert!(!output.status.success() && String::from_utf8(output.stderr)?.contains("is closed"));
    queue.await_counts([3, 0, 0, 0]);
    Ok(())
}

#[test]
fn neither_an_internal_topic_nor_its_own_dead_letter_topic_becomes_a_queue() -> Result<()> {
    let queue = Queue::create()?;
    for (arguments, reason) in [("__consumer_offsets", "internal topics"), ("dlq.mail --group mail", "its own")] {
        assert!(queue.run(&format!("queue create {arguments}"), "").unwrap_err().to_string().contains(reason));
    }
    Ok(())
}

#[test]
fn single_jobs_are_listed_cancelled_promoted_and_looked_up() -> Result<()> {
    let queue = Queue::create()?;
    assert_eq!(queue.run("queue add mail good unwanted --ids", "")?, "mail:0:0\nmail:0:1\n");
    queue.run("queue add mail later --delay 2d", "")?;
    let added = queue.json("queue add mail fail --delay 1d --attempts 3 --backoff 1ms --backoff-type fixed")?;
    assert_eq!(added["jobs"][0]["id"], "mail:0:3");
    queue.await_counts([2, 0, 2, 0]);
    let listed = |list: &str| -> Result<Vec<Value>> {
        let jobs = queue.json(&format!("queue describe mail --{list}"))?;
        Ok(jobs.as_array().unwrap().iter().map(|job| job["record"]["value"].clone()).collect())
    };
    assert_eq!(listed("waiting")?, ["good", "unwanted"]);
    assert_eq!(listed("delayed")?, ["fail", "later"]);

    assert_eq!(queue.run("queue cancel mail:0:1 mail:0:2", "")?, "cancelled job mail:0:1\ncancelled job mail:0:2\n");
    assert_eq!(queue.run("queue promote mail:0:3", "")?, "promoted job mail:0:3\n");
    assert_eq!(
        queue.work("--exit", COMMAND)?,
        ["fail mail:0:3 1", "fail mail:0:3 2", "fail mail:0:3 3", "good mail:0:0 1"]
    );
    queue.await_counts([0, 0, 0, 1]);
    assert_eq!(queue.json("queue describe mail")?["totals"]["cancelled"], 2);
    let dead = queue.json("queue job mail:0:3")?;
    assert_eq!((&dead["state"], &dead["attempts"]), (&json!("dead"), &json!(3)));
    assert_eq!(dead["record"]["value"], "fail");
    assert_eq!(queue.json("queue describe mail --dead")?[0]["worker_reason"], dead["reason"]);

    for (arguments, message) in [
        ("cancel mail:0:0", "job mail:0:0 is completed"),
        ("promote mail:0:1", "job mail:0:1 is cancelled"),
        ("job mail:0:4", "there is no job mail:0:4"),
        ("job mail:1:0", "has no partition 1"),
    ] {
        let error = queue.run(&format!("queue {arguments}"), "").unwrap_err().to_string();
        assert!(error.contains(message), "{error}");
    }
    Ok(())
}

#[test]
fn a_paused_queue_delivers_nothing_and_its_pause_is_deleted_with_it() -> Result<()> {
    let queue = Queue::create()?;
    queue.run("queue add mail first second", "")?;
    let mut worker = ShareSession::connect(queue.broker.address(), "mail", 0)?;
    assert_eq!(worker.take(1)?.len(), 1);
    assert_eq!(queue.run("queue pause mail", "")?, "paused queue mail\n");
    assert!(worker.fetch(1)?.is_empty());
    assert_eq!(queue.json("queue list")?[0]["paused"], true);
    queue.run("queue resume mail", "")?;
    assert_eq!(worker.take(1)?.len(), 1);

    for verb in ["create", "pause", "delete", "create"] {
        queue.run(&format!("queue {verb} urgent --group mail"), "")?;
    }
    assert_eq!(queue.json("queue describe urgent --group mail")?["paused"], false);

    let settings = |options: &str| -> Result<Value> {
        let settings = queue.json(&format!("queue create mail {options}"))?["settings"].take();
        Ok(json!([settings["attempts"], settings["rate_window_ms"], settings["order_by_key"]]))
    };
    assert_eq!(settings("--attempts 1 --rate 10/m --order-by-key")?, json!([1, 60_000, true]));
    assert_eq!(settings("--attempts 3 --rate 10 --no-order-by-key")?, json!([3, 1000, false]));
    Ok(())
}
