//! [`ClassicGroup`]: the members of a group and where they stand in a rebalance, as Kafka's classic group protocol has it.
//!
//! ```text
//!            first join                  all have joined, or the time is up
//!   Empty ───────────────► Preparing ────────────────────────────────────► Completing
//!     ▲                    Rebalance ◄──────── a member comes or goes ──── Rebalance
//!     └── nobody is left ─── ▲                                                │ the leader syncs
//!                            └──────────── a member comes or goes ── Stable ◄─┘
//! ```
//!
//! `Empty` and `Stable` are *settled*: the group's record describes the members fully. A parked join or sync is a [`Ticket`] on its member;
//! removing or replacing the member completes it. Every member is subject to a deadline at all times, so that no silent member stays for
//! ever.
//!
//! Rebalances, sessions and parked requests are only in memory, and end with the leadership.
//!
//! Source: Kafka `ClassicGroup` and the classic half of `GroupMetadataManager`.

mod describe;
mod downgrade;
mod expire;
mod heartbeat;
mod join;
mod leave;
mod member;
mod member_memory;
mod metadata;
mod protocols;
mod rebalance;
mod static_member;
mod subscription;
mod sync;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_base::{Instant, Timestamp};

pub use describe::{DescribedGroup, DescribedMember, GroupState, ListedGroup};
pub(crate) use downgrade::Inheritance;
pub use heartbeat::Heartbeat;
pub use join::{JoinGroup, JoinedGroup, JoinedMember};
pub use leave::{LeaveGroup, LeavingMember};
pub use member::Protocol;
pub(crate) use member::{Member, millis};
pub(crate) use member_memory::Charge;
pub use member_memory::MemberMemory;
pub(crate) use subscription::CONSUMER;
pub use sync::{SyncGroup, SyncedGroup};

use crate::group::shard::{Completions, ParkedReply, Ticket};
use crate::{Config, Error, Now};
use rebalance::JoinPhase;

/// The settings and the time that an operation on members uses.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Context<'a> {
    pub(crate) config: &'a Config,
    pub(crate) now: Now,
}

/// The effects of an operation on members besides the change of the group itself.
#[derive(Debug, Default)]
pub(crate) struct Effects {
    /// True if the group has become settled or has changed while settled. It must then be recorded before the change takes effect.
    pub(crate) persist: bool,
    /// The parked requests that the operation has completed.
    pub(crate) completions: Completions,
}

impl Effects {
    fn complete_join(&mut self, ticket: Ticket, result: Result<JoinedGroup, Error>) {
        self.completions.push((ticket, ParkedReply::Join(result)));
    }

    fn complete_sync(&mut self, ticket: Ticket, result: Result<SyncedGroup, Error>) {
        self.completions.push((ticket, ParkedReply::Sync(result)));
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Empty,
    PreparingRebalance(JoinPhase),
    CompletingRebalance,
    Stable,
}

/// The members of a generation that have not sent SyncGroup yet, and the time until which they may.
#[derive(Clone, Debug, PartialEq, Eq)]
struct PendingSync {
    members: BTreeSet<Arc<str>>,
    deadline: Instant,
}

/// A member id that was allotted and that nobody has joined with yet (KIP-394).
#[derive(Clone, Debug)]
struct PendingMember {
    /// The time at which the id expires.
    deadline: Instant,
    _charge: Charge,
}

/// A classic group. Cheap to copy: an operation works on a copy, which replaces the original once the records are written.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClassicGroup {
    phase: Phase,
    /// The time at which the group last became settled. Retention counts from it, so it never changes without a record.
    state_timestamp: Option<Timestamp>,
    protocol_type: Option<Arc<str>>,
    protocol_name: Option<Arc<str>>,
    generation_id: i32,
    leader: Option<Arc<str>>,
    /// The members by member id. A copy of the group shares those that an operation does not change.
    members: BTreeMap<Arc<str>, Arc<Member>>,
    /// Group instance id to member id.
    static_members: BTreeMap<Arc<str>, Arc<str>>,
    /// By the allotted member id.
    pending_members: BTreeMap<Arc<str>, PendingMember>,
    pending_sync: Option<PendingSync>,
    /// Present from a downgrade until the next generation.
    inheritance: Option<Arc<Inheritance>>,
}

impl ClassicGroup {
    /// A group that nobody has joined yet.
    pub(crate) fn new(now: Now) -> ClassicGroup {
        ClassicGroup { state_timestamp: Some(now.wall), ..ClassicGroup::default() }
    }

    /// True if the group has no members and is not in a rebalance.
    pub(crate) fn is_empty(&self) -> bool {
        self.phase == Phase::Empty
    }

    /// True if the group's record describes its members fully.
    pub(crate) fn is_settled(&self) -> bool {
        matches!(self.phase, Phase::Empty | Phase::Stable)
    }

    /// True if the group has never had members and is used only for its offsets.
    pub(crate) fn is_simple(&self) -> bool {
        self.protocol_type.is_none()
    }

    /// The time at which the group last became settled.
    pub(crate) fn state_timestamp(&self) -> Option<Timestamp> {
        self.state_timestamp
    }

    /// The number of the last generation that has begun.
    pub(crate) fn generation_id(&self) -> i32 {
        self.generation_id
    }

    fn is_leader(&self, member_id: &str) -> bool {
        self.leader.as_deref() == Some(member_id)
    }

    /// Checks that the member belongs to the group, and that it holds the group instance id if it names one. Errors: `UnknownMember`,
    /// `FencedInstance`.
    pub(crate) fn check_member(&self, member_id: &str, group_instance_id: Option<&str>) -> Result<(), Error> {
        if let Some(instance_id) = group_instance_id {
            let holder = self.static_members.get(instance_id).ok_or(Error::UnknownMember)?;
            if **holder != *member_id {
                return Err(Error::FencedInstance);
            }
        }
        if self.members.contains_key(member_id) { Ok(()) } else { Err(Error::UnknownMember) }
    }

    /// Checks the member as [`ClassicGroup::check_member`] does, and that it knows the group's generation. Errors: also
    /// `IllegalGeneration`.
    pub(crate) fn check_generation(
        &self,
        member_id: &str,
        group_instance_id: Option<&str>,
        generation_id: i32,
    ) -> Result<(), Error> {
        self.check_member(member_id, group_instance_id)?;
        if generation_id == self.generation_id || generation_id == self.generation_of(member_id) {
            Ok(())
        } else {
            Err(Error::IllegalGeneration { current: self.generation_id })
        }
    }

    fn member_mut(&mut self, member_id: &str) -> &mut Member {
        Arc::make_mut(self.members.get_mut(member_id).expect("the member was looked up before"))
    }

    fn members_mut(&mut self) -> impl Iterator<Item = &mut Member> {
        self.members.values_mut().map(Arc::make_mut)
    }

    /// Removes a member and refuses its parked requests. If it was the leader, the next member becomes the leader.
    fn remove_member(&mut self, member_id: &str, effects: &mut Effects) {
        if let Some(member) = self.members.remove(member_id) {
            let mut member = Arc::unwrap_or_clone(member);
            member.complete_all(&Error::UnknownMember, effects);
            if let Some(instance_id) = &member.group_instance_id {
                self.static_members.remove(instance_id);
            }
        }
        if self.is_leader(member_id) {
            self.leader = self.members.keys().next().cloned();
        }
        self.pending_members.remove(member_id);
        self.remove_pending_sync(member_id);
    }

    fn remove_pending_sync(&mut self, member_id: &str) {
        if let Some(pending) = &mut self.pending_sync {
            pending.members.remove(member_id);
            if pending.members.is_empty() {
                self.pending_sync = None;
            }
        }
    }

    /// Completes all parked requests with `error`, because the group is being dropped.
    pub(crate) fn complete_all(&mut self, error: &Error, effects: &mut Effects) {
        for member in self.members_mut() {
            member.complete_all(error, effects);
        }
    }

    /// Checks the group's invariants. Called after each operation if debug assertions are on.
    pub(crate) fn check_invariants(&self) {
        for (instance_id, member_id) in &self.static_members {
            let member = self.members.get(member_id).expect("a static slot belongs to a member");
            assert_eq!(member.group_instance_id.as_ref(), Some(instance_id), "a static slot belongs to its member");
        }
        let statics = self.members.values().filter(|member| member.group_instance_id.is_some()).count();
        assert_eq!(statics, self.static_members.len(), "every static member has its slot");
        assert!(self.pending_members.keys().all(|id| !self.members.contains_key(id)), "a joined member is not pending");
        if let Some(pending) = &self.pending_sync {
            assert!(!pending.members.is_empty() && pending.members.iter().all(|id| self.members.contains_key(id)));
        }
        for member in self.members.values() {
            let may_join = matches!(self.phase, Phase::PreparingRebalance(_));
            assert!(member.awaiting_join.is_none() || may_join, "joins are parked while a rebalance is prepared");
            let may_sync = self.phase == Phase::CompletingRebalance;
            assert!(member.awaiting_sync.is_none() || may_sync, "syncs are parked while a rebalance completes");
        }
        match self.phase {
            Phase::Empty => assert!(self.members.is_empty(), "an empty group has no members"),
            Phase::PreparingRebalance(_) => {}
            Phase::CompletingRebalance | Phase::Stable => assert!(!self.members.is_empty() && self.leader.is_some()),
        }
    }
}
