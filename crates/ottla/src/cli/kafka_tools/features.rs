//! `kafka-features.sh`: the features of a cluster, and their levels.

use std::fmt::Write as _;

use anyhow::{bail, ensure};
use ottla_admin::features::Feature;

use super::exception;
use super::server::Server;
use crate::cli::terminal::output::write_to_stdout;

/// Describe and upgrade feature levels.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-features", version, infer_long_args = true)]
pub(super) struct Features {
    #[command(flatten)]
    server: Server,

    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Show the features
    Describe,
    /// Upgrade features
    Upgrade(Upgrade),
    /// Not supported: features cannot be downgraded
    #[command(hide = true, external_subcommand)]
    Other(Vec<String>),
}

#[derive(Debug, clap::Args)]
struct Upgrade {
    /// A feature and its new level; may be given more than once
    #[arg(long, value_name = "NAME=LEVEL", value_parser = feature_level, required = true)]
    feature: Vec<(String, i16)>,

    /// Validate the upgrade without applying it
    #[arg(long)]
    dry_run: bool,
}

pub(super) fn run(tool: &Features) -> anyhow::Result<()> {
    let upgrade = match &tool.action {
        Action::Describe => {
            let found = tool.server.run(async |admin| Ok(admin.describe_features().await?))?;
            return write_to_stdout(found.iter().map(line).collect::<String>().as_bytes());
        }
        Action::Upgrade(upgrade) => upgrade,
        Action::Other(words) => bail!("{} is not supported: use describe or upgrade", words.join(" ")),
    };
    let (output, failures) = tool.server.run(async |admin| {
        let (mut output, mut failures) = (String::new(), 0);
        let (done, not_done) =
            if upgrade.dry_run { ("can be", "Can not upgrade") } else { ("was", "Could not upgrade") };
        for (name, level) in &upgrade.feature {
            match admin.upgrade_feature(name, *level, upgrade.dry_run).await {
                Ok(()) => writeln!(output, "{name} {done} upgraded to {level}.")?,
                Err(error) => {
                    failures += 1;
                    writeln!(output, "{not_done} {name} to {level}. {}", exception::message(&error.into()))?;
                }
            }
        }
        Ok((output, failures))
    })?;
    write_to_stdout(output.as_bytes())?;
    ensure!(failures == 0, "{failures} out of {} operation(s) failed.", upgrade.feature.len());
    Ok(())
}

/// The line of a feature, as Kafka's tool prints it.
fn line(feature: &Feature) -> String {
    let Feature { name, supported, level, epoch } = feature;
    let (min, max) = (supported.start(), supported.end());
    format!(
        "Feature: {name:<42}SupportedMinVersion: {min:<17}SupportedMaxVersion: {max:<17}FinalizedVersionLevel: {level:<17}Epoch: {epoch}\n"
    )
}

fn feature_level(text: &str) -> Result<(String, i16), &'static str> {
    let parts = text.split_once('=').and_then(|(name, level)| Some((name.to_owned(), level.parse().ok()?)));
    parts.ok_or("write NAME=LEVEL")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected line is one of Apache Kafka 4.3's tool.
    #[test]
    fn a_feature_is_shown_as_by_kafkas_tool() {
        let feature = Feature { name: "group.version".to_owned(), supported: 0..=1, level: 1, epoch: 46 };
        let expected = "Feature: group.version                             SupportedMinVersion: 0                \
                        SupportedMaxVersion: 1                FinalizedVersionLevel: 1                Epoch: 46\n";
        assert_eq!(line(&feature), expected);
        assert_eq!(feature_level("a=2"), Ok(("a".to_owned(), 2)));
        assert!(feature_level("a").is_err() && feature_level("a=b").is_err());
    }
}
