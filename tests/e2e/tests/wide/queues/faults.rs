//! Workers on Java, librdkafka and franz-go finish jobs on three nodes, while leaders, coordinators and the workers themselves are killed.
//! The checker of `history::queues` judges what they saw.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, Result};
use e2e::Sample;
use history::queues::{self, Acknowledgement, Delivery, Group, Interruption, Job, Letter, Member, Place};
use history::queues::{Note, QueueHistory, Retries, Span, Terms, Verb};
use history::{Key, Offset, Outcome, Value};
use rdkafka::Message as _;
use testkit::{ClientProgram, Cluster, ClusterPlan, proof, requests, wait};

use super::support::{is_drained, number, ottla, status, wall_ms, wall_ns};
use super::worker::Worker;
use crate::exactly_once::support::{Key as KeyType, coordinator};

const QUEUE: &str = "jobs";
const DEAD_LETTERS: &str = "dlq.jobs";
const STATE: &str = "__queue_state";
const GROUP: Group = Group(0);
const PARTITIONS: u32 = 3;
const PROGRAMS: [ClientProgram; 3] = [ClientProgram::Java, ClientProgram::ConfluentKafka, ClientProgram::FranzGo];

const LOCK_MS: u64 = 5_000;
const BACKOFF_MS: u64 = 100;
const ATTEMPTS: u16 = 5;

/// A third of the jobs are delayed by up to so long, which keeps the workers busy throughout a fault.
const DELAY_MS_MAX: u64 = 3_000;

/// The time in which the workers must finish some job: a session, a lock, and the start of a JVM on a busy machine.
const PATIENCE: Duration = Duration::from_secs(90);

#[test]
fn every_job_is_finished_once_while_nodes_and_workers_are_killed() -> Result<()> {
    let (jobs, rounds) = if proof::is_full_size() { (1_000_000, 24) } else { (10_000, 4) };
    let mut run = Run::start(jobs)?;
    for round in 0..rounds {
        // The fault comes when about a third of this round's jobs are finished: each has more than 30 bytes of events.
        let printed = run.printed() + jobs / rounds * 10;
        run.add(jobs * round / rounds..jobs * (round + 1) / rounds);
        wait::for_up_to(PATIENCE, || (run.printed() > printed).then_some(())).context("the workers stand still")?;
        run.inflict(round)?;
    }
    run.drain();
    let history = run.into_history()?;

    let anomalies = queues::check(&history);
    let first: Vec<String> = anomalies.iter().take(20).map(ToString::to_string).collect();
    assert!(anomalies.is_empty(), "{} anomalies:\n{}", anomalies.len(), first.join("\n"));
    // Dead letters would also satisfy the checker, if the workers got nothing done.
    let letters = history.letters.len() as u64;
    assert!((jobs / 50..jobs / 20).contains(&letters), "{letters} dead letters");
    proof::report("jobs", jobs.into());
    proof::report("deliveries", history.deliveries.len() as u128);
    let unconfirmed = history.acknowledgements.iter().filter(|it| it.outcome != Outcome::Ok);
    proof::report("acknowledgements without a confirmation", unconfirmed.count() as u128);
    proof::report("dead letters", letters.into());
    proof::report("kills", rounds.into());
    Ok(())
}

struct Run {
    /// Every worker that was started. Its index is its number as a member.
    workers: Vec<Worker>,
    /// The number of the running worker of each program.
    running: [usize; PROGRAMS.len()],
    cluster: Cluster,
    history: QueueHistory,
    jobs: u64,
}

impl Run {
    fn start(jobs: u64) -> Result<Run> {
        let cluster = ClusterPlan::combined(3)
            .setting("offsets.topic.num.partitions", 3)
            .setting("share.coordinator.state.topic.num.partitions", 3)
            .setting("group.share.min.heartbeat.interval.ms", 500)
            .setting("group.share.heartbeat.interval.ms", 500)
            .setting("group.share.min.session.timeout.ms", 6_000)
            .setting("group.share.session.timeout.ms", 6_000)
            .setting("group.share.min.record.lock.duration.ms", LOCK_MS)
            .setting("group.share.record.lock.duration.ms", LOCK_MS)
            .start()?;
        let bootstrap = cluster.bootstrap();
        ottla(&bootstrap, &format!("queue create {QUEUE} --partitions {PARTITIONS} --attempts {ATTEMPTS}"), "")?;
        let backoff = format!("--set share.retry.backoff.ms={BACKOFF_MS} --set share.retry.backoff.jitter=0");
        ottla(&bootstrap, &format!("config alter --group {QUEUE} {backoff}"), "")?;
        [QUEUE, DEAD_LETTERS, STATE].into_iter().for_each(|topic| cluster.wait_until_in_sync(topic));
        let terms = Terms {
            lock_ns: LOCK_MS * 1_000_000,
            delivery_limit: ATTEMPTS,
            locks_max: 2_000,
            backoff_ns: BACKOFF_MS * 1_000_000,
            backoff_max_ns: (BACKOFF_MS << ATTEMPTS) * 1_000_000,
            is_read_committed: false,
            has_dead_letters: true,
            orders_by_key: false,
        };
        let history = QueueHistory { groups: BTreeMap::from([(GROUP, terms)]), ..QueueHistory::default() };
        let mut run = Run { workers: Vec::new(), running: [0; PROGRAMS.len()], cluster, history, jobs };
        (0..PROGRAMS.len()).try_for_each(|program| run.start_worker(program))?;
        Ok(run)
    }

    fn start_worker(&mut self, program: usize) -> Result<()> {
        self.running[program] = self.workers.len();
        self.workers.push(Worker::start(PROGRAMS[program], &self.cluster.bootstrap(), QUEUE, &[])?);
        Ok(())
    }

    /// A number that rises with each event of a worker.
    fn printed(&self) -> u64 {
        self.workers.iter().map(|worker| worker.process.stdout_bytes()).sum()
    }

    /// The value of a job, which tells the workers what to do with it. Two in a hundred end as dead letters.
    fn value(&self, number: u64) -> String {
        let steps = match number % 100 {
            0 => "reject",
            1 => "release",
            2..10 => "release accept",
            _ if number % (self.jobs / 50) == 10 => "slow",
            _ => "accept",
        };
        format!("{number} {steps}")
    }

    fn add(&mut self, numbers: Range<u64>) {
        for partition in 0..PARTITIONS {
            let (begun_ns, now_ms) = (wall_ns(), wall_ms());
            let numbers = numbers.clone().filter(|number| number % u64::from(PARTITIONS) == u64::from(partition));
            let due_ms = |number: u64| (number / 7).is_multiple_of(3).then_some(now_ms + number * 37 % DELAY_MS_MAX);
            let sample = |number| {
                let header = |due_ms: u64| ("ottla-deliver-at".to_owned(), Some(due_ms.to_string().into_bytes()));
                let headers = due_ms(number).map(header).into_iter().collect();
                Sample { key: None, value: Some(self.value(number).into_bytes()), headers, timestamp: None }
            };
            let samples: Vec<Sample> = numbers.clone().map(sample).collect();
            let settings = [("enable.idempotence", "true"), ("batch.num.messages", "100")];
            let offsets = e2e::produce(&self.cluster.bootstrap(), QUEUE, partition as i32, &settings, &samples);
            let span = Span { begun_ns, ended_ns: wall_ns() };
            self.history.jobs.extend(numbers.zip(offsets).map(|(number, offset)| Job {
                value: Value(number),
                key: Key(partition),
                offset: Some(Offset(offset.expect("all nodes are up"))),
                span,
                due_ns: due_ms(number).map(|due_ms| due_ms * 1_000_000),
                unique: None,
                transaction: None,
                record_key: None,
                retries: Retries::default(),
            }));
        }
    }

    fn inflict(&mut self, round: u64) -> Result<()> {
        let (turn, begun_ns) = ((round / 4) as u32 % 3, wall_ns());
        let node = match round % 4 {
            0 => self.cluster.leader(QUEUE, turn),
            1 => coordinator(&mut self.cluster, KeyType::Group, QUEUE),
            2 => self.cluster.leader(STATE, turn),
            _ => return self.replace_worker(turn as usize),
        };
        self.cluster.node(node).kill()?;
        wait::until("others lead", || {
            let partitions = self.cluster.partitions(node % 3 + 1, QUEUE).ok()?;
            partitions.iter().all(|state| state.leader.is_some_and(|leader| leader != node)).then_some(())
        });
        self.cluster.node(node).start()?;
        [QUEUE, DEAD_LETTERS, STATE, "__consumer_offsets"]
            .into_iter()
            .for_each(|it| self.cluster.wait_until_in_sync(it));
        self.history.interruptions.push(Interruption { member: None, span: Span { begun_ns, ended_ns: wall_ns() } });
        Ok(())
    }

    /// Kills a worker, if possible while it holds jobs, and starts another.
    fn replace_worker(&mut self, program: usize) -> Result<()> {
        let process = &mut self.workers[self.running[program]].process;
        let printed = process.stdout_bytes();
        wait::for_up_to(Duration::from_millis(DELAY_MS_MAX), || (process.stdout_bytes() > printed).then_some(()));
        assert_eq!(process.status(), None, "{:?} has ended by itself", PROGRAMS[program]);
        let span = Span { begun_ns: wall_ns(), ended_ns: u64::MAX };
        process.kill();
        self.history.interruptions.push(Interruption { member: Some(Member(self.running[program] as u32)), span });
        self.start_worker(program)
    }

    /// Waits until all queues are empty, for as long as the workers make progress.
    fn drain(&mut self) {
        for partition in 0..PARTITIONS {
            loop {
                let (printed, mut last) = (self.printed(), None);
                let is_empty = wait::for_up_to(PATIENCE, || {
                    let leader = self.cluster.leader(QUEUE, partition);
                    let state = last.insert(status(self.cluster.node(leader).address(), QUEUE, partition as i32));
                    // The pause leaves the nodes to the workers.
                    wait::observe(Duration::from_millis(100), || state.as_ref().is_ok_and(is_drained).then_some(()))
                });
                if is_empty.is_some() {
                    break;
                }
                assert!(self.printed() > printed, "partition {partition} stands still: {last:?}");
            }
        }
    }

    fn into_history(mut self) -> Result<QueueHistory> {
        self.running.into_iter().try_for_each(|member| self.workers[member].stop())?;
        for (member, worker) in (0..).zip(&self.workers) {
            add_events(&mut self.history, Member(member), worker);
        }
        let partitions = self.cluster.partitions(1, DEAD_LETTERS)?.len();
        (0..partitions as u32).try_for_each(|partition| self.read_letters(partition))?;
        Ok(QueueHistory { is_drained: true, ..self.history })
    }

    fn read_letters(&mut self, partition: u32) -> Result<()> {
        let leader = self.cluster.leader(DEAD_LETTERS, partition);
        let latest = requests::list_offsets(DEAD_LETTERS, partition as i32, -1);
        let response = self.cluster.node(leader).client()?.call(requests::LIST_OFFSETS_VERSION, &latest)?;
        let count = usize::try_from(response.topics[0].partitions[0].offset)?;
        let (bootstrap, from) = (self.cluster.bootstrap(), rdkafka::Offset::Beginning);
        let consumer = e2e::consumer(&bootstrap, DEAD_LETTERS, partition as i32, from, &[]);
        let letters = e2e::read_messages(&consumer, count, |message| {
            let headers = e2e::sample(message).headers;
            let header = |name: &str| {
                let found = headers.iter().find(|(key, _)| key.strip_prefix("__dlq.errors.") == Some(name));
                number(
                    found.and_then(|(_, value)| value.as_deref()).unwrap_or_else(|| panic!("a letter has no {name}")),
                )
            };
            let value = message.payload().unwrap_or_default();
            Letter {
                place: place(header("partition") as u32, header("offset") as i64),
                value: (self.value(number(value)).as_bytes() == value).then(|| Value(number(value))),
                count: header("delivery.count") as u16,
                reason: None,
                read_ns: wall_ns(),
            }
        });
        self.history.letters.extend(letters);
        Ok(())
    }
}

fn add_events(history: &mut QueueHistory, member: Member, worker: &Worker) {
    let (received, sent) = worker.events();
    history.deliveries.extend(received.iter().map(|record| Delivery {
        place: place(record.partition, record.offset),
        value: Value(number(record.value.as_bytes())),
        count: record.count,
        member,
        span: Span { begun_ns: record.fetched_after_ns, ended_ns: record.at_ns },
    }));
    history.acknowledgements.extend(sent.iter().map(|record| Acknowledgement {
        place: place(record.partition, record.offset),
        member,
        verb: match record.verb.as_str() {
            "accept" => Verb::Accept,
            "release" => Verb::Release,
            "reject" => Verb::Reject,
            other => panic!("no job asks for {other}"),
        },
        span: Span { begun_ns: record.begun_ns, ended_ns: record.confirmed_ns.unwrap_or(u64::MAX) },
        outcome: if record.confirmed_ns.is_some() { Outcome::Ok } else { Outcome::Info },
        note: Note::default(),
    }));
}

fn place(partition: u32, offset: i64) -> Place {
    Place { group: GROUP, key: Key(partition), offset: Offset(offset) }
}
