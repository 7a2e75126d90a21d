//! `ottla quorum rebuild`: works on the data of a stopped single node.

use std::collections::BTreeSet;
use std::fmt::Display;

use ottla_node::{RebuildOptions, Rebuilt, rebuild_metadata};

use crate::cli::config::sources::Sources;
use crate::cli::start::{in_environment, load_for_tool};
use crate::cli::terminal::confirm::confirm;
use crate::cli::terminal::output::write_to_stdout;

/// The arguments of `ottla quorum rebuild`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "For a single node whose metadata or meta.properties is corrupt or lost. Stop it, and run this with its usual
configuration and environment variables, and with all its disks mounted.

Topics, records, committed offsets and schemas are kept. Dynamic configs, quotas and mirrors are kept as far as they
can be read. Unless all metadata can be read, users and ALLOW ACLs are gone, and topics keep all records until you set
their retention or cleanup policy again.

Example:
    ottla quorum rebuild server.properties"
)]
pub(super) struct Rebuild {
    #[command(flatten)]
    sources: Sources,

    /// Confirm that no other node belongs to the cluster, if the files cannot tell
    #[arg(long)]
    single_node: bool,

    /// Confirm that the TLS settings and initial users of the static configuration are current
    #[arg(long)]
    trust_static_security: bool,

    /// Confirm that the log directories without data, or no longer in log.dirs, are lost for good or were unused
    #[arg(long)]
    allow_empty_log_dirs: bool,

    /// Do not prompt for confirmation
    #[arg(short, long)]
    yes: bool,
}

pub(super) fn run(rebuild: &Rebuild) -> anyhow::Result<()> {
    let loaded = load_for_tool(&rebuild.sources)?;
    let node = loaded.broker.node.node_id;
    if !rebuild.yes {
        confirm(&format!("this replaces the metadata of node {node}. Configs, ACLs, users and quotas may be lost"))?;
    }
    let options = RebuildOptions {
        is_single_node: rebuild.single_node,
        trusts_static_security: rebuild.trust_static_security,
        allows_empty_log_dirs: rebuild.allow_empty_log_dirs,
    };
    in_environment(&loaded, |environment, _| {
        rebuild_metadata(&environment, &loaded, options, |it| report(node, it, rebuild.allow_empty_log_dirs))
    })
}

fn report(node: impl Display, rebuilt: &Rebuilt, may_lack_disks: bool) -> anyhow::Result<()> {
    let mut lines = vec![format!("rebuilt the metadata of node {node} (topics: {}): start it now", rebuilt.topics)];
    for (directory, properties) in &rebuilt.identified {
        lines.push(format!("wrote meta.properties in {} (cluster {})", directory.display(), properties.cluster_id));
    }
    lines.extend(losses(rebuilt));
    if may_lack_disks && !rebuilt.is_complete {
        lines.push(
            "a lost disk may have taken whole topics or their last partitions: check `ottla topic list`".to_owned(),
        );
        lines.push(
            "it may also leave transactions open: run `ottla transaction find-hanging --idle-since 1m`".to_owned(),
        );
    }
    lines.push(format!("the old files, if any, are kept as {}/*.damaged", rebuilt.directory.display()));
    lines.push("deletion is paused: run `ottla cluster resume-deletion` once the configs are right\n".to_owned());
    write_to_stdout(lines.join("\n- ").as_bytes())
}

fn losses(rebuilt: &Rebuilt) -> Vec<String> {
    if rebuilt.is_complete {
        return vec!["all of the old metadata was readable, and this rebuild has dropped none of it".to_owned()];
    }
    let fate = if rebuilt.has_remains { "possibly outdated or gone" } else { "gone" };
    let mut lines = vec![
        "gone: SCRAM users, delegation tokens, ALLOW ACLs and dynamic TLS settings".to_owned(),
        format!("{fate}: configs of topics, queues, groups and brokers, DENY ACLs, quotas and mirrors"),
        "topics keep all records until you set retention.ms, retention.bytes or cleanup.policy again".to_owned(),
        "before that, run `ottla queue create` for each queue, or retention will not wait for its unfinished jobs"
            .to_owned(),
    ];
    if rebuilt.denies_all {
        lines.push(
            "with an authorizer, only super users have access: add your ACLs again, then run \
             `ottla acl delete --user '*' --deny --operation all`"
                .to_owned(),
        );
    }
    if !rebuilt.missing_partitions.is_empty() {
        lines.push(format!(
            "partitions without a directory, whose records are gone: {}",
            list(&rebuilt.missing_partitions)
        ));
    }
    if !rebuilt.dropped_topics.is_empty() {
        lines.push(format!("topics without a directory, which count as deleted: {}", list(&rebuilt.dropped_topics)));
    }
    lines
}

fn list(names: &BTreeSet<String>) -> String {
    names.iter().map(String::as_str).collect::<Vec<_>>().join(", ")
}
