//! Clients of groups.
//!
//! - `messages.rs`: their requests. `coordinator.rs`: sending a request once and recording the result.
//! - `member.rs`: a group member. `committer.rs`: commits offsets for a group without members.
//! - `stream_thread.rs`: a member of a streams group. `holdings.rs`: the check of its tasks.
//! - `observer.rs`: fetches the offsets of all groups. `topic_deleter.rs`: deletes topics that have committed offsets.

mod committer;
mod coordinator;
mod holdings;
mod member;
pub(crate) mod messages;
mod observer;
mod stream_thread;
mod topic_deleter;

pub(crate) use committer::Committer;
pub(crate) use coordinator::{Coordinator, Refusal};
pub(crate) use holdings::{Holdings, ThreadId};
pub(crate) use member::{Behaviour, Member, MemberStatus};
pub(crate) use observer::Observer;
pub(crate) use stream_thread::StreamThread;
pub(crate) use topic_deleter::TopicDeleter;

use history::Key;

use crate::journal::PartitionId;
use crate::options::TopicPlan;

/// The first key for topics that only one client knows. Keys of shared topics are lower.
const SHARED_KEYS: u32 = 1 << 16;

/// A partition with committed offsets.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TopicPartition {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    /// The partition's key in the history.
    pub(crate) key: Key,
}

impl TopicPartition {
    /// A partition of a topic that exists during the whole run.
    pub(crate) fn shared(topics: &[TopicPlan], partition: PartitionId) -> TopicPartition {
        let PartitionId { topic, partition } = partition;
        TopicPartition {
            topic: topics[topic].name.clone(),
            partition,
            key: Key(topic as u32 * 1000 + partition as u32),
        }
    }

    /// Partition 0 of the `life`th topic with this name.
    pub(crate) fn temporary(topic: &str, life: u32) -> TopicPartition {
        TopicPartition { topic: topic.to_owned(), partition: 0, key: Key(SHARED_KEYS + life) }
    }
}
