//! [`Membership`]: the heartbeats of one member of a share group, and the partitions that they assign to it.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use testkit::requests::topic_name;

use super::messages::Sender;
use super::{TOPIC, error_code, group_id};
use crate::client::ClientContext;
use crate::client::transaction::{Subject, find_coordinator};

/// The only version of ShareGroupHeartbeat.
const VERSION: i16 = 1;

/// The member epoch with which a member joins.
const JOIN: i32 = 0;

/// The member epoch with which a member leaves.
const LEAVE: i32 = -1;

/// A member's place in its group. The default is that of one who has not joined yet.
#[derive(Default)]
pub(super) struct Membership {
    epoch: i32,
    coordinator: Option<usize>,
    /// True if the last heartbeat has failed.
    is_in_doubt: bool,
    /// The time of the next heartbeat, in the journal's time.
    due: Duration,
    /// The partitions that were last assigned to the member.
    pub(super) assigned: BTreeSet<i32>,
    /// True if a heartbeat has succeeded after the last fault.
    pub(super) is_served: bool,
}

impl Membership {
    /// Sends a heartbeat if one is due.
    pub(super) async fn keep(&mut self, context: &mut ClientContext, sender: &Sender) {
        if context.journal.elapsed() < self.due {
            return;
        }
        let was_healed = context.is_healed();
        let Some(response) = self.send(context, sender).await else { return };
        match error_code(response.error_code) {
            ErrorCode::None => {
                if response.member_epoch < self.epoch.max(1) {
                    let (before, now) = (self.epoch, response.member_epoch);
                    context.journal.violation(format_args!("{} goes from epoch {before} to {now}", sender.member));
                }
                self.epoch = response.member_epoch;
                self.due = context.journal.elapsed()
                    + Duration::from_millis(response.heartbeat_interval_ms.unsigned_abs().into());
                self.is_served = was_healed;
                if let Some(assignment) = response.assignment {
                    self.assigned =
                        assignment.topic_partitions.into_iter().flat_map(|topic| topic.partitions).collect();
                    context.journal.trace(format_args!("{} is assigned {:?}", sender.member, self.assigned));
                }
            }
            ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch => self.epoch = JOIN,
            code if code.is_retriable() => self.coordinator = None,
            code => context.journal.violation(format_args!("a heartbeat of {} is answered {code}", sender.member)),
        }
    }

    /// Tries once to leave the group.
    pub(super) async fn leave(&mut self, context: &mut ClientContext, sender: &Sender) {
        self.epoch = LEAVE;
        self.send(context, sender).await;
    }

    async fn send(&mut self, context: &mut ClientContext, sender: &Sender) -> Option<ShareGroupHeartbeatResponse> {
        let node = match self.coordinator.take() {
            Some(node) => node,
            None => find_coordinator(&mut context.cluster, &Subject::Group(group_id(sender.group))).await?,
        };
        // Naming the topics has the assignment sent again, in case a response was lost.
        let request = ShareGroupHeartbeatRequest::default()
            .with_group_id(sender.group_id())
            .with_member_id(sender.member_id())
            .with_member_epoch(self.epoch)
            .with_subscribed_topic_names((self.epoch == JOIN || self.is_in_doubt).then(|| vec![topic_name(TOPIC)]));
        self.is_in_doubt = true;
        let response = context.cluster.call_node(node, VERSION, &request, sender.response_timeout).await.ok()?;
        (self.coordinator, self.is_in_doubt) = (Some(node), response.error_code != 0);
        Some(response)
    }
}
