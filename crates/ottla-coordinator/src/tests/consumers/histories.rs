//! Histories that a seed draws: members of both protocols join, leave, die and lose responses, topics and subscriptions change, appends
//! fail, and the coordinator loads a log that compaction has thinned out. No partition ever has two readers, and in the end each has one.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_base::{Entropy, Instant, PartitionIndex, SeededEntropy};
use ottla_protocol::consumer::Subscription;

use super::{World, join, join_classic, orders_assignment};
use crate::testing::{Coordinator, GROUP, SESSION, heartbeat, seconds, syncing};
use crate::{AppendError, Cluster, ConsumerHeartbeat, Error, JoinedGroup, ParkedReply, Partitions, SyncGroup, Ticket};

const SEEDS: u64 = 40;
const STEPS: usize = 600;

struct Client {
    member_id: String,
    /// The partitions that it is reading.
    reads: Partitions,
    /// The time of its last request that is known to have renewed its session.
    renewed_at: Instant,
    protocol: Protocol,
}

enum Protocol {
    Newer(Box<Newer>),
    Classic(Classic),
}

struct Newer {
    /// Its full request, with its epoch.
    request: ConsumerHeartbeat,
    /// The assignment that it has been told and has not begun to take up.
    told: Option<Partitions>,
    /// The assignment that it is going to read, whatever it hears meanwhile.
    taking: Option<Partitions>,
    /// True if its next request says everything.
    is_unsure: bool,
    /// True if its next request says what it reads.
    has_news: bool,
}

/// The next step of a cooperative member.
enum Classic {
    Join,
    AwaitJoin(Ticket),
    Sync(JoinedGroup),
    AwaitSync(Ticket, JoinedGroup),
    Heartbeat(JoinedGroup),
}

struct History {
    seed: u64,
    entropy: SeededEntropy,
    world: World,
    clients: Vec<Client>,
    loses_responses: bool,
}

impl History {
    fn below(&self, bound: usize) -> usize {
        self.entropy.below(bound as u64) as usize
    }

    fn is_response_lost(&self) -> bool {
        self.loses_responses && self.entropy.one_in(8)
    }

    fn step(&mut self) {
        match self.below(100) {
            0..4 if self.clients.len() < 6 => self.add(self.entropy.one_in(2)),
            4..7 if !self.clients.is_empty() => {
                let client = self.clients.swap_remove(self.below(self.clients.len()));
                // Or else it has died.
                if !self.entropy.one_in(4) {
                    self.leave(&client);
                }
            }
            7 => _ = self.world.cluster.put("orders", self.below(12) as i32),
            8 => _ = self.world.cluster.put("payments", 1 + self.below(5) as i32),
            9 => self.world.cluster.delete("payments"),
            10 | 11 => self.reload(),
            12..16 => self.world.coordinator.fail_appends(self.entropy.one_in(6).then_some(AppendError::DiskFull)),
            16..22 => self.advance(Duration::from_millis(self.below(1500) as u64)),
            22..24 if !self.clients.is_empty() => self.resubscribe(self.below(self.clients.len())),
            _ if !self.clients.is_empty() => self.act(self.below(self.clients.len())),
            _ => {}
        }
    }

    fn add(&mut self, is_classic: bool) {
        let mut request = join(&format!("member-{}", self.entropy.next_u64()));
        // Instance ids come again, so that members find the place of a predecessor taken or free.
        request.instance_id = self.entropy.one_in(3).then(|| format!("desk-{}", self.below(2)));
        request.expression = self.entropy.one_in(3).then(|| "pay.*".to_owned());
        request.assignor = self.entropy.one_in(3).then(|| "range".to_owned());
        request.rack_id = self.entropy.one_in(3).then(|| format!("r{}", self.below(2)));
        let is_taken =
            |it: &Client| matches!(&it.protocol, Protocol::Newer(it) if it.request.instance_id == request.instance_id);
        if self.clients.iter().any(is_taken) {
            request.instance_id = None;
        }
        let (member_id, protocol) = match is_classic {
            true => (String::new(), Protocol::Classic(Classic::Join)),
            false => (
                request.member_id.clone(),
                Protocol::Newer(Box::new(Newer {
                    request,
                    told: None,
                    taking: None,
                    is_unsure: true,
                    has_news: false,
                })),
            ),
        };
        self.clients.push(Client {
            member_id,
            reads: Partitions::new(),
            renewed_at: self.world.coordinator.now.monotonic,
            protocol,
        });
    }

    fn resubscribe(&mut self, at: usize) {
        let expression = ["", "pay.*", "paym.*"][self.below(3)];
        if let Protocol::Newer(newer) = &mut self.clients[at].protocol {
            (newer.request.expression, newer.is_unsure) = (Some(expression.to_owned()), true);
        }
    }

    fn leave(&mut self, client: &Client) {
        let coordinator = &mut self.world.coordinator;
        // A client leaves once, whatever the answer.
        let _ = match &client.protocol {
            Protocol::Newer(newer) => {
                let request = &newer.request;
                let member_epoch = if request.instance_id.is_some() { -2 } else { -1 };
                coordinator.consumer_heartbeat(&ConsumerHeartbeat { member_epoch, ..request.clone() }).map(drop)
            }
            Protocol::Classic(_) => coordinator.leave(&[(&client.member_id, None)]).map(drop),
        };
    }

    fn reload(&mut self) {
        let live = &self.world.coordinator;
        let log = live.shard.writer().compacted(|| !self.entropy.one_in(4));
        let loaded = Coordinator::load(log, self.world.config.clone(), live.now);
        live.shard.assert_same_group(&loaded.shard, GROUP, live.now);
        self.world.coordinator = loaded;
        for client in &mut self.clients {
            match &mut client.protocol {
                // librdkafka may find the next coordinator without having seen an error.
                Protocol::Newer(newer) => newer.is_unsure |= self.entropy.one_in(2),
                Protocol::Classic(step @ (Classic::AwaitJoin(_) | Classic::AwaitSync(..))) => *step = Classic::Join,
                Protocol::Classic(_) => {}
            }
        }
        // The next coordinator draws other member ids.
        self.advance(Duration::from_millis(1));
    }

    /// Lets time pass, in which clients take up what they were told. One whose session may be over stops reading, and joins again.
    fn advance(&mut self, span: Duration) {
        for client in &mut self.clients {
            if let Protocol::Newer(newer) = &mut client.protocol {
                (0..3).for_each(|_| newer.take_up(&mut client.reads));
            }
        }
        self.world.coordinator.advance(span);
        let now = self.world.coordinator.now.monotonic;
        for client in self.clients.iter_mut().filter(|client| client.renewed_at + SESSION <= now) {
            client.renewed_at = now;
            client.reads.clear();
            match &mut client.protocol {
                Protocol::Newer(newer) => newer.begin_anew(),
                Protocol::Classic(step) => *step = Classic::Join,
            }
        }
    }

    fn act(&mut self, at: usize) {
        let mut client = self.clients.swap_remove(at);
        client.protocol = match std::mem::replace(&mut client.protocol, Protocol::Classic(Classic::Join)) {
            Protocol::Newer(newer) => Protocol::Newer(self.act_as_newer(&mut client, newer)),
            Protocol::Classic(step) => Protocol::Classic(self.act_as_classic(&mut client, step)),
        };
        for other in &self.clients {
            assert!(
                other.reads.is_disjoint(&client.reads),
                "seed {}: {} and {}",
                self.seed,
                other.member_id,
                client.member_id
            );
        }
        self.clients.push(client);
    }

    fn act_as_newer(&mut self, client: &mut Client, mut newer: Box<Newer>) -> Box<Newer> {
        if (newer.told.is_some() || newer.taking.is_some()) && self.entropy.one_in(2) {
            newer.take_up(&mut client.reads);
            return newer;
        }
        let owned = (newer.is_unsure || newer.has_news).then(|| client.reads.clone());
        let request = match newer.is_unsure {
            true => ConsumerHeartbeat { owned, ..newer.request.clone() },
            false => ConsumerHeartbeat { owned, ..super::beat(&client.member_id, newer.request.member_epoch) },
        };
        let sent_at = self.world.coordinator.now.monotonic;
        match self.world.coordinator.consumer_heartbeat(&request) {
            Ok(reply) if !self.is_response_lost() => {
                (newer.request.member_epoch, client.renewed_at) = (reply.member_epoch, sent_at);
                (newer.told, newer.is_unsure, newer.has_news) = (reply.assignment.or(newer.told), false, false);
            }
            // After a timeout, librdkafka only repeats its request.
            Ok(_) if self.entropy.one_in(2) => {}
            Ok(_) | Err(Error::Append(_) | Error::UnreleasedInstance) => (newer.told, newer.is_unsure) = (None, true),
            Err(Error::FencedMemberEpoch { .. } | Error::UnknownMember) => {
                client.reads.clear();
                newer.begin_anew();
            }
            Err(error) => panic!("seed {}: {error}", self.seed),
        }
        newer
    }

    fn act_as_classic(&mut self, client: &mut Client, step: Classic) -> Classic {
        let (now, is_lost) = (self.world.coordinator.now, self.is_response_lost());
        let sync = if let Classic::Sync(joined) = &step { Some(self.assign(joined)) } else { None };
        let coordinator = &mut self.world.coordinator;
        let next = match step {
            Classic::Join => {
                let owned: Vec<i32> = client.reads.iter().map(|(_, index)| index.0).collect();
                let request =
                    crate::JoinGroup { requires_known_member_id: true, ..join_classic(&client.member_id, &owned) };
                let outcome = coordinator.shard.join_group(&request, now);
                Ok(Classic::AwaitJoin(coordinator.note(outcome)))
            }
            Classic::Sync(joined) => {
                let outcome = coordinator.shard.sync_group(&sync.expect("it syncs"), now);
                Ok(Classic::AwaitSync(coordinator.note(outcome), joined))
            }
            Classic::AwaitJoin(ticket) | Classic::AwaitSync(ticket, _) if coordinator.is_parked(ticket) => Ok(step),
            Classic::AwaitJoin(_) | Classic::AwaitSync(..) if is_lost => Ok(Classic::Join),
            Classic::AwaitJoin(ticket) => coordinator.join_result(ticket).map(Classic::Sync),
            Classic::AwaitSync(ticket, joined) => {
                let Some(ParkedReply::Sync(synced)) = coordinator.take(ticket) else { unreachable!("it is completed") };
                synced.map(|synced| {
                    let before = std::mem::replace(&mut client.reads, self.world.decode(&synced.assignment));
                    if before.is_subset(&client.reads) { Classic::Heartbeat(joined) } else { Classic::Join }
                })
            }
            Classic::Heartbeat(joined) => {
                let outcome = coordinator.shard.heartbeat(&heartbeat(&joined), now);
                coordinator
                    .note(outcome)
                    .map(|()| Classic::Heartbeat(joined))
                    .inspect(|_| client.renewed_at = now.monotonic)
            }
        };
        next.unwrap_or_else(|error| {
            match error {
                Error::MemberIdRequired { member_id } => client.member_id = member_id,
                Error::UnknownMember => (client.member_id, client.reads) = Default::default(),
                Error::IllegalGeneration { .. } => client.reads.clear(),
                Error::RebalanceInProgress | Error::Superseded | Error::NotCoordinator | Error::Append(_) => {}
                error => panic!("seed {}: {error}", self.seed),
            }
            Classic::Join
        })
    }

    /// A member's sync. A leader leaves the members what they read, and takes the rest.
    fn assign(&self, joined: &JoinedGroup) -> SyncGroup {
        let owned = |metadata: &[u8]| Subscription::decode(metadata).unwrap().owned.remove(0).1;
        let mut shares: Vec<_> =
            joined.members.iter().map(|it| (it.member_id.to_string(), owned(&it.metadata))).collect();
        let taken: BTreeSet<i32> = shares.iter().flat_map(|(_, indexes)| indexes.clone()).collect();
        if let Some((_, own)) = shares.iter_mut().find(|(member_id, _)| **member_id == *joined.member_id) {
            own.extend(
                self.partitions("orders").iter().map(|(_, index)| index.0).filter(|index| !taken.contains(index)),
            );
        }
        let assignments = shares.into_iter().map(|(member_id, indexes)| (member_id, orders_assignment(&indexes)));
        SyncGroup { assignments: assignments.collect(), ..syncing(joined) }
    }

    fn partitions(&self, topic: &str) -> Partitions {
        let found = self.world.cluster.topics().find(topic);
        found.iter().flat_map(|(id, count)| (0..*count).map(|index| (*id, PartitionIndex(index)))).collect()
    }

    /// Lets all clients act, until the group is stable as one of `group_type` and every partition of a subscribed topic is read.
    fn converge(&mut self, group_type: &str) {
        let has_expression = |it: &Client| match &it.protocol {
            Protocol::Newer(newer) => newer.request.expression.as_ref().is_some_and(|it| !it.is_empty()),
            Protocol::Classic(_) => false,
        };
        let mut all = self.partitions("orders");
        all.extend(self.partitions("payments").iter().filter(|_| self.clients.iter().any(has_expression)));
        for _ in 0..10 * SESSION.as_secs() {
            for _ in 0..10 * self.clients.len() {
                self.act(self.below(self.clients.len()));
            }
            let read: Partitions = self.clients.iter().flat_map(|client| client.reads.clone()).collect();
            if read == all && self.world.listed() == Some((group_type, "Stable")) {
                return;
            }
            self.advance(seconds(1));
        }
        panic!("seed {}: the group is {:?}, and not a stable {group_type} one", self.seed, self.world.listed());
    }
}

impl Newer {
    fn begin_anew(&mut self) {
        (self.request.member_epoch, self.told, self.taking, self.is_unsure) = (0, None, None, true);
    }

    /// Finishes to take up an assignment, or begins to.
    fn take_up(&mut self, reads: &mut Partitions) {
        match self.taking.take() {
            Some(taken) => (*reads, self.has_news) = (taken, true),
            None => self.taking = self.told.take(),
        }
    }
}

#[test]
fn no_partition_has_two_readers_and_the_group_converges() {
    for seed in 0..SEEDS {
        let (entropy, world) = (SeededEntropy::new(seed), World::new());
        world.cluster.configure(|config| config.assignment_interval = seconds(seed % 2));
        let mut history = History { seed, entropy, world, clients: Vec::new(), loses_responses: true };
        (0..STEPS).for_each(|_| history.step());

        history.loses_responses = false;
        history.world.coordinator.fail_appends(None);
        history.add(false);
        history.add(true);
        history.converge("consumer");
        let newer: Vec<_> = history.clients.extract_if(.., |it| matches!(it.protocol, Protocol::Newer(_))).collect();
        newer.iter().for_each(|client| history.leave(client));
        history.converge("classic");
    }
}
