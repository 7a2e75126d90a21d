//! The check of the share group settings that older nodes would ignore.

use ottla_metadata::{Image, QUEUE_FEATURE};
use ottla_protocol::ErrorCode;
use ottla_settings::Alteration;

use crate::error::Failure;

/// Each setting, the value with which older nodes behave alike, and the feature's level from which there are none.
const SETTINGS: [(&str, &str, i16); 5] = [
    ("share.retry.enable", "true", 1),
    ("share.delivery.rate.window.ms", "1000", 1),
    ("share.key.order.enable", "false", 1),
    ("share.paused.topics", "", 1),
    ("share.active.records.max", "0", 3),
];

/// Rejects an `alteration` that gives one of them another value while the cluster may have such nodes.
pub(super) fn check(image: &Image, alteration: &Alteration) -> Result<(), Failure> {
    let is_changed = |name: &str, default: &str| {
        let value = alteration.changes.get(name).and_then(Option::as_ref);
        value.is_some_and(|value| !value.trim().eq_ignore_ascii_case(default))
    };
    let level = image.feature_level(QUEUE_FEATURE);

    match SETTINGS.into_iter().find(|(name, default, needed)| level < *needed && is_changed(name, default)) {
        Some((name, ..)) => Err(Failure::new(
            ErrorCode::InvalidConfig,
            format!("{name} is disabled until `ottla cluster upgrade` is run, because older nodes would ignore it"),
        )),
        None => Ok(()),
    }
}
