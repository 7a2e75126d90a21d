//! The command line: the arguments, output and errors of each command.
//!
//! There is one file or directory for each command. Those that talk to a cluster are thin fronts on `ottla-admin` and `ottla-client`. They
//! share four directories: `args/` parses values, `connect/` reaches the cluster and adds advice to its errors, `terminal/` prints and
//! prompts, and `moves/` shows and follows reassignments.

mod acl;
mod args;
mod backup;
mod broker;
mod cluster;
mod completion;
mod config;
mod connect;
mod consume;
#[cfg(test)]
mod docs;
mod explain;
mod group;
mod health;
// These tools have their own directory because their command lines are Kafka's. They are built on the commands here.
mod kafka_tools;
mod log_dump;
#[cfg(test)]
mod manual;
mod mirror;
mod moves;
mod outbox;
mod partition;
mod produce;
mod queue;
mod quorum;
mod quota;
mod salvage;
mod schema;
mod secure;
mod start;
mod stray;
mod terminal;
mod topic;
mod transaction;
mod user;

use std::process::ExitCode;

use clap::{Parser, Subcommand};

pub use kafka_tools::run as run_kafka_tool;
use terminal::output::StdoutClosed;

/// A partitioned log broker that speaks Kafka's wire protocol.
#[derive(Debug, Parser)]
#[command(name = "ottla", version, long_about = LONG_ABOUT)]
pub struct Command {
    #[command(subcommand)]
    subcommand: Option<Subcommands>,
}

const LONG_ABOUT: &str = "A partitioned log broker that speaks Kafka's wire protocol.

`ottla` alone starts one node with its data in ./data, listening on 127.0.0.1:9092 and [::1]:9092:

    ottla

and then, from another terminal:

    echo hello | ottla produce greetings
    ottla consume greetings --exit";

#[derive(Debug, Subcommand)]
enum Subcommands {
    /// Start a node (the default command)
    Start(start::Start),
    /// Create, list, describe, alter, delete and restore topics
    Topic(topic::Topic),
    /// Produce a record for each line of standard input
    Produce(produce::Produce),
    /// Consume records and print them
    Consume(consume::Consume),
    /// List, describe, reset and delete consumer groups and share groups
    Group(group::Group),
    /// Create job queues, add jobs, and run a command for each
    Queue(queue::Queue),
    /// List, register, check and delete schemas, and import another registry
    Schema(schema::Schema),
    /// Copy topics from Kafka or another cluster with identical offsets, and switch over
    Mirror(mirror::Mirror),
    /// Show and check the backup in a bucket, and list its restore points
    Backup(backup::Backup),
    /// Publish the rows of an outbox table in PostgreSQL
    Outbox(outbox::Outbox),
    /// List, describe and abort transactions, and find hanging ones
    Transaction(transaction::Transaction),
    /// Reassign partitions, and elect their leaders
    Partition(partition::Partition),
    /// Describe the cluster and its health, rebalance or restore it, or upgrade its metadata
    Cluster(cluster::Cluster),
    /// Drain a broker, or remove it from the cluster
    Broker(broker::Broker),
    /// Describe the metadata quorum, and change its voters
    Quorum(quorum::Quorum),
    /// Describe, alter and check the settings of brokers, topics and groups
    Config(config::Config),
    /// List, set and delete client quotas
    Quota(quota::Quota),
    /// Generate certificates and settings for a cluster with TLS, SASL and ACLs
    Secure(secure::Secure),
    /// Add, list and delete SCRAM users
    User(user::User),
    /// Add, list and delete ACLs
    Acl(acl::Acls),
    /// Check that a node responds: exit code 0 if it does, 1 if not
    Health(health::Health),
    /// Explain the code of a warning or an error in the log
    Explain(explain::Explain),
    /// Inspect the files of a log, and manage set-aside data
    Log(log_dump::Log),
    /// Print a shell completion script
    Completion(completion::Completion),
}

/// Runs a command and returns when it is done. It is not an error if the reader of standard output stops reading.
pub fn run(command: Command) -> anyhow::Result<()> {
    let outcome = match command.subcommand {
        None => start::run(&start::Start::default()),
        Some(Subcommands::Start(start)) => start::run(&start),
        Some(Subcommands::Topic(topic)) => topic::run(topic),
        Some(Subcommands::Produce(produce)) => produce::run(&produce),
        Some(Subcommands::Consume(consume)) => consume::run(&consume),
        Some(Subcommands::Group(group)) => group::run(group),
        Some(Subcommands::Queue(queue)) => queue::run(queue),
        Some(Subcommands::Schema(schema)) => schema::run(schema),
        Some(Subcommands::Mirror(mirror)) => mirror::run(mirror),
        Some(Subcommands::Backup(backup)) => backup::run(backup),
        Some(Subcommands::Outbox(outbox)) => outbox::run(outbox),
        Some(Subcommands::Transaction(transaction)) => transaction::run(transaction),
        Some(Subcommands::Partition(partition)) => partition::run(partition),
        Some(Subcommands::Cluster(cluster)) => cluster::run(cluster),
        Some(Subcommands::Broker(broker)) => broker::run(broker),
        Some(Subcommands::Quorum(quorum)) => quorum::run(quorum),
        Some(Subcommands::Config(config)) => config::run(config),
        Some(Subcommands::Quota(quota)) => quota::run(quota),
        Some(Subcommands::Secure(secure)) => secure::run(secure),
        Some(Subcommands::User(user)) => user::run(user),
        Some(Subcommands::Acl(acls)) => acl::run(acls),
        Some(Subcommands::Health(health)) => health::run(&health),
        Some(Subcommands::Explain(explain)) => explain::run(&explain),
        Some(Subcommands::Log(log)) => log_dump::run(&log),
        Some(Subcommands::Completion(completion)) => completion::run(&completion),
    };
    match outcome {
        Err(error) if error.is::<StdoutClosed>() => Ok(()),
        outcome => outcome,
    }
}

/// The exit code for an error of [`run`].
pub fn exit_code(error: &anyhow::Error) -> ExitCode {
    if error.is::<schema::NotChecked>() { ExitCode::from(2) } else { ExitCode::FAILURE }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn clap_finds_no_fault_in_the_arguments() {
        Command::command().debug_assert();
    }

    /// Without its own words, clap would show what the package is within the workspace.
    #[test]
    fn short_and_long_help_begin_alike() {
        let about = Command::command().get_about().expect("a description").to_string();
        assert!(LONG_ABOUT.starts_with(&about), "{about}");
    }

    /// If such a value were taken for an option, clap would give advice that cannot work.
    #[test]
    fn a_negative_value_is_a_value() {
        for line in [
            "ottla topic create t --partitions -1",
            "ottla topic create t --replication-factor -1",
            "ottla produce t --acks -2",
            "ottla produce t --partition -1",
            "ottla consume t --partition -1",
            "ottla consume t --from -5",
            "ottla consume t --from -5m",
            "ottla consume t --max-messages -1",
            "ottla group reset-offsets g --to -5",
            "ottla queue create q --attempts -1",
            "ottla queue add q --delay -5s",
            "ottla partition elect-leader t --partition -1",
            "ottla partition reassign t --partition -1 --to 1",
            "ottla transaction abort --topic t --partition 0 --start-offset -1",
            "ottla schema get s --version -1",
            "ottla mirror create m --connections -1",
            "ottla mirror promote m --wait -5s",
            "ottla quorum remove -1",
            "ottla broker unregister -1",
            "ottla broker drain -1",
            "ottla cluster rebalance --throttle -1",
            "ottla health --timeout -1",
        ] {
            let error = Command::try_parse_from(line.split(' ')).unwrap_err().to_string();
            assert!(error.starts_with("error: invalid value '-"), "{line}: {error}");
        }
    }

    /// A script cannot know which of them ask.
    #[test]
    fn every_command_that_gives_something_up_accepts_yes() {
        fn check(command: &clap::Command) {
            let verbs = ["abort", "acknowledge", "cancel", "decommission", "delete", "purge", "remove", "unregister"];
            if verbs.iter().any(|verb| command.get_name().starts_with(verb)) {
                let is_yes = |it: &clap::Arg| it.get_long() == Some("yes");
                assert!(command.get_arguments().any(is_yes), "{:?}", command.get_about());
            }
            command.get_subcommands().for_each(check);
        }
        check(&Command::command());
    }

    /// Every command has an example in its help.
    #[test]
    fn help_has_an_example() {
        fn check(command: &clap::Command) {
            if command.has_subcommands() {
                return command.get_subcommands().for_each(check);
            }
            let help = command.clone().render_long_help().to_string();
            let is_example = |line: &str| line.starts_with("    ") && line.contains("ottla ");
            assert!(help.lines().any(is_example), "no example in the help of {}:\n{help}", command.get_name());
        }
        Command::command().get_subcommands().for_each(check);
    }
}
