//! [`SelectionArgs`]: the options that choose a mirror's topics and groups.

use ottla_metadata::Selection;

/// The pattern that excludes all groups, even one with a line break in its name.
pub(super) const ALL_NAMES: &str = "(?s).*";

#[derive(Debug, clap::Args)]
pub(super) struct SelectionArgs {
    /// Copy this topic; may be repeated
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,

    /// Copy the topics that match; may be repeated
    #[arg(long = "topic-pattern", value_name = "PATTERN")]
    topic_patterns: Vec<String>,

    /// Leave out the topics that match; may be repeated
    #[arg(long = "exclude-topic", value_name = "PATTERN")]
    excluded_topics: Vec<String>,

    /// Copy the offsets of this group; may be repeated [default: all groups]
    #[arg(long = "group", value_name = "GROUP")]
    groups: Vec<String>,

    /// Copy the offsets of the groups that match; may be repeated
    #[arg(long = "group-pattern", value_name = "PATTERN")]
    group_patterns: Vec<String>,

    /// Leave out the groups that match; may be repeated
    #[arg(long = "exclude-group", value_name = "PATTERN")]
    excluded_groups: Vec<String>,

    /// Copy no group offsets
    #[arg(long, conflicts_with_all = ["groups", "group_patterns", "excluded_groups"])]
    no_groups: bool,
}

impl SelectionArgs {
    pub(super) fn topics(&self) -> Selection {
        Selection {
            names: self.topics.clone(),
            patterns: self.topic_patterns.clone(),
            excluded: self.excluded_topics.clone(),
        }
    }

    pub(super) fn groups(&self) -> Selection {
        // `--no-groups` conflicts with the other options for groups, so those are empty.
        let excluded = if self.no_groups { vec![ALL_NAMES.to_owned()] } else { self.excluded_groups.clone() };
        Selection { names: self.groups.clone(), patterns: self.group_patterns.clone(), excluded }
    }
}
