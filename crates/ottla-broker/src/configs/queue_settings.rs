//! The check of the share group settings that older nodes would ignore.

use ottla_metadata::{Image, QUEUE_FEATURE};
use ottla_protocol::ErrorCode;
use ottla_settings::Alteration;

use crate::error::Failure;

/// Each setting, and the value with which older nodes behave alike.
const SETTINGS: [(&str, &str); 4] = [
    ("share.retry.enable", "true"),
    ("share.delivery.rate.window.ms", "1000"),
    ("share.key.order.enable", "false"),
    ("share.paused.topics", ""),
];

/// Rejects an `alteration` that gives one of them another value while the cluster may have such nodes.
pub(super) fn check(image: &Image, alteration: &Alteration) -> Result<(), Failure> {
    let is_changed = |(name, default): &(&str, &str)| matches!(alteration.changes.get(*name), Some(Some(value)) if !value.trim().eq_ignore_ascii_case(default));
    match SETTINGS.into_iter().find(is_changed) {
        Some((name, _)) if image.feature_level(QUEUE_FEATURE) == 0 => Err(Failure::new(
            ErrorCode::InvalidConfig,
            format!("{name} is disabled until `ottla cluster upgrade` is run, because older nodes would ignore it"),
        )),
        _ => Ok(()),
    }
}
