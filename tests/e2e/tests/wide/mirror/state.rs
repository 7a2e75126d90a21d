//! Queues, schedules and Redis groups move with their topics, and consumer groups move back.

use anyhow::Result;
use testkit::{Broker, Launcher, free_port, wait};

use super::operator::Operator;

/// The lowest offset stays unfinished.
const JOBS: &str = r#"
    original queue create mail
    original queue add mail --delay 7d reminder
    original queue add mail cancelled finished
    original queue cancel mail:0:1
    ottla queue work mail --max-jobs 1 --bootstrap-server "$KAFKA" -- true
    original queue add mail waiting
    original queue schedule mail yearly --every 365d report"#;

const WORK: &str = r#"
    ottla queue work mail --exit --bootstrap-server "$OTTLA" -- sh -c 'echo $(cat) >> jobs' > log 2>&1
    sort jobs"#;

const STREAM: [&str; 8] = [
    "XADD sensor 1-1 state pending",
    "XADD sensor 2-1 state acknowledged",
    "XADD sensor 3-1 state deleted",
    "XADD sensor 4-1 state new",
    "XGROUP CREATE sensor display 0",
    "XREADGROUP GROUP display one COUNT 2 STREAMS sensor >",
    "XACK sensor display 2-1",
    "XDEL sensor 3-1",
];

/// Two nodes, each of which has the other as its source `other`.
fn start() -> Result<(Broker, Broker, Operator)> {
    let addresses = [free_port()?, free_port()?].map(|port| format!("127.0.0.1:{port}"));
    let node = |own: &str, other: &str| {
        let launcher = Launcher::default().settings(super::SETTINGS[2..].iter()).listen_at(own.parse()?);
        launcher.setting("mirror.source.other.bootstrap.servers", other).redis()?.start()
    };
    let [source, copy] = &addresses;
    Ok((node(source, copy)?, node(copy, source)?, Operator::new(source, copy)))
}

#[test]
fn a_promotion_moves_the_exact_state() -> Result<()> {
    let (source, copy, operator) = start()?;
    operator.run(JOBS);
    let mut original = source.redis_client()?;
    STREAM.iter().try_for_each(|command| original.run(command).map(drop))?;

    operator.run("copy mirror create other");
    operator.wait_for("other", |mirror| mirror["lag"] == 0);
    operator.run("original queue add mail late; original queue cancel mail:0:4; copy mirror promote other");

    assert_eq!(operator.run(WORK), "waiting\n");
    assert!(operator.run("copy queue job mail:0:0").contains("delayed"));
    assert_eq!(operator.json("copy queue schedule mail"), operator.json("original queue schedule mail"));
    let mut copied = copy.redis_client()?;
    for command in
        ["XLEN sensor", "XRANGE sensor - +", "XPENDING sensor display", "XREADGROUP GROUP display two STREAMS sensor >"]
    {
        assert_eq!(copied.run(command)?, original.run(command)?, "{command}");
    }
    Ok(())
}

#[test]
fn a_failover_skips_no_job_and_the_groups_follow_back() -> Result<()> {
    let (mut source, _copy, operator) = start()?;
    operator.run(JOBS);
    operator.run("echo 1 | original produce orders; original consume orders --group billing --from beginning --exit");
    operator.run("copy mirror create other");
    wait::until("the offset is copied", || operator.attempt("copy group describe billing | grep orders").ok());
    wait::until("the state is copied", || operator.attempt("copy consume __queue_state --exit | grep -ac report").ok());

    source.kill()?;
    operator.run("copy mirror failover other --yes; copy queue add mail new");
    assert_eq!(operator.run(WORK), "new\nwaiting\n");
    assert_eq!(operator.json("copy group describe billing")[0]["lag"], 0, "the marker is no record");
    operator
        .run("echo 2 | copy produce orders; copy consume orders --group billing --exit; echo 3 | copy produce orders");

    source.start()?;
    operator.run("original topic delete orders --yes; original mirror create other --topic orders");
    wait::until("the records are copied", || operator.attempt("original consume orders --exit | grep -x 3").ok());
    operator.run("original mirror promote other");
    assert_eq!(operator.run("original consume orders --group billing --exit 2> log"), "3\n");
    Ok(())
}

#[test]
fn no_count_includes_the_markers_after_a_move_back() -> Result<()> {
    let (source, copy, operator) = start()?;
    source.redis_client()?.run("XADD sensor 1-1 state first")?;
    operator.run("original queue create mail; original queue add mail first; copy mirror create other; copy mirror promote other");
    copy.redis_client()?.run("XADD sensor 2-1 state second")?;
    operator.run("copy queue add mail second");

    operator.run("for topic in sensor mail dlq.mail; do original topic delete $topic --yes; done");
    operator.run("original mirror create other; original mirror promote other");

    assert_eq!(source.redis_client()?.run("XLEN sensor")?, copy.redis_client()?.run("XLEN sensor")?);
    let queue = &operator.json("original queue list")[0];
    assert_eq!([&queue["waiting"], &queue["dead"]], [2, 0]);
    Ok(())
}

#[test]
fn a_queue_that_the_source_has_deleted_holds_up_the_promotion() -> Result<()> {
    let (_source, _copy, operator) = start()?;
    operator.run("original queue create mail; original queue add mail finished");
    operator.run(r#"ottla queue work mail --exit --bootstrap-server "$KAFKA" -- true; copy mirror create other"#);
    wait::until("the queue is copied", || operator.attempt("copy queue list --json | jq -e '.[0].waiting == 0'").ok());

    operator.run("original group delete mail");
    let rejection = operator.attempt("copy mirror promote other").expect_err("the copy of the queue is outdated");
    assert!(rejection.contains("group mail would skip records"), "{rejection}");

    operator.run("copy group delete mail; copy mirror promote other");
    Ok(())
}

#[test]
fn dead_jobs_move_and_are_redriven_without_a_copy() -> Result<()> {
    let (_source, _copy, operator) = start()?;
    operator.run("original queue create mail; original queue add mail dead");
    operator.run(r#"ottla queue work mail --exit --bootstrap-server "$KAFKA" -- sh -c 'exit 65'"#);
    operator.run("copy mirror create other --topic mail");
    operator.wait_for("other", |mirror| mirror["lag"] == 0);
    wait::until("the missing dead-letter topic is an obstacle", || {
        let rejection = operator.attempt("copy mirror promote other --wait 1s").expect_err("it would drop jobs");
        rejection.contains("dead jobs would be dropped").then_some(())
    });

    operator.run("copy mirror alter other --topic mail --topic dlq.mail");
    wait::until("the purge meets the mirror", || {
        let rejection = operator.attempt("copy queue purge mail --dead --yes").expect_err("the copy is read-only");
        rejection.contains("mirror").then_some(())
    });
    operator.run("copy mirror promote other");
    assert_eq!(operator.json("copy queue list")[0]["dead"], 1);

    operator.run("copy queue redrive mail");
    assert_eq!(operator.json("copy queue list")[0]["dead"], 0);
    assert_eq!([WORK, "copy consume mail --exit 2> log"].map(|command| operator.run(command)), ["dead\n"; 2]);
    Ok(())
}
