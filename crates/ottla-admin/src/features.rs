//! Feature levels (KIP-584), and the upgrade of a cluster to the newest ones.

use std::net::IpAddr;
use std::ops::RangeInclusive;

use ottla_protocol::messages::update_features_request::FeatureUpdateKey;
use ottla_protocol::messages::{ApiVersionsRequest, StrBytes, UpdateFeaturesRequest};

use crate::configs::Resource;
use crate::{Admin, Error, Rejection, Result};

/// The feature that determines the format of the cluster's metadata.
pub const METADATA_VERSION: &str = "ottla.metadata.version";

/// The metadata version of a node that has never been part of a larger cluster.
const SINGLE_NODE_LEVEL: i16 = 1;

/// Begins with the first version whose response lists features.
const API_VERSIONS: RangeInclusive<i16> = 3..=4;

/// Begins with the first version that has an upgrade type.
const UPDATE_VERSIONS: RangeInclusive<i16> = 1..=2;

/// Kafka's `FeatureUpdate.UpgradeType.UPGRADE`.
const UPGRADE: i8 = 1;

/// A feature, as one broker knows it.
#[derive(Debug, Clone)]
pub struct Feature {
    /// The feature's name.
    pub name: String,
    /// The levels that the broker supports.
    pub supported: RangeInclusive<i16>,
    /// The finalized level; 0 if the feature is disabled.
    pub level: i16,
    /// The metadata offset at which the level was read.
    pub epoch: i64,
}

/// An upgrade that the controller has validated. It cannot be undone.
#[derive(Debug)]
pub struct UpgradePlan {
    /// The feature [`METADATA_VERSION`], before the upgrade.
    pub metadata: Feature,
    /// The features that go to their highest supported level. Empty if the cluster is up to date.
    pub features: Vec<Feature>,
}

impl Admin {
    /// Lists the features that a broker supports, sorted by name.
    pub async fn describe_features(&self) -> Result<Vec<Feature>> {
        let request = ApiVersionsRequest::default()
            .with_client_software_name(StrBytes::from_static_str("ottla"))
            .with_client_software_version(StrBytes::from_static_str(env!("CARGO_PKG_VERSION")));
        let response = self
            .retrying(|| async {
                let response = self.cluster.call_any(API_VERSIONS, &request).await?;
                Rejection::check(response.error_code, None)?;
                Ok(response)
            })
            .await?;
        let level = |name: &StrBytes| {
            let finalized = response.finalized_features.iter().find(|finalized| finalized.name == *name);
            finalized.map_or(0, |finalized| finalized.max_version_level)
        };
        let mut features = Vec::from_iter(response.supported_features.iter().map(|feature| Feature {
            name: feature.name.to_string(),
            supported: feature.min_version..=feature.max_version,
            level: level(&feature.name),
            epoch: response.finalized_features_epoch,
        }));
        features.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(features)
    }

    /// Upgrades a feature to `level`. The controller rejects a level that any node does not support.
    pub async fn upgrade_feature(&self, name: &str, level: i16, validate_only: bool) -> Result<()> {
        let update = FeatureUpdateKey::default()
            .with_feature(StrBytes::from_string(name.to_owned()))
            .with_max_version_level(level)
            .with_upgrade_type(UPGRADE);
        let request = UpdateFeaturesRequest::default()
            .with_timeout_ms(self.timeout_ms())
            .with_feature_updates(vec![update])
            .with_validate_only(validate_only);
        self.retrying(|| async {
            let response = self.cluster.controller().await?.call(UPDATE_VERSIONS, &request).await?;
            Rejection::check(response.error_code, response.error_message.as_ref())?;
            Ok(response.results.iter().try_for_each(|it| Rejection::check(it.error_code, it.error_message.as_ref()))?)
        })
        .await
    }

    /// Plans and validates the upgrade of all features, and changes nothing. Errors: [`Error::NotOttla`], [`Error::NotAdvertised`].
    pub async fn plan_upgrade(&self) -> Result<UpgradePlan> {
        let mut features = self.describe_features().await?;
        let metadata =
            features.iter().find(|feature| feature.name == METADATA_VERSION).cloned().ok_or(Error::NotOttla)?;
        features.retain(|feature| feature.level < feature.max_level());
        if !features.is_empty() && metadata.level == SINGLE_NODE_LEVEL {
            self.check_advertised_listeners().await?;
        }
        self.upgrade_to_max_levels(&features, true).await?;
        Ok(UpgradePlan { metadata, features })
    }

    /// Executes `plan`, one feature at a time.
    pub async fn upgrade(&self, plan: &UpgradePlan) -> Result<()> {
        self.upgrade_to_max_levels(&plan.features, false).await
    }

    async fn upgrade_to_max_levels(&self, features: &[Feature], validate_only: bool) -> Result<()> {
        for feature in features {
            self.upgrade_feature(&feature.name, feature.max_level(), validate_only).await?;
        }
        Ok(())
    }

    /// Rejects a single node that does not know its own host: it would advertise 0.0.0.0 to other nodes and their clients.
    async fn check_advertised_listeners(&self) -> Result<()> {
        let configs = self.describe_configs(&Resource::Broker(None)).await?;
        let value =
            |name: &str| configs.iter().find(|it| it.name == name).and_then(|it| it.value.as_deref()).unwrap_or("");
        // One of several voters takes its host from the list of voters.
        let is_among_voters = value("controller.quorum.voters").matches('@').count() > 1;
        let missing = missing_addresses(value("listeners"), value("advertised.listeners"));
        if missing.is_empty() || is_among_voters { Ok(()) } else { Err(Error::NotAdvertised(missing)) }
    }
}

impl Feature {
    /// The highest level that the broker supports.
    pub fn max_level(&self) -> i16 {
        *self.supported.end()
    }
}

/// The entries that `advertised` lacks: one for each of `listeners` that has a host in neither list.
fn missing_addresses(listeners: &str, advertised: &str) -> Vec<String> {
    let is_host = |host: &str| !host.is_empty() && !host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
    let has_host = |name: &str| {
        let mut all = endpoints(listeners).chain(endpoints(advertised));
        all.any(|(other, host, _)| other.eq_ignore_ascii_case(name) && is_host(host))
    };
    endpoints(listeners)
        .filter(|(name, ..)| !has_host(name))
        .map(|(name, _, port)| format!("{name}://HOST:{port}"))
        .collect()
}

/// The name, host and port of each entry in a valid list of listeners.
fn endpoints(list: &str) -> impl Iterator<Item = (&str, &str, &str)> {
    list.split(',').filter_map(|entry| {
        let (name, address) = entry.trim().split_once("://")?;
        let (host, port) = address.rsplit_once(':')?;
        Some((name, host.trim_matches(['[', ']']), port))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_on_all_addresses_needs_an_advertised_host() {
        assert_eq!(
            missing_addresses("A://:1, B://0.0.0.0:2,C://[::]:3", "A://:9"),
            ["A://HOST:1", "B://HOST:2", "C://HOST:3"]
        );
        assert_eq!(missing_addresses("A://:1,B://[::1]:2,C://one:3", "a://one:1"), [""; 0]);
    }
}
