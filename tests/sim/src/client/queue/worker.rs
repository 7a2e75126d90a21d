//! [`Worker`]: one member of a share group. It visits the leaders of its partitions in turn, as librdkafka does.
//!
//! Unlike Kafka's clients, it also takes an acknowledgement to a new leader, which must know the hold.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use history::queues::{EmptyFetch, Verb};
use ottla_base::Entropy;
use ottla_net::timer;

use super::membership::Membership;
use super::messages::{self, Acquired, Appetite, Sender, Verdicts};
use super::session::Session;
use super::{Ledger, key, partition_id};
use crate::client::ClientContext;
use crate::client::transaction::draw_span;
use crate::queue_options::{QueuesPlan, WorkerPlan};

/// The longest wait of a ShareFetch.
const WAIT_MAX: Duration = Duration::from_millis(400);

/// One in so many jobs fails at every attempt.
const POISON_ONE_IN: u64 = 19;

/// The treatment of jobs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Temper {
    /// Any acknowledgement at any time, or none.
    Erratic,
    /// Every job is accepted at once.
    Diligent,
    /// Every lock is renewed for ever.
    Hoarding,
}

/// A worker with one member id.
pub(crate) struct Worker {
    context: ClientContext,
    ledger: Ledger,
    plan: WorkerPlan,
    lock: Duration,
    sender: Sender,
    temper: Temper,
    membership: Membership,
    sessions: BTreeMap<usize, Session>,
    /// The acknowledgements to come, by partition and offset, each with its time in the journal. `None` reports a gap.
    agenda: BTreeMap<(i32, i64), (Duration, Option<Verb>)>,
    /// True if nothing but an empty queue can explain an empty fetch.
    expects_records: bool,
}

impl Worker {
    pub(crate) fn new(context: ClientContext, ledger: Ledger, plan: WorkerPlan, queues: &QueuesPlan) -> Worker {
        let WorkerPlan { group, version, writes_notes, .. } = plan;
        let sender = Sender {
            group,
            member: ledger.new_member(),
            version,
            response_timeout: queues.response_timeout,
            writes_notes,
        };
        Worker {
            context,
            ledger,
            plan,
            lock: queues.of(group).lock,
            sender,
            temper: Temper::Diligent,
            membership: Membership::default(),
            sessions: BTreeMap::new(),
            agenda: BTreeMap::new(),
            expects_records: false,
        }
    }

    /// Works erratically, as one member after another, until it is served after the last fault.
    pub(crate) async fn run(mut self) {
        self.temper = Temper::Erratic;
        loop {
            let lifetime = draw_span(&self.context.entropy, self.plan.lifetime_max);
            let until = self.context.journal.elapsed() + lifetime;
            while self.context.journal.elapsed() < until || self.context.is_healed() {
                self.membership.keep(&mut self.context, &self.sender).await;
                if self.visit_leaders().await && self.membership.is_served {
                    return;
                }
            }
            let member = self.sender.member;
            match self.context.entropy.below(3) {
                0 => {
                    self.context.journal.trace(format_args!("{member} freezes"));
                    timer::sleep(draw_span(&self.context.entropy, self.lock * 2)).await;
                    continue;
                }
                1 => self.context.journal.trace(format_args!("{member} dies")),
                _ => self.leave().await,
            }
            self.context.cluster.close();
            self.sessions.clear();
            self.agenda.clear();
            (self.sender.member, self.membership) = (self.ledger.new_member(), Membership::default());
        }
    }

    /// Accepts every job, for ever. With `expects_records`, the history gets its empty fetches.
    pub(crate) async fn accept_all(mut self, expects_records: bool) {
        self.expects_records = expects_records;
        loop {
            self.membership.keep(&mut self.context, &self.sender).await;
            self.visit_leaders().await;
        }
    }

    /// Fetches from all partitions without joining the group, until each has answered. That creates the group's queues.
    pub(crate) async fn touch_queues(mut self) {
        self.membership.assigned = (0..self.context.topics[0].partitions).collect();
        while !self.visit_leaders().await {}
    }

    /// Fetches from `partition` without joining the group, until it holds a job.
    pub(crate) async fn take_job(&mut self, partition: i32) {
        (self.temper, self.membership.assigned) = (Temper::Hoarding, BTreeSet::from([partition]));
        while !self.agenda.values().any(|(_, verb)| verb.is_some()) {
            self.visit_leaders().await;
        }
        self.membership.assigned.clear();
    }

    /// Renews the locks of its jobs for ever.
    pub(crate) async fn hoard(mut self) {
        loop {
            self.visit_leaders().await;
        }
    }

    /// Acknowledges and fetches once at each leader. Returns true if every assigned partition has answered without an error.
    async fn visit_leaders(&mut self) -> bool {
        let assigned = self.membership.assigned.clone();
        let held = self.agenda.keys().map(|(partition, _)| partition);
        let partitions: BTreeSet<_> = assigned.iter().chain(held).copied().map(partition_id).collect();
        let mut served = 0;
        for leader in self.context.connect_to_leaders(&Vec::from_iter(partitions)).await {
            // A connection must not outlive its closing by the client.
            drop(leader.client);
            let led: BTreeSet<_> = leader.led.keys().map(|led| led.partition).collect();
            let wanted = &led & &assigned;
            let mut session = self.take_session(leader.node);
            if self.visit(&mut session, &led, &wanted).await {
                served += wanted.len();
            }
            self.sessions.insert(leader.node, session);
        }
        let is_served = served > 0 && served == assigned.len();
        if !is_served {
            self.context.cluster.back_off().await;
        }
        is_served
    }

    fn take_session(&mut self, node: usize) -> Session {
        self.sessions.remove(&node).unwrap_or_else(|| Session::new(self.ledger.clone(), self.sender, node))
    }

    /// Sends the acknowledgements that are due for `led`, and fetches `wanted`. Returns true if that has succeeded.
    async fn visit(&mut self, session: &mut Session, led: &BTreeSet<i32>, wanted: &BTreeSet<i32>) -> bool {
        let mut verdicts = if session.is_open() { self.take_due(led) } else { Verdicts::new() };
        let fits_fetch = session.partitions() == wanted && verdicts.keys().all(|partition| wanted.contains(partition));
        if !verdicts.is_empty() && (!fits_fetch || self.context.entropy.one_in(2)) {
            session.acknowledge(&mut self.context, &std::mem::take(&mut verdicts)).await;
        } else if messages::renews(&verdicts) {
            // A ShareFetch that renews must not ask for records.
            session.fetch(&mut self.context, wanted, Appetite::default(), &std::mem::take(&mut verdicts)).await;
        }
        let appetite = self.draw_appetite();
        let Some(fetched) = session.fetch(&mut self.context, wanted, appetite, &verdicts).await else { return false };
        if self.expects_records && fetched.is_complete && fetched.acquired.is_empty() {
            let (group, span) = (self.sender.group, fetched.span);
            let empty = wanted.iter().map(|partition| EmptyFetch { group, key: key(*partition), span });
            self.ledger.write(|history| history.empty_fetches.extend(empty));
        }
        fetched.acquired.iter().for_each(|acquired| self.on_acquired(acquired));
        fetched.is_complete
    }

    fn draw_appetite(&self) -> Appetite {
        let entropy = &self.context.entropy;
        let is_modest = self.temper == Temper::Erratic && entropy.one_in(5);
        Appetite {
            wait: WAIT_MAX / 4 + draw_span(entropy, WAIT_MAX * 3 / 4),
            bytes_max: if is_modest { 300 } else { 1 << 20 },
            records_max: self.plan.records_max,
            is_limit_exact: self.plan.is_limit_exact,
        }
    }

    fn on_acquired(&mut self, acquired: &Acquired) {
        let (now, at) = (self.context.journal.elapsed(), (acquired.partition, acquired.offset));
        let verb = match acquired.value {
            None => None,
            Some(value) if self.temper == Temper::Erratic && value.0.is_multiple_of(POISON_ONE_IN) => {
                Some(Verb::Release)
            }
            Some(_) => return self.plan_verdict(at),
        };
        self.agenda.insert(at, (now, verb));
    }

    /// Decides on the next acknowledgement of a job whose lock has just begun.
    fn plan_verdict(&mut self, at: (i32, i64)) {
        let within = |max: Duration| draw_span(&self.context.entropy, max);
        let (after, verb) = match (self.temper, self.context.entropy.below(40)) {
            (Temper::Diligent, _) => (Duration::ZERO, Verb::Accept),
            (Temper::Hoarding, _) => (self.lock / 4, Verb::Renew),
            (Temper::Erratic, 0) => {
                // The job is forgotten.
                self.agenda.remove(&at);
                return;
            }
            // The acknowledgement comes at about the end of the lock, or after it.
            (Temper::Erratic, 1) => (self.lock * 3 / 4 + within(self.lock), Verb::Accept),
            (Temper::Erratic, 2..4) => (within(self.lock / 4), Verb::Reject),
            (Temper::Erratic, 4..9) => (within(self.lock / 4), Verb::Release),
            (Temper::Erratic, 9..14) if self.plan.version >= 2 => (within(self.lock * 3 / 4), Verb::Renew),
            (Temper::Erratic, 14..20) => (within(self.lock / 2), Verb::Accept),
            (Temper::Erratic, _) => (Duration::ZERO, Verb::Accept),
        };
        self.agenda.insert(at, (self.context.journal.elapsed() + after, Some(verb)));
    }

    /// Takes the acknowledgements that are due for `partitions` off the agenda.
    fn take_due(&mut self, partitions: &BTreeSet<i32>) -> Verdicts {
        let now = self.context.journal.elapsed();
        let due = self.agenda.extract_if(.., |(partition, _), (at, _)| *at <= now && partitions.contains(partition));
        let mut verdicts = Verdicts::new();
        for ((partition, offset), (_, verb)) in Vec::from_iter(due) {
            verdicts.entry(partition).or_default().insert(offset, verb);
            if verb == Some(Verb::Renew) {
                self.plan_verdict((partition, offset));
            }
        }
        verdicts
    }

    /// Closes its sessions with the acknowledgements that are due, and leaves the group.
    async fn leave(&mut self) {
        self.context.journal.trace(format_args!("{} leaves", self.sender.member));
        self.agenda.retain(|_, (_, verb)| *verb != Some(Verb::Renew));
        for session in std::mem::take(&mut self.sessions).into_values().filter(Session::is_open) {
            let verdicts = self.take_due(session.partitions());
            session.close(&mut self.context, &verdicts).await;
        }
        self.membership.leave(&mut self.context, &self.sender).await;
    }
}
