//! The workers under `examples`, each with the queue that its README creates.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result};
use testkit::{Broker, Example, Launcher, wait};

use super::support::ottla;
use super::worker::Process;

/// More than a worker takes at a time.
const USERS: u32 = 25;

#[test]
fn python_sends_welcome_emails() -> Result<()> {
    sends_welcome_emails(Example::Python)
}

#[test]
fn java_sends_welcome_emails() -> Result<()> {
    sends_welcome_emails(Example::Java)
}

#[test]
fn node_sends_welcome_emails() -> Result<()> {
    sends_welcome_emails(Example::Node)
}

/// A broker that every example can use.
pub(super) fn launcher() -> Result<Launcher> {
    let heartbeats = ["group.share.min.heartbeat.interval.ms=200", "group.share.heartbeat.interval.ms=200"];
    Launcher::default().settings(heartbeats).setting("console.access", "open").admin()
}

/// Runs the `command` of `example` against `broker`.
pub(super) fn start(example: Example, mut command: Command, broker: &Broker) -> Result<Process> {
    command.arg(match example {
        Example::Node => format!("http://{}", broker.admin_address()),
        Example::Python | Example::Java => broker.bootstrap(),
    });
    Process::start(|stdout, stderr| Ok(command.stdout(stdout).stderr(stderr).spawn()?))
}

#[expect(clippy::disallowed_methods, reason = "the test follows a page of the repository")]
fn sends_welcome_emails(example: Example) -> Result<()> {
    let command = example.command()?;
    let broker = launcher()?.start()?;
    let (bootstrap, readme) = (broker.bootstrap(), std::fs::read_to_string(example.sources().join("README.md"))?);
    let in_readme = |start: &str| {
        let line = readme.lines().find_map(|line| Some(&line[line.find(start)? + "ottla ".len()..]));
        line.with_context(|| format!("the README has no {start}"))
    };
    ottla(&bootstrap, in_readme("ottla queue create ")?, "")?;
    let addresses = (0..USERS).map(|user| format!("user{user}@example.com")).chain(["nowhere".to_owned()]);
    let jobs: Vec<String> =
        (0..).zip(addresses).map(|(user, to)| format!(r#"{{"userId":{user},"email":"{to}"}}"#)).collect();
    ottla(&bootstrap, in_readme("ottla queue add ")?, &jobs.join("\n"))?;

    let began_at = wait::now();
    let mut worker = start(example, command, &broker)?;
    let has_ended = wait::for_up_to(wait::TIMEOUT * 3, || {
        assert_eq!(worker.status(), None, "the worker has ended");
        let is_last = worker.stderr().contains("attempt 3 failed") && worker.stdout().lines().count() >= USERS as usize;
        wait::observe(Duration::from_millis(50), || is_last.then_some(()))
    });
    assert!(has_ended.is_some(), "{}", worker.stdout());
    assert!(wait::now() - began_at >= Duration::from_secs(2 + 4), "two pauses lie between three attempts");
    assert_eq!(ottla(&bootstrap, "consume dlq.email -n1", "")?.trim_end(), jobs[USERS as usize]);

    let (sent, complaints) = (worker.stdout(), worker.stderr());
    let expected: BTreeSet<String> =
        (0..USERS).map(|user| format!("welcomed user {user} at user{user}@example.com")).collect();
    assert_eq!(sent.lines().map(str::to_owned).collect::<BTreeSet<_>>(), expected);
    assert_eq!(sent.lines().count(), expected.len(), "{sent}");
    let attempts: Vec<&str> = complaints.lines().filter(|line| line.starts_with("attempt")).collect();
    assert_eq!(attempts, [1, 2, 3].map(|attempt| format!("attempt {attempt} failed: cannot send to nowhere")));
    Ok(())
}
