//! A simulated, correct coordinator with one group. It writes group histories without anomalies from a seed, and a test may then add one.

use std::collections::BTreeMap;

use history::groups::{
    CommitNumber, Generation, Group, GroupAction, GroupHistory, GroupOperation, JoinResponse, Member, Membership,
    SyncResponse,
};
use history::{Key, Outcome};

use crate::random::Random;

pub(crate) const GROUP: Group = Group(3);
pub(crate) const KEYS: [Key; 4] = [Key(0), Key(1), Key(2), Key(3)];
pub(crate) const RETENTION_NS: u64 = 1_000_000_000;
pub(crate) const TIMEOUT_NS: u64 = 300_000_000;

/// The maximum time from an operation's start to its effect, and from its effect to its end.
const SPREAD_NS: u64 = 3_000_000;
const STEP_NS: u64 = 1_000_000;

/// A run that is still going on.
pub(crate) struct Run {
    pub(crate) history: GroupHistory,
    pub(crate) generation: Generation,
    pub(crate) members: Vec<Member>,
    incarnation: u32,
    registers: BTreeMap<Key, CommitNumber>,
    next_number: u64,
    now_ns: u64,
    random: Random,
}

impl Run {
    /// Creates a run that has performed some hundred operations.
    pub(crate) fn new(seed: u64) -> Self {
        let mut run = Self {
            history: GroupHistory::default(),
            generation: Generation(0),
            members: Vec::new(),
            incarnation: 1,
            registers: BTreeMap::new(),
            next_number: 0,
            now_ns: SPREAD_NS,
            random: Random(seed),
        };
        let members = [run.member(None), run.member(Some(7)), run.member(None)];
        run.rebalance(&members);
        run.go_on();
        run
    }

    /// Performs some hundred operations, many of them overlapping, and waits until all have ended.
    pub(crate) fn go_on(&mut self) {
        for _ in 0..300 {
            self.step();
        }
        self.settle();
    }

    fn step(&mut self) {
        let key = KEYS[self.random.below(4) as usize];
        match self.random.below(20) {
            0 => self.next_generation(),
            1 => self.restart_static(),
            2 => self.restart(),
            3..8 => {
                self.commit(key, Outcome::Ok);
            }
            8 => {
                // The client does not learn if the commit took effect.
                let outcome = Outcome::Info;
                match self.random.below(2) {
                    0 => drop(self.commit(key, outcome)),
                    _ => drop(self.commit_without_effect(key, outcome)),
                }
            }
            9 => drop(self.commit_without_effect(key, Outcome::Fail)),
            10..14 => {
                let place = self.random.below(self.members.len() as u32) as usize;
                let member = self.members[place];
                self.perform(Outcome::Ok, GroupAction::Heartbeat(self.membership(member)));
            }
            _ => self.fetch(key),
        }
    }

    /// Replaces the coordinator. The new one knows what was recorded.
    pub(crate) fn restart(&mut self) {
        self.incarnation += 1;
    }

    /// Advances time until all operations have ended.
    pub(crate) fn settle(&mut self) {
        self.pass(3 * SPREAD_NS);
    }

    pub(crate) fn pass(&mut self, span_ns: u64) {
        self.now_ns += span_ns;
    }

    pub(crate) fn now_ns(&self) -> u64 {
        self.now_ns
    }

    /// Stops all requests until every offset has expired, and then fetches them.
    pub(crate) fn expire(&mut self) {
        self.pass(RETENTION_NS + 4 * SPREAD_NS);
        self.registers.clear();
        KEYS.iter().for_each(|key| self.fetch(*key));
        self.settle();
    }

    /// Creates a member with a new id.
    pub(crate) fn member(&mut self, instance: Option<u32>) -> Member {
        let CommitNumber(number) = self.number();
        Member { id: number as u32, instance }
    }

    /// Reserves the number of a new commit.
    pub(crate) fn number(&mut self) -> CommitNumber {
        self.next_number += 1;
        CommitNumber(self.next_number)
    }

    pub(crate) fn membership(&self, member: Member) -> Membership {
        Membership { member, generation: self.generation }
    }

    /// The result of a fetch at this time.
    pub(crate) fn current(&self, key: Key) -> Option<CommitNumber> {
        self.registers.get(&key).copied()
    }

    pub(crate) fn put(&mut self, key: Key, number: CommitNumber) {
        self.registers.insert(key, number);
    }

    pub(crate) fn forget(&mut self, key: Key) {
        self.registers.remove(&key);
    }

    /// Performs `action` at this time.
    pub(crate) fn perform(&mut self, outcome: Outcome, action: GroupAction) {
        self.now_ns += STEP_NS;
        let begun_ns = self.now_ns - u64::from(self.random.below(SPREAD_NS as u32));
        let ended_ns = self.now_ns + u64::from(self.random.below(SPREAD_NS as u32));
        self.history.push(GroupOperation { group: GROUP, begun_ns, ended_ns, outcome, action });
    }

    /// Commits an offset as a member.
    pub(crate) fn commit(&mut self, key: Key, outcome: Outcome) -> CommitNumber {
        let number = self.commit_without_effect(key, outcome);
        self.put(key, number);
        number
    }

    /// Records a commit that does not take effect.
    pub(crate) fn commit_without_effect(&mut self, key: Key, outcome: Outcome) -> CommitNumber {
        let (number, by) = (self.number(), Some(self.membership(self.members[0])));
        self.perform(outcome, GroupAction::Commit { key, number, by, kept_ns: Some(RETENTION_NS) });
        number
    }

    /// Fetches the committed offset of `key`.
    pub(crate) fn fetch(&mut self, key: Key) {
        let found = self.current(key);
        self.perform(Outcome::Ok, GroupAction::Fetch { key, found });
    }

    /// Starts a generation with `members`, who own the keys in turn.
    pub(crate) fn rebalance(&mut self, members: &[Member]) {
        self.generation.0 += 1;
        self.members = members.to_vec();
        for member in members {
            self.join(*member, members[0], 0);
        }
        let CommitNumber(assignment) = self.number();
        for (i, member) in members.iter().enumerate() {
            let keys = KEYS.iter().copied().skip(i).step_by(members.len()).collect();
            self.sync(*member, Some(assignment), keys);
        }
    }

    pub(crate) fn join(&mut self, member: Member, leader: Member, protocol: u32) {
        let (membership, incarnation) = (self.membership(member), Some(self.incarnation));
        self.perform(Outcome::Ok, GroupAction::Join(JoinResponse { membership, leader, protocol, incarnation }));
    }

    pub(crate) fn sync(&mut self, member: Member, assignment: Option<u64>, keys: Vec<Key>) {
        let membership = self.membership(member);
        let synced = SyncResponse { membership, assignment, keys, timeout_ns: TIMEOUT_NS };
        self.perform(Outcome::Ok, GroupAction::Sync(synced));
    }

    /// Has one member leave or fall silent, and replaces it.
    fn next_generation(&mut self) {
        let gone = self.members[2];
        if self.random.below(2) == 0 {
            self.perform(Outcome::Ok, GroupAction::Leave(gone));
        } else {
            self.pass(TIMEOUT_NS + 2 * SPREAD_NS);
        }
        self.perform(Outcome::Ok, GroupAction::Expelled(gone));
        let members = [self.members[0], self.members[1], self.member(None)];
        self.rebalance(&members);
    }

    /// Restarts a static member under a new id, without a rebalance.
    fn restart_static(&mut self) {
        self.settle();
        let keys: Vec<_> = KEYS.iter().copied().skip(1).step_by(3).collect();
        self.members[1] = self.member(Some(7));
        self.join(self.members[1], self.members[0], 0);
        self.sync(self.members[1], None, keys);
        self.settle();
    }
}
