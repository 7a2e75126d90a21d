//! Tries altered settings of TLS before they are stored, so that their operator hears at once of a wrong file or
//! password, or of a certificate that other nodes would reject.

use std::collections::BTreeMap;

use ottla_base::Lane;
use ottla_net::offload;
use ottla_security::tls::{Usage, has_other_nodes};
use ottla_settings::Alteration;

use super::{ConfigManager, invalid};
use crate::error::Failure;

/// Checks that this broker's listeners can use its `configs` after `alteration`. `names` are those of the request: one
/// that keeps its value asks for the file to be read again.
pub(super) async fn check(
    manager: &ConfigManager,
    names: &[String],
    configs: &BTreeMap<String, String>,
    alteration: &Alteration,
) -> Result<(), Failure> {
    let mut configs = configs.clone();
    for (name, value) in alteration.changes.clone() {
        match value {
            Some(value) => configs.insert(name, value),
            None => configs.remove(&name),
        };
    }
    for usage in Usage::all(manager.config.at_startup()) {
        let listener = usage.listener.clone();
        let own = format!("listener.name.{}.ssl.", listener.to_lowercase());
        if !names.iter().any(|name| name.starts_with("ssl.") || name.to_lowercase().starts_with(&own)) {
            continue;
        }
        let layers = manager.config.layers().with_broker_configs(&configs);
        let now = manager.clock.wall();
        let current =
            has_other_nodes(manager.config.at_startup(), &manager.cluster.image()).then(|| manager.config.layers());
        let check = move || {
            usage.check_reload(&layers, now)?;
            current.map_or(Ok(()), |current| usage.check_change(&current, &layers))
        };
        let checked = offload(&*manager.workers, Lane::Background, check).await;
        checked.or_else(|error| invalid(format!("TLS of listener {listener}: {error}")))?;
    }
    Ok(())
}
