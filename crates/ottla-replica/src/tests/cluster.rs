//! A simulated cluster: brokers that replicate one partition, and the calls between them, which are delayed, lost, repeated and reordered.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerEpoch, BrokerId, ClockDoubt, Entropy, Instant, LeaderEpoch, Offset, SeededEntropy, Timestamp};
use ottla_records::{BatchBuilder, Compression};

use super::controller::Controller;
use super::judge::Judge;
use super::node::{End, Node, Running, config};
use crate::{
    AckLevel, AppendResult, Error, FetchPosition, FollowerFetch, IsrChange, Partition, ProduceOptions, ReplicaProgress,
    ReplicaRead, RequiredAcks,
};

const LAG_TIME_MAX: Duration = Duration::from_secs(5);
const MESSAGES_MAX: usize = 24;

/// A call between two brokers, or between a broker and the controller.
#[derive(Clone, Debug)]
enum Message {
    Fetch(FollowerFetch),
    /// The answer to a Fetch; `Err` has the leader's log start, because the position is out of range.
    Fetched(FetchPosition, Result<ReplicaRead, Offset>),
    Progress(ReplicaProgress),
    HighWatermark(LeaderEpoch, Offset),
    /// A proposal of the ISR, or of durable acks.
    Propose {
        broker_epoch: BrokerEpoch,
        change: IsrChange,
    },
    Refused(IsrChange),
}

/// A message under way. It may reach a later run of the broker than the one that it is meant for.
#[derive(Clone, Debug)]
struct Envelope {
    from: BrokerId,
    /// The receiver; for a message to the controller, the sender again.
    to: BrokerId,
    message: Message,
}

/// The events that a run must have had to show anything, and the number of times that each has happened.
pub(super) type Counts = BTreeMap<Event, u64>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Event {
    Acknowledged,
    Elected,
    PowerCut,
    LostFolder,
    Truncated,
    RestartedLog,
    JoinedIsr,
    MadeDurable,
}

impl Event {
    pub(super) const ALL: [Event; 8] = [
        Event::Acknowledged,
        Event::Elected,
        Event::PowerCut,
        Event::LostFolder,
        Event::Truncated,
        Event::RestartedLog,
        Event::JoinedIsr,
        Event::MadeDurable,
    ];
}

pub(super) struct Cluster {
    entropy: SeededEntropy,
    min_isr: usize,
    /// The broker whose syncs take ten times as long, if there is one of this number.
    slow_disk: usize,
    /// True if the setting `write.caching` changes now and then.
    switches_acks: bool,
    now: Duration,
    controller: Controller,
    nodes: Vec<Node>,
    messages: Vec<Envelope>,
    judge: Judge,
    /// Batches that wait for the acknowledgement of all in-sync replicas, with the run of their leader.
    unacknowledged: Vec<(usize, u64, AppendResult)>,
    appended: u64,
    pub(super) counts: Counts,
}

impl Cluster {
    pub(super) fn new(seed: u64) -> Cluster {
        let entropy = SeededEntropy::new(seed);
        let replicas = 3 + entropy.below(3) as i32;
        let min_isr = 1 + entropy.below(3) as usize;
        let ack_level = if entropy.one_in(4) { AckLevel::Appended } else { AckLevel::Durable };
        let switches_acks = entropy.one_in(3);
        let controller = Controller::new(min_isr, ack_level, entropy.next_u64());
        let nodes = (0..replicas).map(|id| Node::new(BrokerId(id))).collect();
        let mut cluster = Cluster {
            min_isr,
            switches_acks,
            slow_disk: entropy.below(2 * replicas as u64) as usize,
            now: Duration::ZERO,
            controller,
            nodes,
            messages: Vec::new(),
            judge: Judge::default(),
            unacknowledged: Vec::new(),
            appended: 0,
            counts: Counts::new(),
            entropy,
        };
        (0..cluster.nodes.len()).for_each(|at| cluster.start(at));
        cluster.controller.create_partition(replicas);
        cluster
    }

    fn instant(&self) -> Instant {
        Instant(self.now)
    }

    fn wall(&self) -> Timestamp {
        Timestamp(1_000 + self.now.as_millis() as i64)
    }

    fn partition(&self, at: usize) -> Option<Arc<Partition>> {
        self.nodes[at].running.as_ref().map(|running| running.partition.clone())
    }

    /// Takes one step that the seed chooses.
    pub(super) fn step(&mut self) {
        self.now += Duration::from_millis(self.entropy.below(100));
        let at = self.entropy.below(self.nodes.len() as u64) as usize;
        match self.entropy.below(1000) {
            0..100 => self.append(at),
            100..260 => self.sync(at),
            260..400 => self.fetch(at),
            400..450 => self.report_progress(at),
            450..770 => self.deliver_any(),
            770..850 => self.apply_metadata(at),
            850..900 => self.propose_isr(at),
            900..920 => self.nodes[at].checkpoint(),
            920..930 => drop(self.partition(at).map(|partition| partition.retain(self.wall()).unwrap())),
            930..937 => self.end(at),
            937..947 => self.change_acks(),
            947..965 if self.nodes[at].running.is_none() => self.start(at),
            _ => self.change_fencing(at),
        }
        self.check_acknowledgements();
        self.judge.observe(&self.nodes[at], &self.controller);
    }

    fn count(&mut self, event: Event, has_happened: bool) {
        *self.counts.entry(event).or_default() += u64::from(has_happened);
    }

    fn append(&mut self, at: usize) {
        let Some(partition) = self.partition(at) else { return };
        let mut builder = BatchBuilder::new(Compression::None);
        for _ in 0..1 + self.entropy.below(3) {
            builder.append(self.wall(), None, Some(format!("value {}", self.appended).as_bytes()));
        }
        self.appended += 1;
        let acks = if self.entropy.one_in(3) { RequiredAcks::Leader } else { RequiredAcks::InSyncReplicas };
        let options =
            ProduceOptions { acks, zstd_is_allowed: true, may_block: true, now: self.wall(), doubt: ClockDoubt::NONE };
        match partition.append(builder.build().bytes(), &options) {
            Ok(appended) => {
                self.judge.on_append(self.nodes[at].broker_id, appended.leader_epoch);
                if acks == RequiredAcks::InSyncReplicas {
                    self.unacknowledged.push((at, self.nodes[at].starts, appended));
                }
            }
            Err(error) => assert!(matches!(error, Error::NotLeader | Error::NotEnoughReplicas(_)), "{error}"),
        }
    }

    /// Runs a part of the sync that a broker has under way. Its completion can come much later.
    fn sync(&mut self, at: usize) {
        let Some(Running { workers, .. }) = &self.nodes[at].running else { return };
        if at == self.slow_disk && !self.entropy.one_in(10) {
            return;
        }
        if workers.completions_waiting() > 0 {
            workers.complete();
        } else if workers.jobs_waiting() > 0 {
            workers.run_job();
        }
    }

    fn send(&mut self, envelope: Envelope) {
        if self.messages.len() == MESSAGES_MAX {
            let lost = self.entropy.below(MESSAGES_MAX as u64) as usize;
            self.messages.swap_remove(lost);
        }
        self.messages.push(envelope);
    }

    /// The leader of the partition, as the broker knows it.
    fn leader_of(&self, at: usize) -> Option<BrokerId> {
        let node = &self.nodes[at];
        let applied = node.running.as_ref()?.applied;
        self.controller.assignment(applied, node.broker_id)?.leader.filter(|leader| *leader != node.broker_id)
    }

    fn fetch(&mut self, at: usize) {
        let (Some(partition), Some(to)) = (self.partition(at), self.leader_of(at)) else { return };
        let Some(position) = partition.fetch_position() else { return };
        let Running { broker_epoch, .. } = *self.nodes[at].running.as_ref().expect("it runs");
        let from = self.nodes[at].broker_id;
        let bytes_max = 1 + self.entropy.below(600) as usize;
        let fetch = FollowerFetch { broker_id: from, broker_epoch, position, bytes_max, at_least_one_batch: true };
        self.send(Envelope { from, to, message: Message::Fetch(fetch) });
    }

    fn report_progress(&mut self, at: usize) {
        let (Some(partition), Some(to)) = (self.partition(at), self.leader_of(at)) else { return };
        let Some(position) = partition.fetch_position() else { return };
        let from = self.nodes[at].broker_id;
        let progress = ReplicaProgress {
            broker_id: from,
            broker_epoch: self.nodes[at].running.as_ref().expect("it runs").broker_epoch,
            leader_epoch: position.leader_epoch,
            generation: position.generation,
            durable_offset: position.durable_offset,
        };
        self.send(Envelope { from, to, message: Message::Progress(progress) });
    }

    fn propose_isr(&mut self, at: usize) {
        let Some(partition) = self.partition(at) else { return };
        if let Some(change) = partition.isr_change(LAG_TIME_MAX, self.instant()) {
            let from = self.nodes[at].broker_id;
            let broker_epoch = self.nodes[at].running.as_ref().expect("it runs").broker_epoch;
            self.send(Envelope { from, to: from, message: Message::Propose { broker_epoch, change } });
        }
    }

    /// Changes the setting that asks for durable acks.
    fn change_acks(&mut self) {
        if self.switches_acks && self.entropy.one_in(4) {
            let write_caching = self.entropy.one_in(2) && self.are_all_in_sync();
            self.controller.set_write_caching(write_caching);
        }
    }

    /// Delivers one of the messages, or loses it. It may be delivered again later, unless it is a proposal: those are submitted once.
    fn deliver_any(&mut self) {
        if self.messages.is_empty() {
            return;
        }
        let chosen = self.entropy.below(self.messages.len() as u64) as usize;
        let may_repeat = !matches!(self.messages[chosen].message, Message::Propose { .. });
        let envelope = if may_repeat && self.entropy.one_in(10) {
            self.messages[chosen].clone()
        } else {
            self.messages.swap_remove(chosen)
        };
        if !self.entropy.one_in(10) {
            self.deliver(envelope);
        }
    }

    fn deliver(&mut self, Envelope { from, to, message }: Envelope) {
        let (at, now, wall) = (to.0 as usize, self.instant(), self.wall());
        if let Message::Propose { broker_epoch, change } = message {
            let before = self.controller.partition().isr.len();
            let is_accepted = self.controller.alter(from, broker_epoch, &change);
            self.count(Event::JoinedIsr, self.controller.partition().isr.len() > before);
            self.count(Event::MadeDurable, change.make_durable && is_accepted);
            if !is_accepted {
                self.send(Envelope { from, to, message: Message::Refused(change) });
            }
            return;
        }
        let Some(partition) = self.partition(at) else { return };
        let answer = match message {
            Message::Fetch(fetch) => match partition.read_as_replica(&fetch, now) {
                Ok(read) => Some(Message::Fetched(fetch.position, Ok(read))),
                Err(Error::OffsetOutOfRange { log_start, .. }) => {
                    Some(Message::Fetched(fetch.position, Err(log_start)))
                }
                Err(error) => return expect_other_leader(&error),
            },
            Message::Fetched(position, Ok(ReplicaRead::Fetched(fetched))) => {
                partition.append_fetched(&position, fetched, wall).unwrap();
                None
            }
            Message::Fetched(position, Ok(ReplicaRead::Diverging(divergence))) => {
                let generation = partition.log().generation();
                partition.truncate_for(&position, divergence, wall).unwrap();
                self.count(Event::Truncated, partition.log().generation() != generation);
                None
            }
            Message::Fetched(position, Err(log_start)) => {
                let generation = partition.log().generation();
                partition.restart_at(&position, log_start, wall).unwrap();
                self.count(Event::RestartedLog, partition.log().generation() != generation);
                None
            }
            Message::Progress(progress) => match partition.on_replica_progress(&progress, now) {
                Ok(high_watermark) => Some(Message::HighWatermark(progress.leader_epoch, high_watermark)),
                Err(error) => return expect_other_leader(&error),
            },
            Message::HighWatermark(leader_epoch, high_watermark) => {
                partition.on_leader_high_watermark(leader_epoch, high_watermark);
                None
            }
            Message::Refused(change) => {
                partition.on_isr_change_failed(&change);
                None
            }
            Message::Propose { .. } => unreachable!("the controller has it"),
        };
        self.judge.observe(&self.nodes[at], &self.controller);
        if let Some(message) = answer {
            self.send(Envelope { from: to, to: from, message });
        }
    }

    /// Applies one of the images that the broker does not have yet.
    fn apply_metadata(&mut self, at: usize) {
        let newest = self.controller.image_count() - 1;
        let (now, broker_id) = (self.instant(), self.nodes[at].broker_id);
        let Some(running) = &self.nodes[at].running else { return };
        let newer = (newest - running.applied) as u64;
        let passed_over = if self.entropy.one_in(2) { 0 } else { self.entropy.below(newer + 1) as usize };
        let applied = newest - passed_over;
        let partition = running.partition.clone();
        partition.reconfigure(config(self.controller.write_caching(applied)));
        self.judge.observe(&self.nodes[at], &self.controller);
        self.nodes[at].running.as_mut().expect("it runs").applied = applied;
        if let Some(assignment) = self.controller.assignment(applied, broker_id) {
            partition.apply_role(&assignment, now);
            if assignment.leader.is_none() && !self.controller.is_fenced(broker_id) {
                let broker_epoch = self.nodes[at].running.as_ref().expect("it runs").broker_epoch;
                self.change_metadata(|controller| controller.report(broker_id, broker_epoch, partition.report()));
            }
        }
        self.judge.observe(&self.nodes[at], &self.controller);
    }

    fn start(&mut self, at: usize) {
        let wall = self.wall();
        let node = &mut self.nodes[at];
        let (broker_id, was_clean) = (node.broker_id, node.was_clean);
        let (partition, workers) = node.open(wall);
        let starts = node.starts;
        let broker_epoch = self.change_metadata(|controller| controller.register(broker_id, starts, was_clean));
        let applied = self.controller.image_count() - 1;
        self.nodes[at].running = Some(Running { partition, workers, broker_epoch, applied });
        self.apply_metadata(at);
        // Some brokers end again before they are let in.
        if starts == 1 || self.entropy.one_in(2) {
            self.unfence(at);
        }
    }

    fn unfence(&mut self, at: usize) {
        let broker_id = self.nodes[at].broker_id;
        let Some(Running { partition, broker_epoch, applied, .. }) = &self.nodes[at].running else { return };
        let (broker_epoch, applied, report) = (*broker_epoch, *applied, partition.report());
        self.change_metadata(|controller| controller.unfence(broker_id, broker_epoch, applied, report));
    }

    fn end(&mut self, at: usize) {
        if self.nodes[at].running.is_none() {
            return;
        }
        let end = match self.entropy.below(7) {
            _ if !self.may_lose_cache() => End::Stop,
            0 => End::Stop,
            6 if self.has_other_member(at) => End::LoseFolder,
            1 | 2 => End::Kill,
            _ => End::PowerCut { seed: self.entropy.next_u64() },
        };
        self.count(Event::PowerCut, matches!(end, End::PowerCut { .. }));
        self.count(Event::LostFolder, end == End::LoseFolder);
        self.nodes[at].end(end);
        self.judge.forget(self.nodes[at].broker_id);
    }

    /// True if a broker may end uncleanly. With cached acks, records survive only as long as another member has them, and the controller
    /// knows of each loss before the next.
    fn may_lose_cache(&self) -> bool {
        self.controller.partition().durable_acks || self.min_isr == 1 || self.are_all_in_sync()
    }

    /// True if the records survive the loss of this broker's replica.
    fn has_other_member(&self, at: usize) -> bool {
        let partition = self.controller.partition();
        partition.isr.iter().chain(&partition.elr).any(|member| *member != self.nodes[at].broker_id)
    }

    fn are_all_in_sync(&self) -> bool {
        let are_all_here = self.nodes.iter().all(|node| node.running.is_some());
        are_all_here && self.controller.partition().isr.len() == self.nodes.len()
    }

    /// Fences a broker that does not run, and now and then one that does, or unfences it.
    fn change_fencing(&mut self, at: usize) {
        let broker_id = self.nodes[at].broker_id;
        let is_fenced = self.controller.is_fenced(broker_id);
        match &self.nodes[at].running {
            Some(_) if is_fenced => self.unfence(at),
            Some(_) if !self.entropy.one_in(20) => {}
            _ if !is_fenced => self.change_metadata(|controller| controller.fence(broker_id)),
            _ => {}
        }
    }

    fn change_metadata<R>(&mut self, change: impl FnOnce(&mut Controller) -> R) -> R {
        let before = self.controller.leader_epoch();
        let result = change(&mut self.controller);
        self.count(Event::Elected, self.controller.leader_epoch() != before);
        result
    }

    /// Checks the batches whose producers wait.
    fn check_acknowledgements(&mut self) {
        for (at, start, appended) in std::mem::take(&mut self.unacknowledged) {
            let node = &self.nodes[at];
            let Some(Running { partition, .. }) = node.running.as_ref().filter(|_| node.starts == start) else {
                continue;
            };
            match partition.is_acknowledged(&appended) {
                Ok(true) => {
                    self.judge.observe(node, &self.controller);
                    self.judge.check_acknowledged(&appended, &self.controller);
                    self.count(Event::Acknowledged, true);
                }
                Ok(false) => self.unacknowledged.push((at, start, appended)),
                Err(_) => {}
            }
        }
    }

    /// Ends all faults. The replicas must come to the same records, all of them in sync, within a minute.
    pub(super) fn heal(&mut self) {
        self.messages.clear();
        for _ in 0..600 {
            self.now += Duration::from_millis(100);
            for at in 0..self.nodes.len() {
                if self.nodes[at].running.is_none() {
                    self.start(at);
                }
                let broker_id = self.nodes[at].broker_id;
                if self.controller.is_fenced(broker_id) {
                    self.change_fencing(at);
                }
                let newest = self.controller.image_count() - 1;
                while self.nodes[at].running.as_ref().is_some_and(|running| running.applied < newest) {
                    self.apply_metadata(at);
                }
                let workers = &self.nodes[at].running.as_ref().expect("it was started").workers;
                (0..workers.completions_waiting()).for_each(|_| workers.complete());
                workers.run_all();
                self.nodes[at].checkpoint();
                self.fetch(at);
                self.propose_isr(at);
                while let Some(envelope) = self.messages.pop() {
                    self.deliver(envelope);
                }
                self.judge.observe(&self.nodes[at], &self.controller);
            }
            if self.is_whole() {
                return self.judge.check_equal();
            }
        }
        let logs = self.nodes.iter().filter_map(|node| node.running.as_ref());
        let ends: Vec<_> = logs.map(|r| (r.partition.log().log_end_offset(), r.partition.high_watermark())).collect();
        panic!("the replicas do not come together: {ends:?}, {:?}", self.controller.partition());
    }

    fn is_whole(&self) -> bool {
        let partitions: Vec<_> = (0..self.nodes.len()).filter_map(|at| self.partition(at)).collect();
        let end = partitions[0].log().log_end_offset();
        let is_equal =
            |partition: &Arc<Partition>| partition.log().log_end_offset() == end && partition.high_watermark() == end;
        self.controller.partition().isr.len() == self.nodes.len() && partitions.iter().all(is_equal)
    }
}

/// Calls may reach a broker that does not lead in the caller's epoch.
fn expect_other_leader(error: &Error) {
    let is_expected =
        matches!(error, Error::NotLeader | Error::FencedLeaderEpoch { .. } | Error::UnknownLeaderEpoch { .. });
    assert!(is_expected, "{error}");
}
