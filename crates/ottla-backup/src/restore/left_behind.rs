//! The state around a topic that its restore leaves behind, because it belongs to groups, to the registry or to the cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_admin::text::first_few;
use ottla_broker::topics::internal::CONSUMER_OFFSETS;
use ottla_coordinator::Record;
use ottla_metadata::{Acl, AclResourceType, Image, RestoredTopic, Topic};

use super::decisions::replay;
use super::queues::DEAD_LETTER_TOPIC;
use crate::context::Context;
use crate::format::Root;

/// The most bytes of an internal topic that a plan reads to find out if a warning applies.
const READ_BYTES_MAX: u64 = 32 << 20;

/// What the topic had at the point, and the restored one lacks.
#[derive(Default)]
struct Ties {
    has_group_offsets: bool,
    is_renamed_queue: bool,
    /// The dead-letter topic of the queue with the topic's name, unless the cluster has it.
    lost_dead_letters: Option<String>,
    /// The principals of its ACLs that do not cover the restored topic.
    principals: BTreeSet<String>,
    has_subjects: bool,
    checks_schemas: bool,
    is_mirrored: bool,
}

/// A warning for each thing that `topic` lacks. `saved` is the metadata of `root`.
pub(super) async fn left_behind(
    context: &Arc<Context>,
    root: &Root,
    saved: &Image,
    topic: &RestoredTopic,
) -> Vec<String> {
    let image = context.image();
    let settings = context.settings_of(&topic.source);
    let former_name = topic.source.name.as_str();
    let is_renamed = topic.name != topic.source.name;

    // Subjects go by the topic's name, and outlive it in the registry of its own cluster.
    let keeps_subjects = !is_renamed && image.cluster_id == Some(root.summary.cluster_id);
    let has_subjects =
        !keeps_subjects && may_have(context, root, saved.registry_topic(), |key| is_of_subject(key, former_name)).await;
    let offsets_topic = saved.topics.by_name(CONSUMER_OFFSETS);
    let has_group_offsets =
        is_renamed && may_have(context, root, offsets_topic, |key| is_of_offset(key, former_name)).await;
    let dead_letters = saved.group_configs.get(former_name).and_then(|configs| configs.get(DEAD_LETTER_TOPIC));

    let ties = Ties {
        has_group_offsets,
        is_renamed_queue: is_renamed && (topic.source.keeps_unfinished_jobs() || settings.queue_headers),
        lost_dead_letters: dead_letters.filter(|name| !is_renamed && image.topics.by_name(name).is_none()).cloned(),
        principals: uncovered_principals(&acls_of(saved, former_name), &acls_of(&image, topic.name.as_str())),
        has_subjects,
        checks_schemas: settings.key_schema_validation || settings.value_schema_validation,
        is_mirrored: topic.source.is_mirrored(),
    };
    ties.warnings(former_name, topic.name.as_str())
}

impl Ties {
    fn warnings(&self, former_name: &str, name: &str) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.has_group_offsets {
            warnings.push(format!(
                "the committed offsets of consumer groups are not restored under another name, so auto.offset.reset decides \
                 where they begin in {name}: set them with `ottla group reset-offsets`"
            ));
        }
        if self.is_renamed_queue {
            warnings.push(format!(
                "the progress of group {former_name} goes to group {name}, without schedules and dead letters: give it a dead-letter \
                 topic with `ottla queue create {name}`"
            ));
        }
        if let Some(topic) = &self.lost_dead_letters {
            warnings.push(format!(
                "its dead letters were in another topic: `ottla topic restore {topic}` brings them back"
            ));
        }
        if !self.principals.is_empty() {
            let principals = first_few(&Vec::from_iter(&self.principals));
            warnings
                .push(format!("ACLs are not restored, and {name} lacks some that {former_name} had, of {principals}"));
        }
        if self.has_subjects {
            let effect = if self.checks_schemas { "rejects records" } else { "has no schemas" };
            warnings.push(format!(
                "the subjects of {former_name} are not restored: the topic {effect} until {name}-key or {name}-value is registered"
            ));
        }
        if self.is_mirrored {
            warnings
                .push(format!("its mirror is not restored: {name} is an ordinary topic, which producers can write to"));
        }
        warnings
    }
}

/// True if the internal `topic` has a live record whose key `is_wanted`. In doubt it has, since a plan must be quick and not fail here.
async fn may_have(
    context: &Arc<Context>,
    root: &Root,
    topic: Option<&Arc<Topic>>,
    is_wanted: impl Fn(&[u8]) -> bool,
) -> bool {
    let Some(topic) = topic else { return false };
    let bytes: u64 = root.contents.archives_of(topic.topic_id).map(|(_, archive)| archive.bytes()).sum();
    if bytes > READ_BYTES_MAX {
        return true;
    }

    let mut live = BTreeSet::new();
    let visit = |key: Option<&[u8]>, value: Option<&[u8]>| {
        match key.filter(|key| is_wanted(key)) {
            Some(key) if value.is_some() => live.insert(key.to_vec()),
            Some(key) => live.remove(key),
            None => false,
        };
        Ok(())
    };
    replay(context, root, topic.topic_id, &[], visit).await.is_err() || !live.is_empty()
}

fn is_of_offset(key: &[u8], topic: &str) -> bool {
    let record = Record::decode(Some(key), None);
    matches!(record, Ok(Record::OffsetCommit { topic_partition, .. }) if topic_partition.topic.as_str() == topic)
}

fn is_of_subject(key: &[u8], topic: &str) -> bool {
    let subject = ottla_coordinator::registry::subject_of_version(key);
    matches!(subject.as_deref().and_then(|it| it.strip_prefix(topic)), Some("-key" | "-value"))
}

fn acls_of<'a>(image: &'a Image, topic: &'a str) -> Vec<&'a Acl> {
    image.acls.covering(AclResourceType::Topic, topic).flatten().map(Arc::as_ref).collect()
}

/// The principals of the `former` ACLs that none of the `current` ones stands for, whatever its pattern.
fn uncovered_principals(former: &[&Acl], current: &[&Acl]) -> BTreeSet<String> {
    let rule_of = |acl: &Acl| (acl.principal.to_string(), acl.host.clone(), acl.operation, acl.permission);
    let current = BTreeSet::from_iter(current.iter().map(|acl| rule_of(acl)));
    former.iter().filter(|acl| !current.contains(&rule_of(acl))).map(|acl| acl.principal.to_string()).collect()
}

#[cfg(test)]
mod tests {
    use ottla_base::Principal;
    use ottla_metadata::{AclOperation, AclPermission, PatternType};

    use super::*;

    #[test]
    fn each_tie_has_one_warning() {
        let none = Ties::default;
        let table = [
            (Ties { has_group_offsets: true, ..none() }, "committed offsets"),
            (Ties { is_renamed_queue: true, ..none() }, "group old goes to group new"),
            (Ties { lost_dead_letters: Some("dlq.old".to_owned()), ..none() }, "`ottla topic restore dlq.old`"),
            (Ties { principals: ["User:a".to_owned()].into(), ..none() }, "new lacks some that old had, of User:a"),
            (Ties { has_subjects: true, ..none() }, "has no schemas until new-key"),
            (Ties { has_subjects: true, checks_schemas: true, ..none() }, "rejects records until new-key"),
            (Ties { is_mirrored: true, ..none() }, "its mirror"),
        ];
        for (ties, expected) in table {
            let warnings = ties.warnings("old", "new");
            assert!(matches!(&warnings[..], [only] if only.contains(expected)), "{expected}: {warnings:?}");
        }
        assert!(Ties { checks_schemas: true, ..none() }.warnings("old", "old").is_empty());
    }

    #[test]
    fn an_acl_counts_by_its_rule_and_not_by_its_pattern() {
        let acl = |user: &str, resource_name: &str, permission| Acl {
            resource_type: AclResourceType::Topic,
            resource_name: resource_name.to_owned(),
            pattern_type: PatternType::Literal,
            principal: Principal::user(user),
            host: Acl::WILDCARD.to_owned(),
            operation: AclOperation::Read,
            permission,
        };
        let former = [acl("a", "old", AclPermission::Allow), acl("b", "old", AclPermission::Deny)];
        let current = [acl("a", "*", AclPermission::Allow), acl("b", "*", AclPermission::Allow)];

        assert_eq!(uncovered_principals(&former.each_ref(), &current.each_ref()), ["User:b".to_owned()].into());
    }
}
