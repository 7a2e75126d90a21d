//! The check of a share group's dead-letter topic against the metadata. The settings have checked its prefix, and that
//! it is not internal.

use ottla_metadata::Image;
use ottla_protocol::ErrorCode;
use ottla_settings::Alteration;

use crate::error::Failure;

/// The group's setting that names the topic.
const NAME: &str = "errors.deadletterqueue.topic.name";

/// The topic's setting by which it takes dead letters.
const ENABLE: &str = "errors.deadletterqueue.group.enable";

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
