//! `ottla cluster upgrade`.

use std::collections::BTreeMap;
use std::net::IpAddr;

use anyhow::{Context as _, ensure};
use serde::Serialize;

use super::features::{Feature, features, update_feature};
use crate::cli::config::{Resource, settings};
use crate::cli::confirm::confirm;
use crate::cli::connect::{Connect, Session};
use crate::cli::output::Output;

/// The feature that determines the form of the cluster's metadata.
const METADATA_FEATURE: &str = "ottla.metadata.version";

/// The level of a node that has always been alone.
const LEVEL_OF_ONE: i16 = 1;

/// The arguments of `ottla cluster upgrade`.
#[derive(Debug, clap::Args)]
#[command(after_help = "A node that was alone needs this once, before others can join it.

After all nodes run a new version, the cluster still keeps its metadata in the old form, so that you can go back. This
command ends that, and turns on what all nodes must know, such as transactions: older versions cannot join any more. It is
refused while a node does not know the new form.

Example:
    ottla cluster upgrade --yes")]
pub(super) struct Upgrade {
    /// Do not ask
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output of `ottla cluster upgrade`.
#[derive(Debug, Serialize)]
struct Upgraded {
    upgraded: bool,
    level: i16,
    previous_level: i16,
    /// The other features that were raised, with their new levels.
    features: BTreeMap<String, i16>,
}

pub(super) fn run(upgrade: &Upgrade) -> anyhow::Result<()> {
    upgrade.connect.run(async |session| {
        let known = session.retrying(async || features(session).await).await?;
        let metadata = known.iter().find(|feature| feature.name == METADATA_FEATURE);
        let metadata = metadata.context("this is no cluster of Ottla")?;
        let (previous_level, level) = (metadata.level, metadata.level.max(*metadata.supported.end()));
        let behind: Vec<_> = known.iter().filter(|feature| feature.level < *feature.supported.end()).collect();
        let others = behind.iter().filter(|feature| feature.name != METADATA_FEATURE);
        let features = others.map(|feature| (feature.name.clone(), *feature.supported.end())).collect();
        let done = Upgraded { upgraded: !behind.is_empty(), level, previous_level, features };
        if behind.is_empty() {
            let words = format_args!("the metadata has level {previous_level}, the newest that this node knows\n");
            return upgrade.output.show(&done, &words);
        }
        if previous_level == LEVEL_OF_ONE {
            check_addresses(session).await?;
        }
        let update = async |validate_only| {
            for Feature { name, supported, .. } in &behind {
                update_feature(session, name, *supported.end(), validate_only).await?;
            }
            Ok(())
        };
        session.retrying(async || update(true).await).await?;
        let steps = behind.iter().map(|feature| step(feature)).collect::<Vec<_>>().join(", ");
        if !upgrade.yes {
            confirm(&format!(
                "this raises {steps}, and there is no way back: versions that do not know that will not start any more"
            ))?;
        }
        session.retrying(async || update(false).await).await?;
        upgrade.output.show(&done, &format_args!("raised {steps}\n"))
    })
}

/// The rise of a feature to its newest level, in words.
fn step(Feature { name, supported, level, .. }: &Feature) -> String {
    let name = if name == METADATA_FEATURE { "the metadata" } else { name };
    format!("{name} from level {level} to {}", supported.end())
}

/// Refuses a single node that does not know its own host: it would send other nodes, and their clients, to 0.0.0.0.
async fn check_addresses(session: &Session) -> anyhow::Result<()> {
    let settings = settings(session, &Resource::Broker(None)).await?;
    let value =
        |name: &str| settings.iter().find(|it| it.name == name).and_then(|it| it.value.as_deref()).unwrap_or("");
    // A node among several voters takes its host from their list.
    let is_among_voters = value("controller.quorum.voters").matches('@').count() > 1;
    let missing = missing_addresses(value("listeners"), value("advertised.listeners"));
    ensure!(
        missing.is_empty() || is_among_voters,
        "other nodes would not know where to reach this one: put {} into its advertised.listeners, with a HOST that they can reach, and \
         restart it",
        missing.join(",")
    );
    Ok(())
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

/// Name, host and port of each entry in a list of listeners that a node has accepted.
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
