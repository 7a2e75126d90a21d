//! Consume, transform, produce: two workers copy numbers from one topic to another, and abort every fifth transaction. Meanwhile their
//! coordinators, the leaders and the workers themselves are killed.

use std::process::{Child, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use e2e::config;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use testkit::{ClientProgram, Cluster, proof, wait};

use super::stable_offsets::StableOffsets;
use super::support::{self, Key, Reader};

const GROUP: &str = "workers";
const FROM: &str = "inputs";
const TO: &str = "outputs";
const TIMEOUT: Duration = Duration::from_secs(8);

/// The time in which the workers must copy some record: a session, a transaction's timeout, and the start of a JVM on a busy machine.
const PATIENCE: Duration = Duration::from_secs(90);

#[test]
fn librdkafka_writes_one_output_for_each_input() {
    copy_under_faults(ClientProgram::ConfluentKafka);
}

#[test]
fn java_writes_one_output_for_each_input() {
    copy_under_faults(ClientProgram::Java);
}

fn copy_under_faults(program: ClientProgram) {
    let (inputs, rounds) = if proof::is_full_size() { (1_000_000, 20) } else { (10_000, 4) };
    // The slack is the time for a change of coordinators, and on a busy machine for other tests' load.
    let slack = if proof::has_time_limits() { 3 } else { 12 };
    let mut cluster = support::start(&[FROM, TO]);
    let mut offsets = StableOffsets::new(&mut cluster, TO);
    let mut pipeline = Pipeline::start(cluster, program, inputs);
    thread::scope(|scope| {
        let (_running, ended) = mpsc::sync_channel::<()>(0);
        let offsets = &mut offsets;
        scope.spawn(move || {
            while ended.recv_timeout(Duration::from_millis(100)) == Err(RecvTimeoutError::Timeout) {
                offsets.look();
            }
        });
        pipeline.run(rounds);
    });
    wait::until("no transaction is open", || offsets.look().then_some(()));
    let held_max = offsets.held_max;

    // A reader that comes later has to skip the same records.
    let (mut copies, mut written) = (vec![0; inputs], 0);
    Reader::new(&pipeline.cluster, TO, "read_committed").read_to_end(|value| copies[number(value)] += 1);
    Reader::new(&pipeline.cluster, TO, "read_uncommitted").read_to_end(|_| written += 1);
    assert_eq!(copies.iter().enumerate().find(|(_, copies)| **copies != 1), None, "an input and its outputs");
    assert!(written > inputs + rounds, "no transaction was aborted");

    let report = |what: &str, figure: u128| proof::report(&format!("{what} ({})", program.name()), figure);
    report("inputs with one output", inputs as u128);
    report("aborted records", (written - inputs) as u128);
    report("workers that were fenced", pipeline.fenced);
    report(&format!("ms that a last stable offset stood, with a timeout of {TIMEOUT:?}"), held_max.as_millis());
    let expected = TIMEOUT / 2..=TIMEOUT + Duration::from_secs(slack);
    assert!(expected.contains(&held_max), "a last stable offset stood for {held_max:?}");
}

/// Leaves a transaction open, with a second copy of the first input. A worker that is killed does that only by chance.
fn abandon_transaction(cluster: &Cluster, round: usize) {
    let (id, timeout_ms) = (format!("abandoned-{round}"), TIMEOUT.as_millis().to_string());
    let settings = [("transactional.id", id.as_str()), ("transaction.timeout.ms", &timeout_ms)];
    let producer: BaseProducer = config(&cluster.bootstrap(), &settings).create().expect("a producer");
    producer.init_transactions(wait::TIMEOUT).and_then(|()| producer.begin_transaction()).expect("it begins");
    producer.send(BaseRecord::to(TO).key("0").payload("0")).expect("it is queued");
    producer.flush(wait::TIMEOUT).expect("it is written");
}

fn number(value: &str) -> usize {
    value.parse().expect("a number")
}

struct Pipeline {
    workers: [Worker; 2],
    reader: Reader,
    cluster: Cluster,
    /// For each input, whether the reader has seen its output.
    is_copied: Vec<bool>,
    outputs: usize,
    fenced: u128,
}

impl Pipeline {
    fn start(cluster: Cluster, program: ClientProgram, inputs: usize) -> Pipeline {
        let workers = ["first", "second"].map(|name| Worker::start(program, &cluster, name.to_owned()));
        let reader = Reader::new(&cluster, TO, "read_committed");
        Pipeline { workers, reader, cluster, is_copied: vec![false; inputs], outputs: 0, fenced: 0 }
    }

    /// Has all inputs copied, with a fault in each round.
    fn run(&mut self, rounds: usize) {
        let inputs = self.is_copied.len();
        for round in 0..rounds {
            let (first, end) = (inputs * round / rounds, inputs * (round + 1) / rounds);
            support::write(&self.cluster, FROM, (first..end).map(|number| number.to_string()));
            // The fault comes while most of this round's inputs are still to be copied.
            self.wait_for_outputs(first + 1);
            self.inflict(round);
        }
        self.wait_for_outputs(inputs);
        self.workers.iter_mut().for_each(Worker::stop);
    }

    fn inflict(&mut self, round: usize) {
        let (cluster, worker) = (&mut self.cluster, &mut self.workers[round / 4 % 2]);
        let node = match round % 4 {
            0 => support::coordinator(cluster, Key::Transaction, &worker.transactional_id),
            1 => support::coordinator(cluster, Key::Group, GROUP),
            2 => cluster.leader(TO, 0),
            _ => {
                // A successor with the same id aborts the open transaction at once. With another id, only the timeout does.
                let suffix = if round % 12 == 7 { "" } else { "+" };
                let transactional_id = format!("{}{suffix}", worker.transactional_id);
                worker.kill();
                abandon_transaction(cluster, round);
                return *worker = Worker::start(worker.program, cluster, transactional_id);
            }
        };
        support::kill_and_restart(cluster, node, TO);
    }

    /// Reads until there are `count` outputs. Replaces workers that have ended, as a supervisor would.
    fn wait_for_outputs(&mut self, count: usize) {
        while self.outputs < count {
            let before = self.outputs;
            let progress = wait::for_up_to(PATIENCE, || {
                self.replace_fenced_workers();
                self.read();
                (self.outputs > before).then_some(())
            });
            assert!(progress.is_some(), "the workers stand still at {before} of {count} outputs");
        }
    }

    fn read(&mut self) {
        self.reader.read(|value| {
            assert!(!std::mem::replace(&mut self.is_copied[number(value)], true), "{value} has a second output");
            self.outputs += 1;
        });
    }

    fn replace_fenced_workers(&mut self) {
        for worker in &mut self.workers {
            if worker.child.try_wait().expect("it is a child").is_some() {
                self.fenced += 1;
                assert!(self.fenced <= 5, "the workers keep failing");
                *worker = Worker::start(worker.program, &self.cluster, worker.transactional_id.clone());
            }
        }
    }
}

struct Worker {
    program: ClientProgram,
    transactional_id: String,
    child: Child,
}

impl Worker {
    fn start(program: ClientProgram, cluster: &Cluster, transactional_id: String) -> Worker {
        let (bootstrap, timeout_ms) = (cluster.bootstrap(), TIMEOUT.as_millis().to_string());
        let records = if proof::is_full_size() { "500" } else { "100" };
        let arguments = ["transform", &bootstrap, GROUP, FROM, TO, &transactional_id, &timeout_ms, records];
        let child = program.spawn(&arguments, Stdio::null(), Stdio::inherit()).expect("the worker starts");
        Worker { program, transactional_id, child }
    }

    /// Lets it finish its transaction and leave the group.
    fn stop(&mut self) {
        drop(self.child.stdin.take());
        assert!(wait::for_up_to(PATIENCE, || self.child.try_wait().expect("it is a child")).is_some());
    }

    fn kill(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.kill();
    }
}
