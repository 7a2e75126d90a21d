//! The checks of a share group's dead-letter topic: against the metadata, and against the rights of the user who sets it. The settings
//! have checked its prefix, and that it is not internal.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_coordinator::PartitionId;
use ottla_metadata::{AclOperation, Image};
use ottla_net::Backoff;
use ottla_protocol::ErrorCode;
use ottla_queue::head_key;
use ottla_security::acl::{Resource, Rights};
use ottla_settings::Alteration;

use super::ConfigManager;
use crate::error::Failure;

/// The group's setting that names the topic.
const NAME: &str = "errors.deadletterqueue.topic.name";

/// The topic's setting by which it takes dead letters.
const ENABLE: &str = "errors.deadletterqueue.group.enable";

/// The group's setting by which letters have the records' keys and values.
const COPIES: &str = "errors.deadletterqueue.copy.record.enable";

/// The most partitions in which a queue is looked for at a time.
const LOOKUPS_MAX: usize = 1000;

const SHARD_WAIT_MAX: Duration = Duration::from_secs(10);

/// Checks that `rights` allow what the brokers will do after `alteration`: read the records of the group's queues, and write
/// them to its dead-letter topic. Workers then need no right on that.
pub(super) async fn authorize(
    manager: &ConfigManager,
    rights: &Rights,
    group_id: &str,
    before: &BTreeMap<String, String>,
    alteration: &Alteration,
) -> Result<(), Failure> {
    let after = |name: &str| alteration.changes.get(name).map_or(before.get(name), Option::as_ref).map(|it| it.trim());
    let is_changed = |name: &str| after(name) != before.get(name).map(|it| it.trim());
    let copies_records = !after(COPIES).is_some_and(|value| value.eq_ignore_ascii_case("false"));
    let Some(target) = after(NAME).filter(|name| !name.is_empty()) else { return Ok(()) };
    if rights.is_unlimited() || !(is_changed(NAME) || (copies_records && is_changed(COPIES))) {
        return Ok(());
    }

    // Whoever configures a topic decides whether it takes letters at all.
    if !rights.allows(AclOperation::AlterConfigs, Resource::topic(target)) {
        let denied = |code| Failure::new(code, format!("{NAME} needs WRITE or ALTER_CONFIGS on the topic '{target}'"));
        rights.check(AclOperation::Write, Resource::topic(target)).map_err(denied)?;
    }
    if copies_records { check_sources(manager, rights, group_id).await } else { Ok(()) }
}

/// Checks that the group has no queue in a topic that `rights` do not allow to read.
async fn check_sources(manager: &ConfigManager, rights: &Rights, group_id: &str) -> Result<(), Failure> {
    let image = manager.cluster.image();
    let mut unreadable = Vec::new();
    for topic in image.topics.iter().filter(|it| !rights.allows(AclOperation::Read, Resource::topic(it.name.as_str())))
    {
        unreadable.extend(topic.indexed_partitions().map(|(index, _)| (topic, index)));
    }

    let key = head_key(group_id);
    for some in unreadable.chunks(LOOKUPS_MAX) {
        let lookups =
            Vec::from_iter(some.iter().map(|(topic, index)| has_queue(manager, (topic.topic_id, *index), &key)));
        for ((topic, _), has_queue) in some.iter().zip(join_all(lookups).await) {
            if has_queue? {
                let denied = |code| Failure::new(code, format!("{NAME} needs READ on all topics that the group reads"));
                return rights.check(AclOperation::Read, Resource::topic(topic.name.as_str())).map_err(denied);
            }
        }
    }
    Ok(())
}

/// Waits for a shard that is loading, because clients do not retry a change of settings.
async fn has_queue(manager: &ConfigManager, id: PartitionId, key: &[u8]) -> Result<bool, ErrorCode> {
    let mut backoff = Backoff::default();
    loop {
        match manager.state_store.contains(id, key).await {
            Err(_) if backoff.elapsed() < SHARD_WAIT_MAX => backoff.wait().await,
            outcome => return outcome,
        }
    }
}

/// Rejects a new dead-letter topic that would not take the group's letters. The error would otherwise show only when a
/// record is dead-lettered.
pub(super) fn check(image: &Image, alteration: &Alteration) -> Result<(), Failure> {
    let name = alteration.changes.get(NAME).and_then(|name| name.as_deref()).map(str::trim);
    let Some(name) = name.filter(|name| !name.is_empty()) else { return Ok(()) };
    let is_on = |value: &String| value.trim().eq_ignore_ascii_case("true");
    let flaw = match image.topics.by_name(name) {
        None => format!("does not exist: create it with {ENABLE}=true"),
        Some(topic) if topic.configs.get(ENABLE).is_some_and(is_on) => return Ok(()),
        Some(_) => format!("takes no dead letters: set its {ENABLE}=true"),
    };
    Err(Failure::new(ErrorCode::InvalidConfig, format!("Invalid value for {NAME}: the topic '{name}' {flaw}")))
}
