//! [`Selection`]: a topic, or some of its partitions.

use crate::{Admin, Partitions, Result, TopicPartition};

/// A topic, or some of its partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selection {
    /// The topic's name.
    pub topic: String,
    /// The partitions; empty for all.
    pub partitions: Vec<i32>,
}

impl Selection {
    fn contains(&self, name: &TopicPartition) -> bool {
        self.topic == name.topic && (self.partitions.is_empty() || self.partitions.contains(&name.partition))
    }
}

impl Admin {
    /// The partitions in `selections` for which `group` has committed an offset, sorted. Their topics need not exist.
    pub async fn committed_partitions(&self, group: &str, selections: &[Selection]) -> Result<Vec<TopicPartition>> {
        let committed = self.committed_offsets(group).await?.into_keys();
        Ok(committed.filter(|name| selections.iter().any(|selection| selection.contains(name))).collect())
    }

    /// The partitions in `selections`, sorted. Errors: a topic or a partition does not exist.
    pub(super) async fn resolve_selections(&self, selections: &[Selection]) -> Result<Partitions> {
        let mut selected = Partitions::new();
        for Selection { topic, partitions } in selections {
            let partitions = self.topic(topic).await?.select(partitions)?;
            selected.entry(topic.clone()).or_default().extend(partitions);
        }
        for partitions in selected.values_mut() {
            partitions.sort_unstable();
            partitions.dedup();
        }
        Ok(selected)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contains_checks_topic_and_partition() {
        let contains = |partitions: &[i32], topic: &str, partition| {
            let selection = Selection { topic: "orders".to_owned(), partitions: partitions.to_vec() };
            selection.contains(&TopicPartition::new(topic, partition))
        };
        assert!(contains(&[0, 2], "orders", 2) && contains(&[], "orders", 7));
        assert!(!contains(&[0, 2], "orders", 1) && !contains(&[0, 2], "payments", 0));
    }
}
