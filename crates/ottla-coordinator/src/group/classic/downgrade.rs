//! [`Inheritance`]: the state that a classic group keeps of the consumer group before it, until its first rebalance ends.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::TopicId;

use super::{ClassicGroup, Context, Effects, Phase, Protocol};

/// The state of a consumer group that a classic group's record has no fields for. It ends with a failover.
#[derive(Debug)]
pub(crate) struct Inheritance {
    /// The epochs of the members. Each stays valid as its member's generation, so that the downgrade fences nobody.
    pub(crate) epochs: BTreeMap<Arc<str>, i32>,
    /// All protocols of each member.
    pub(crate) protocols: BTreeMap<Arc<str>, Arc<[Protocol]>>,
    /// The subscribed topics, with the id and the partition count of those that exist.
    pub(crate) topics: BTreeMap<Arc<str>, Option<(TopicId, i32)>>,
}

impl ClassicGroup {
    /// Starts a group whose record has just replaced those of a consumer group.
    pub(crate) fn on_downgraded(&mut self, mut inheritance: Inheritance, context: Context<'_>) {
        for (member_id, protocols) in std::mem::take(&mut inheritance.protocols) {
            self.member_mut(&member_id).protocols = protocols;
        }
        self.inheritance = Some(Arc::new(inheritance));
        self.on_loaded(context);
    }

    /// The generation that a member was last told.
    pub(crate) fn generation_of(&self, member_id: &str) -> i32 {
        let inherited = self.inheritance.as_ref().and_then(|it| it.epochs.get(member_id));
        inherited.copied().unwrap_or(self.generation_id)
    }

    /// True if the consumer group may have named `protocol` to the member, whichever one this group has chosen.
    pub(super) fn is_inherited_protocol(&self, member_id: &str, protocol: &str) -> bool {
        self.inheritance.is_some() && self.members[member_id].metadata(protocol).is_some()
    }

    /// Starts a rebalance and returns true if the inherited assignment no longer fits the topics. That is the leader's
    /// job, but no member knows that it leads before the first rebalance.
    pub(crate) fn rebalance_if_topics_changed(&mut self, context: Context<'_>) -> bool {
        let Some(inheritance) = self.inheritance.as_ref().filter(|_| self.phase == Phase::Stable) else { return false };
        let topics = context.config.cluster.topics();
        let have_changed = inheritance.topics.iter().any(|(name, assigned)| topics.find(name) != *assigned);
        if have_changed {
            self.prepare_rebalance(context, &mut Effects::default());
        }
        have_changed
    }
}
