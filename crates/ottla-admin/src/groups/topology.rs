//! [`NeededTopics`]: the topics of a streams group's topology, and the reason for which the group is not ready.

use std::collections::BTreeMap;

use ottla_protocol::messages::streams_group_describe_response::Subtopology;

use crate::text::first_few;

/// The number of partitions of each topic that exists.
pub(super) type Sizes<'a> = BTreeMap<&'a str, usize>;

/// The topics that a streams group needs.
#[derive(Debug, Default)]
pub(super) struct NeededTopics {
    sources: Vec<String>,
    /// The changelog and repartition topics with their sizes, which are 0 if the source topics allow none.
    internal: BTreeMap<String, usize>,
}

impl NeededTopics {
    pub(super) fn read(subtopologies: &[Subtopology]) -> NeededTopics {
        let sources = subtopologies.iter().flat_map(|it| &it.source_topics);
        let internal =
            subtopologies.iter().flat_map(|it| it.repartition_source_topics.iter().chain(&it.state_changelog_topics));
        NeededTopics {
            sources: sources.map(|name| name.to_string()).collect(),
            internal: internal.map(|it| (it.name.to_string(), usize::try_from(it.partitions).unwrap_or(0))).collect(),
        }
    }

    pub(super) fn names(&self) -> Vec<&str> {
        self.sources.iter().chain(self.internal.keys()).map(String::as_str).collect()
    }

    /// The reason for which a group that is `NotReady` runs no task, with its remedy.
    pub(super) fn obstacle(&self, sizes: &Sizes<'_>) -> String {
        let is_missing = |name: &&String| !sizes.contains_key(name.as_str());
        let sources = Vec::from_iter(self.sources.iter().filter(is_missing).cloned());
        if !sources.is_empty() {
            return format!("no task runs until these source topics are created: {}", first_few(&sources));
        }

        let is_sized = self.internal.values().all(|size| *size > 0);
        let internal = Vec::from_iter(self.internal.keys().filter(is_missing).cloned());
        if is_sized && !internal.is_empty() {
            let names = first_few(&internal);
            return format!(
                "no task runs until these internal topics can be created; the application logs why not: {names}"
            );
        }

        "no task runs, because the partition counts of its topics do not fit together: give joined topics the same count, and after a \
         change of one, reset the application with kafka-streams-application-reset.sh"
            .to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_obstacle_is_the_first_thing_to_mend() {
        let obstacle = |changelog_size, existing: &[&'static str]| {
            let internal = BTreeMap::from([("app-changelog".to_owned(), changelog_size)]);
            let needed = NeededTopics { sources: vec!["in".to_owned()], internal };
            needed.obstacle(&existing.iter().map(|name| (*name, 2)).collect())
        };

        assert!(obstacle(0, &[]).ends_with("source topics are created: in"));
        assert!(obstacle(2, &["in"]).ends_with("logs why not: app-changelog"));
        assert!(obstacle(0, &["in"]).contains("partition counts"));
        assert!(obstacle(0, &["in", "app-changelog"]).contains("partition counts"));
    }
}
