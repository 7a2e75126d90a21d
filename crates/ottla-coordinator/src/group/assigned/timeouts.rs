//! The deadlines of members, which are in no record.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::Instant;

use super::AssignedGroup;
use crate::group::classic::millis;
use crate::record::GroupMember;

impl<M: GroupMember, S> AssignedGroup<M, S> {
    /// Starts a member's session anew, if the group has the member. A classic member has a timeout of its own.
    pub(crate) fn renew_session(&mut self, member_id: &str, session_timeout: Duration, now: Instant) {
        if let Some((member_id, member)) = self.recorded.members.get_key_value(member_id) {
            let timeout = member.classic().map_or(session_timeout, |classic| millis(classic.session_timeout_ms));
            self.sessions.set(member_id, Some(now + timeout));
        }
    }

    /// Gives a member its rebalance timeout from `since` on; with `None` it has done what it had to.
    pub(crate) fn time_rebalance(&mut self, member_id: &str, since: Option<Instant>) {
        if let Some((member_id, member)) = self.recorded.members.get_key_value(member_id) {
            self.rebalances.set(member_id, since.map(|since| since + millis(member.rebalance_timeout_ms())));
        }
    }

    /// Starts a member's rebalance timeout if it has something to give up, and ends it otherwise.
    pub(crate) fn time_revocation(&mut self, member_id: &str, now: Instant) {
        let is_revoking = self.current(member_id).revoking != M::Held::default();
        self.time_rebalance(member_id, is_revoking.then_some(now));
    }

    /// Gives every member its full timeouts, because this node does not know when it was last heard of.
    pub(crate) fn start_timeouts(&mut self, session_timeout: Duration, now: Instant) {
        for member_id in Vec::from_iter(self.recorded.members.keys().cloned()) {
            self.renew_session(&member_id, session_timeout, now);
            self.time_revocation(&member_id, now);
        }
    }

    /// Ends the timeouts of a member that is gone.
    pub(crate) fn end_timeouts(&mut self, member_id: &Arc<str>) {
        self.sessions.set(member_id, None);
        self.rebalances.set(member_id, None);
        self.unconfirmed.remove(member_id);
    }

    /// The earliest time at which a member is to be removed.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.sessions.next().into_iter().chain(self.rebalances.next()).min()
    }

    /// The members whose time is up.
    pub(crate) fn overdue(&self, now: Instant) -> Vec<Arc<str>> {
        self.sessions.due(now).chain(self.rebalances.due(now)).cloned().collect()
    }
}
