//! Tests of whole streams. [`Leader`] plays the caller, and replies are compared as text: `[1-1 [a b]]`, `{name g}`, `:3`, `nil`.

mod commands;
mod create_time;
mod failures;
mod groups;
mod losses;
mod memory_log;
mod random;
mod records;
mod tiered;

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_base::Timestamp;
use ottla_records::{Batch, BatchBuilder};

use self::memory_log::MemoryLog;
use crate::{Change, Command, IdKind, Job, Outcome, Parsed, Protocol, Stream, Turn, parse};

/// A stream with its log and its stored state.
struct Leader {
    stream: Stream,
    log: MemoryLog,
    stored: BTreeMap<Vec<u8>, Vec<u8>>,
    protocol: Protocol,
}

impl Leader {
    fn new() -> Leader {
        Leader::of(IdKind::Any)
    }

    fn of(kind: IdKind) -> Leader {
        let mut log = MemoryLog::new(kind);
        let stream = Stream::load(std::iter::empty(), &mut log, Timestamp(0)).unwrap();
        Leader { stream, log, stored: BTreeMap::new(), protocol: Protocol::Resp3 }
    }

    /// A stream with the entries `1-0` to `count-0`, each with the field `n`.
    fn with_entries(count: usize) -> Leader {
        let mut leader = Leader::new();
        let adds: Vec<Command> = (1..=count).map(|n| command(&format!("XADD s {n} n {n}"))).collect();
        leader.run_all(&adds);
        leader
    }

    /// Checks lines of the form `COMMAND => reply`. A reply that ends in `...` is a prefix.
    #[track_caller]
    fn check(&mut self, script: &str) {
        for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let (text, expected) = line.split_once(" => ").unwrap();
            let reply = self.run(text);
            match expected.strip_suffix("...") {
                Some(prefix) => assert!(reply.starts_with(prefix), "{text}: {reply}"),
                None => assert_eq!(reply, expected, "{text}"),
            }
        }
    }

    fn run(&mut self, text: &str) -> String {
        match parse(&args(text)).unwrap() {
            Ok(Parsed::Command(command)) => self.run_all(&[command]).remove(0),
            Ok(Parsed::Read { reads, .. }) => self.run_all(&reads).join(", "),
            Ok(Parsed::Help(lines)) => lines.join("\n"),
            Err(error) => format!("-{error}"),
        }
    }

    fn run_all(&mut self, commands: &[Command]) -> Vec<String> {
        let jobs = [Job {
            commands,
            protocol: self.protocol,
            is_atomic: false,
            confirmed_end: ottla_base::Offset::MAX,
            waited: Default::default(),
        }];
        self.run_jobs(&jobs).remove(0).iter().map(show).collect()
    }

    fn run_jobs(&mut self, jobs: &[Job<'_>]) -> Vec<Vec<Outcome>> {
        let outcomes = |turn| match turn {
            Turn::Ran(outcomes) => outcomes,
            Turn::NotYet => panic!("a job waits for the bucket"),
        };
        self.run_round(jobs).into_iter().map(outcomes).collect()
    }

    fn run_round(&mut self, jobs: &[Job<'_>]) -> Vec<Turn> {
        let now = self.log.now;
        let turns = self.stream.run(&mut self.log, jobs, now);
        let changes = self.stream.take_changes();
        self.store(changes);
        turns
    }

    fn store(&mut self, changes: Vec<Change>) {
        for (key, value) in changes {
            match value {
                Some(value) => self.stored.insert(key, value),
                None => self.stored.remove(&key),
            };
        }
    }

    /// Plays a failover. The new leader knows only the append times that are in the log.
    fn reload(&mut self) {
        let times = self.log.batches.iter().map(|batch| batch.header().max_timestamp);
        self.log.append_time = times.max().unwrap_or(Timestamp::NONE);
        self.log.held_time = Timestamp::NONE;
        let (stored, now) = (self.stored.iter().rev().map(|(key, value)| (&key[..], &value[..])), self.log.now);
        self.stream = Stream::load(stored, &mut self.log, now).unwrap();
    }

    /// The number of reads of the log that the command `text` takes.
    fn reads_of(&mut self, text: &str) -> usize {
        let before = self.log.reads_left;
        assert!(!self.run(text).starts_with('-'));
        before - self.log.reads_left
    }

    fn is_ready(&self, text: &str) -> bool {
        self.stream.is_ready(&self.log, &command(text))
    }
}

fn args(text: &str) -> Vec<Bytes> {
    text.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
}

fn command(text: &str) -> Command {
    Command::from_args(&args(text)).unwrap()
}

/// A Kafka producer's batch of `values`.
fn batch_of(values: &[&str]) -> Batch {
    let mut batch = BatchBuilder::default();
    values.iter().for_each(|value| batch.append(Timestamp(5), None, Some(value.as_bytes())));
    batch.build()
}

fn show(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Empty(last_id) => format!("empty at {last_id}"),
        Outcome::Reply(reply) => {
            let mut rest = &reply[..];
            let text = take_value(&mut rest);
            assert!(rest.is_empty(), "a reply is one value: {reply:?}");
            text
        }
    }
}

fn take_value(rest: &mut &[u8]) -> String {
    let line_end = rest.iter().position(|&byte| byte == b'\r').unwrap();
    let line = str::from_utf8(&rest[..line_end]).unwrap();
    *rest = &rest[line_end + 2..];
    let mut elements = |count: usize| (0..count).map(|_| take_value(rest)).collect::<Vec<_>>().join(" ");
    match (&line[..1], line[1..].parse::<usize>()) {
        ("_", _) => "nil".to_owned(),
        ("*", Ok(len)) => format!("[{}]", elements(len)),
        ("%", Ok(len)) => format!("{{{}}}", elements(len * 2)),
        ("$", Ok(len)) => {
            let text = String::from_utf8_lossy(&rest[..len]).into_owned();
            *rest = rest[len..].strip_prefix(b"\r\n").unwrap();
            text
        }
        _ => line.to_owned(),
    }
}
