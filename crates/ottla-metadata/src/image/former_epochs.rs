//! [`FormerEpochs`]: the leader epochs of topics that were deleted lately.
//!
//! librdkafka ignores metadata with a lower leader epoch than it knows, also for a topic that was created again, and so keeps writing to
//! the old leader. Such a topic therefore begins above its predecessor.

use std::collections::VecDeque;
use std::sync::Arc;

use ottla_base::{LeaderEpoch, TopicName};

use super::Topic;

const TOPICS_MAX: usize = 1000;

/// Only a hint for decisions: snapshots lack it, and it makes no difference between two images.
#[derive(Clone, Debug, Default)]
pub struct FormerEpochs(Arc<VecDeque<(TopicName, LeaderEpoch)>>);

impl FormerEpochs {
    pub(crate) fn on_deleted(&mut self, topic: &Topic) {
        let highest = topic.partitions.iter().map(|partition| partition.leader_epoch).max();
        if let Some(epoch) = highest.filter(|epoch| *epoch > LeaderEpoch(0)) {
            let newest_first = Arc::make_mut(&mut self.0);
            newest_first.push_front((topic.name.clone(), epoch));
            newest_first.truncate(TOPICS_MAX);
        }
    }

    /// The first leader epoch of a new topic.
    pub(crate) fn first_epoch(&self, name: &TopicName) -> LeaderEpoch {
        let former = self.0.iter().find(|(deleted, _)| deleted == name);
        LeaderEpoch(former.map_or(0, |(_, epoch)| epoch.0.saturating_add(1)))
    }
}

impl PartialEq for FormerEpochs {
    fn eq(&self, _: &FormerEpochs) -> bool {
        true
    }
}
