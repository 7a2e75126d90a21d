//! [`Member`]: one member of a classic group.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::Instant;

use super::member_memory::{Charge, MemberMemory};
use super::{Effects, JoinGroup};
use crate::Error;
use crate::group::shard::Ticket;

/// A protocol that a member can take part in: for consumers an assignor, with the subscription as metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Protocol {
    /// The protocol's name.
    pub name: Arc<str>,
    /// The metadata that the group's leader gets of the member. The broker reads only the subscriptions of consumers.
    pub metadata: Bytes,
}

/// A member of a classic group.
#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(super) group_instance_id: Option<Arc<str>>,
    pub(super) client_id: Arc<str>,
    pub(super) client_host: Arc<str>,
    pub(super) rebalance_timeout_ms: i32,
    pub(super) session_timeout_ms: i32,
    /// The member's protocols, the preferred first; never empty. After a load there is only the chosen one.
    pub(super) protocols: Arc<[Protocol]>,
    pub(super) assignment: Bytes,
    /// True until the member's first rebalance is over: its client may have gone while the join was parked.
    pub(super) is_new: bool,
    /// The time at which the member is removed unless it is heard of before. Ignored while [`Member::is_waiting`].
    pub(super) session_deadline: Instant,
    pub(super) awaiting_join: Option<Ticket>,
    pub(super) awaiting_sync: Option<Ticket>,
    /// The memory taken for all of this.
    pub(super) charge: Charge,
}

/// The memory of a member besides the texts and bytes that it sends.
const MEMBER_BYTES: usize = 512;

/// The memory of a member with these names and protocols.
pub(super) fn size_in_memory(client_id: &str, group_instance_id: Option<&str>, protocols: &[Protocol]) -> usize {
    let protocols =
        protocols.iter().map(|protocol| size_of::<Protocol>() + protocol.name.len() + protocol.metadata.len());
    let names = client_id.len() + group_instance_id.map_or(0, str::len);
    // One of the names is in the member id too.
    MEMBER_BYTES + 2 * names + protocols.sum::<usize>()
}

/// Converts a timeout from a request. A negative one counts as zero.
pub(crate) fn millis(timeout_ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0))
}

impl Member {
    /// A member that joins for the first time.
    pub(crate) fn of(request: &JoinGroup, session_deadline: Instant) -> Member {
        Member {
            group_instance_id: request.group_instance_id.as_deref().map(Arc::from),
            client_id: request.client_id.as_str().into(),
            client_host: request.client_host.as_str().into(),
            rebalance_timeout_ms: request.rebalance_timeout_ms,
            session_timeout_ms: request.session_timeout_ms,
            protocols: request.copy_protocols(),
            assignment: Bytes::new(),
            is_new: true,
            session_deadline,
            awaiting_join: None,
            awaiting_sync: None,
            charge: Charge::default(),
        }
    }

    /// Takes the memory for what the member has now from `memory`.
    pub(super) fn recharge(&mut self, memory: &MemberMemory) {
        self.charge = memory.charge(self.size_in_memory() + self.assignment.len());
    }

    /// The memory that the member takes besides its assignment.
    pub(super) fn size_in_memory(&self) -> usize {
        size_in_memory(&self.client_id, self.group_instance_id.as_deref(), &self.protocols)
    }

    /// True if the member is silent because its request is parked here. Always false for a new member, whose request may not stay parked
    /// for ever.
    pub(super) fn is_waiting(&self) -> bool {
        !self.is_new && (self.awaiting_join.is_some() || self.awaiting_sync.is_some())
    }

    /// Starts the member's session anew.
    pub(super) fn renew_session(&mut self, now: Instant) {
        self.session_deadline = now + millis(self.session_timeout_ms);
    }

    /// The time at which the member is removed, or `None` while it waits for a response.
    pub(super) fn deadline(&self) -> Option<Instant> {
        (!self.is_waiting()).then_some(self.session_deadline)
    }

    /// The metadata that the member sent for `protocol`.
    pub(super) fn metadata(&self, protocol: &str) -> Option<&Bytes> {
        self.protocols.iter().find(|own| *own.name == *protocol).map(|own| &own.metadata)
    }

    pub(super) fn supports(&self, protocol: &str) -> bool {
        self.metadata(protocol).is_some()
    }

    /// Completes the member's parked requests with `error`.
    pub(super) fn complete_all(&mut self, error: &Error, effects: &mut Effects) {
        if let Some(ticket) = self.awaiting_join.take() {
            effects.complete_join(ticket, Err(error.clone()));
        }
        if let Some(ticket) = self.awaiting_sync.take() {
            effects.complete_sync(ticket, Err(error.clone()));
        }
    }

    /// Parks the member's join. An earlier one is completed with `Superseded`.
    pub(super) fn park_join(&mut self, ticket: Ticket, effects: &mut Effects) {
        if let Some(earlier) = self.awaiting_join.replace(ticket) {
            effects.complete_join(earlier, Err(Error::Superseded));
        }
    }

    /// Parks the member's sync. An earlier one is completed with `Superseded`.
    pub(super) fn park_sync(&mut self, ticket: Ticket, effects: &mut Effects) {
        if let Some(earlier) = self.awaiting_sync.replace(ticket) {
            effects.complete_sync(earlier, Err(Error::Superseded));
        }
    }
}
