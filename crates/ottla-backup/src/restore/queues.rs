//! Brings back the queues and the Redis groups of a single topic, as they were at its point, before the topic exists.
//!
//! A queue's group usually has the name of its topic. So under another name, that group's queue goes to the group of the new name.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_broker::state_copy::SavedState;
use ottla_broker::topics::internal::QUEUE_STATE;
use ottla_metadata::{AlterConfigs, ConfigChange, ConfigResource, Image, ResourceChange, Restore, RestoredTopic};

use super::decisions::replay_unless_skipped;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::Root;

/// The configs of a queue's group that name topics.
pub(super) const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
const PAUSED_TOPICS: &str = "share.paused.topics";

/// The time for a decision of the controller.
const DECISION_MAX: Duration = Duration::from_secs(15);

/// `saved` is the metadata of `root`.
pub(super) async fn restore_queues(
    context: &Arc<Context>,
    restore: &Restore,
    root: &Root,
    saved: &Image,
    topic: &RestoredTopic,
) -> Result<()> {
    let mut state = SavedState::of(topic.source.topic_id);
    let visit = |key: Option<&[u8]>, value: Option<&[u8]>| {
        state.apply(key.unwrap_or_default(), value);
        Ok(())
    };
    if !replay_unless_skipped(context, restore, root, saved.topics.by_name(QUEUE_STATE), visit).await? {
        return Ok(());
    }

    let (former_name, name) = (topic.source.name.as_str(), topic.name.as_str());
    let groups = state.share_groups();
    let heir = if groups.contains(name) { former_name } else { name };
    if name != former_name {
        state.rename(former_name, heir).map_err(|error| Error::Rejected(error.to_string()))?;
    }

    for group in &groups {
        let Some(configs) = saved.group_configs.get(group) else { continue };
        match group == former_name && heir != former_name {
            true => restore_configs(context, heir, renamed(configs, former_name, heir)).await?,
            false => restore_configs(context, group, BTreeMap::clone(configs)).await?,
        }
    }

    let stored = context.parts.state_copy.restore(&topic.name, topic.topic_id, state).await;
    stored.map_err(|code| Error::Unavailable(format!("failed to store the topic's queues ({})", code.name())))
}

/// Gives `group` its `configs`, unless it has any.
async fn restore_configs(context: &Context, group: &str, configs: BTreeMap<String, String>) -> Result<()> {
    let resource = ConfigResource::Group(group.to_owned());
    if !context.image().configs(&resource).is_empty() {
        return Ok(());
    }

    let changes = configs.into_iter().map(|(name, value)| ConfigChange { name, value: Some(value) }).collect();
    let resources = vec![ResourceChange { resource, changes, based_on: Some(BTreeMap::new()) }];
    let decided = context.parts.controller.decide(AlterConfigs { resources, validate_only: false }, DECISION_MAX).await;

    let failed =
        |cause: String| Error::Unavailable(format!("failed to restore the settings of group {group}: {cause}"));
    let results = decided.map_err(|failure| failed(failure.code.name().to_owned()))?;
    results.into_iter().try_for_each(|result| result.map_err(|error| failed(error.to_string())))
}

/// The `configs` of the queue `from` for its copy `to`, whose dead letters must not mix with the original's.
fn renamed(configs: &BTreeMap<String, String>, from: &str, to: &str) -> BTreeMap<String, String> {
    let mut configs = configs.clone();
    if let Some(topic) = configs.get_mut(DEAD_LETTER_TOPIC)
        && let Some(prefix) = topic.strip_suffix(from)
    {
        *topic = [prefix, to].concat();
    }
    if let Some(topics) = configs.get_mut(PAUSED_TOPICS) {
        *topics =
            Vec::from_iter(topics.split(',').map(|topic| if topic.trim() == from { to } else { topic })).join(",");
    }
    configs
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configs(letters: &str, paused: &str) -> BTreeMap<String, String> {
        BTreeMap::from([(DEAD_LETTER_TOPIC.into(), letters.into()), (PAUSED_TOPICS.into(), paused.into())])
    }

    #[test]
    fn a_copy_has_its_own_dead_letters_and_stays_paused() {
        assert_eq!(renamed(&configs("dlq.pay", "mail,pay"), "pay", "copy"), configs("dlq.copy", "mail,copy"));
        assert_eq!(renamed(&configs("dlq.all", "payroll"), "pay", "copy"), configs("dlq.all", "payroll"));
    }
}
