//! Redis' own clients, with nothing changed but the address.

use std::io::Write as _;
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result};
use testkit::{Broker, Launcher, Redis, RedisProgram, StreamId, free_port, wait};

use crate::queues::support::ottla;
use crate::queues::worker::Process;

/// The output of each program after its first line. `#1` stands for the lowest ID, and so on.
const FLOW: &str = "\
again BUSYGROUP
nothing
read #1 ann
added #2
pipeline #3 3
multi #4 4
read #2 bob
read #3 cy
read #4 di
acknowledged 3
pending 1 #1
claimed #1 ann
held #1 second 2
group mail #4 0
stream 4 #4
";

const FROM_REDIS: &str = "user 42 at user@example.com";
const FROM_KAFKA: &str = "user 43 at other@example.com";

#[test]
fn redis_py_reads_in_a_group() -> Result<()> {
    reads_in_a_group(RedisProgram::RedisPy)
}

#[test]
fn ioredis_reads_in_a_group() -> Result<()> {
    reads_in_a_group(RedisProgram::Ioredis)
}

#[test]
fn node_redis_reads_in_a_group() -> Result<()> {
    reads_in_a_group(RedisProgram::NodeRedis)
}

#[test]
fn go_redis_reads_in_a_group() -> Result<()> {
    reads_in_a_group(RedisProgram::GoRedis)
}

#[test]
fn lettuce_reads_in_a_group() -> Result<()> {
    reads_in_a_group(RedisProgram::Lettuce)
}

fn reads_in_a_group(program: RedisProgram) -> Result<()> {
    let (open, secured) = (Launcher::default().redis()?.start()?, with_login()?);
    for (broker, login, protocol) in
        [(&open, "", "3"), (&secured, "alice:secret@", "3"), (&secured, "alice:secret@", "2")]
    {
        let (url, stream) = (format!("redis://{login}{}", broker.redis_address()), format!("users{protocol}"));
        let mut process = start(program.command()?.args([&url, protocol, &stream]))?;
        // The program now blocks in its second read, and a Kafka producer wakes it.
        wait_for_line(&mut process, "nothing");
        ottla(&broker.bootstrap(), &format!("produce {stream}"), r#"{"user":"ann"}"#)?;
        assert!(succeeds(&mut process), "{}", process.stdout());
        assert_eq!(with_numbered_ids(&process.stdout()), format!("protocol {protocol}\n{FLOW}"), "{url}");
    }
    let url = format!("redis://alice:wrong@{}", secured.redis_address());
    let mut process = start(program.command()?.args([&url, "3", "users"]))?;
    assert!(!succeeds(&mut process));
    assert!(process.stderr().contains("invalid username-password pair"));
    Ok(())
}

#[test]
fn redis_cli_reads_in_a_group() -> Result<()> {
    let (open, secured) = (Launcher::default().redis()?.start()?, with_login()?);
    let login = ["--user", "alice", "--pass", "secret", "--no-auth-warning"];
    for (broker, login, protocol) in [(&open, &[][..], "-2"), (&secured, &login, "-2"), (&secured, &login, "-3")] {
        let cli = |options: &[&str], input: &str| {
            let input = input.replace("KEY", &format!("users{protocol}"));
            redis_cli(broker.redis_address(), &[login, &[protocol], options].concat(), &input)
        };
        let read = "XREADGROUP GROUP mail first BLOCK 0 STREAMS KEY >\n";
        let writes =
            "XGROUP CREATE KEY mail 0 MKSTREAM\nXADD KEY * user ann\nMULTI\nXADD KEY * user bob\nXLEN KEY\nEXEC\n";
        let output = cli(&["--csv"], &format!("{writes}{read}"))?;
        let ann = output.split('"').find(|word| word.parse::<StreamId>().is_ok()).context("XADD prints an ID")?;
        let output = format!("{output}{}", cli(&["--csv"], &format!("XACK KEY mail {ann}\nXPENDING KEY mail\n"))?);
        assert_eq!(
            with_numbered_ids(&output.replace('"', "").replace(',', " ")),
            format!("OK\n#1\nOK\nQUEUED\nQUEUED\n#2 2\nusers{protocol} #1 user ann #2 user bob\n1\n1 #2 #2 first 1\n")
        );
        assert!(cli(&["--scan"], "")?.lines().any(|key| key == format!("users{protocol}")));
        // The mass insertion takes inline commands, and ends with an ECHO of random bytes.
        let piped = cli(&["--pipe"], &"XADD KEY * user cy\r\n".repeat(100))?;
        assert!(piped.ends_with("errors: 0, replies: 100\n"), "{piped}");
    }
    Ok(())
}

// Whichever client comes first creates the topic, with its own kind of timestamps. The two groups have the same name.
#[test]
fn the_tutorials_workers_get_the_events_of_both_protocols() -> Result<()> {
    for is_kafka_first in [false, true] {
        let broker = Launcher::default().redis()?.start()?;
        let (redis, kafka) = (broker.redis_address().to_string(), broker.bootstrap());
        let mut publishers = [["redis-publish", &redis], ["kafka-publish", &kafka]];
        publishers.rotate_left(is_kafka_first.into());
        for arguments in publishers {
            assert!(succeeds(&mut tutorial(arguments)?));
        }
        let (mut on_redis, mut on_kafka) = (tutorial(["redis-work", &redis])?, tutorial(["kafka-work", &kafka])?);
        for event in [FROM_REDIS, FROM_KAFKA] {
            wait_for_line(&mut on_redis, &format!("{event}, acknowledged 1"));
            wait_for_line(&mut on_kafka, event);
        }
        assert_eq!(broker.redis_client()?.run("XPENDING user.created email-service")?.items()?[0].integer()?, 0);
    }
    Ok(())
}

// The worker blocks for as long as redis-py's socket waits. The name's `idle_for_` has `cargo xtask test` run this beside the others.
#[test]
fn idle_for_a_minute_the_tutorials_worker_keeps_its_connection() -> Result<()> {
    let broker = Launcher::default().redis()?.start()?;
    let redis = broker.redis_address().to_string();
    let mut worker = tutorial(["redis-work", &redis])?;
    wait_for_line(&mut worker, "connecting");
    assert_eq!(wait::observe(Duration::from_secs(60), || worker.status()), None);

    assert!(succeeds(&mut tutorial(["redis-publish", &redis])?));
    wait_for_line(&mut worker, &format!("{FROM_REDIS}, acknowledged 1"));
    let output = worker.stdout();
    assert_eq!(output.matches("connecting").count(), 1, "{output}");
    assert!(output.matches("idle").count() >= 10, "{output}");
    Ok(())
}

/// A node whose Redis listener demands a login, because another listener does.
fn with_login() -> Result<Broker> {
    let address = SocketAddr::from(([127, 0, 0, 1], free_port()?));
    let listeners = format!("PLAINTEXT://{address},SASL_PLAINTEXT://127.0.0.1:{}", free_port()?);
    let users =
        ["sasl.enabled.mechanisms=PLAIN", "sasl.scram.initial.users=SCRAM-SHA-256=[name=alice,password=secret]"];
    Launcher::default().listen_at(address).setting("listeners", listeners).settings(users).redis()?.start()
}

fn tutorial(arguments: [&str; 2]) -> Result<Process> {
    start(RedisProgram::tutorial()?.args(arguments))
}

fn redis_cli(address: SocketAddr, options: &[&str], input: &str) -> Result<String> {
    let mut command = Redis::program("redis-cli")?;
    command.args(["-h", &address.ip().to_string(), "-p", &address.port().to_string()]).args(options);
    let mut process = Process::start(|stdout, stderr| {
        let mut child = command.stdin(Stdio::piped()).stdout(stdout).stderr(stderr).spawn()?;
        child.stdin.take().expect("it was asked for").write_all(input.as_bytes())?;
        Ok(child)
    })?;
    assert!(succeeds(&mut process), "{}", process.stdout());
    Ok(process.stdout())
}

fn start(command: &mut Command) -> Result<Process> {
    Process::start(|stdout, stderr| Ok(command.stdin(Stdio::null()).stdout(stdout).stderr(stderr).spawn()?))
}

#[track_caller]
fn succeeds(process: &mut Process) -> bool {
    wait::until("the program ends", || process.status()).success()
}

#[track_caller]
fn wait_for_line(process: &mut Process, line: &str) {
    let has_line = |process: &Process| process.stdout().lines().any(|printed| printed == line);
    wait::for_up_to(wait::TIMEOUT, || (has_line(process) || process.status().is_some()).then_some(()));
    assert!(has_line(process), "no line says: {line}\n{}", process.stdout());
}

/// Replaces each ID with `#` and its rank among those that `output` has.
fn with_numbered_ids(output: &str) -> String {
    let mut ids: Vec<StreamId> = output.split_whitespace().filter_map(|word| word.parse().ok()).collect();
    ids.sort_unstable();
    ids.dedup();
    let numbered = |word: &str| match word.parse().ok().and_then(|id| ids.binary_search(&id).ok()) {
        Some(rank) => format!("#{}", rank + 1),
        None => word.to_owned(),
    };
    output.lines().map(|line| line.split(' ').map(numbered).collect::<Vec<_>>().join(" ") + "\n").collect()
}
