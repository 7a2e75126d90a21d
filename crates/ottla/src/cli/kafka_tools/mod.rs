//! Kafka's own command-line tools by their names, for the health checks, scripts and habits that call them.
//!
//! Called through a link named `kafka-topics.sh`, or `kafka-topics`, the binary takes the options of that tool of Kafka 4 and prints what
//! scripts read of its output. There is one file for each tool; all are built on the commands of `cli`. `server.rs` reaches the cluster,
//! `exception.rs` has the errors in Kafka's words, and `unserved.rs` names what Kafka's tools have and these lack.

mod acls;
mod broker_api_versions;
mod cluster;
mod configs;
mod console_consumer;
mod console_format;
mod console_producer;
mod console_share_consumer;
mod consumer_groups;
mod delete_records;
mod exception;
mod features;
mod get_offsets;
mod leader_election;
mod log_dirs;
mod metadata_quorum;
mod name_filter;
mod partitions_file;
mod reassign_partitions;
mod replica_assignment;
mod reset_offsets;
mod server;
mod server_start;
mod share_groups;
mod storage;
mod topics;
mod transactions;
mod unserved;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fmt::Display;
use std::io::Write as _;
use std::path::Path;
use std::process::ExitCode;

use anyhow::anyhow;
use clap::Parser;
use clap::error::ErrorKind;

pub(super) use self::console_format::Console;
use super::terminal::output::{StdoutClosed, write_to_stdout};

/// The version of Kafka whose options the tools take. Scripts choose between old and new options by it.
const VERSION: &str = concat!("4.3.1 (ottla ", env!("CARGO_PKG_VERSION"), ")");

/// Runs a tool with its whole command line.
type Run = fn(&[OsString]) -> anyhow::Result<()>;

const TOOLS: &[(&str, Run)] = &[
    ("kafka-acls", |line| acls::run(&parse(line))),
    ("kafka-broker-api-versions", |line| broker_api_versions::run(&parse(line))),
    ("kafka-cluster", |line| cluster::run(&parse(line))),
    ("kafka-configs", |line| configs::run(&parse(line), line)),
    ("kafka-console-consumer", |line| console_consumer::run(&parse(line))),
    ("kafka-console-producer", |line| console_producer::run(&parse(line))),
    ("kafka-console-share-consumer", |line| console_share_consumer::run(&parse(line))),
    ("kafka-consumer-groups", |line| consumer_groups::run(&parse(line))),
    ("kafka-delete-records", |line| delete_records::run(&parse(line))),
    ("kafka-features", |line| features::run(&parse(line))),
    ("kafka-get-offsets", |line| get_offsets::run(&parse(line))),
    ("kafka-leader-election", |line| leader_election::run(&parse(line))),
    ("kafka-log-dirs", |line| log_dirs::run(&parse(line))),
    ("kafka-metadata-quorum", |line| metadata_quorum::run(&parse(line))),
    ("kafka-reassign-partitions", |line| reassign_partitions::run(&parse(line))),
    ("kafka-server-start", server_start::run),
    ("kafka-share-groups", |line| share_groups::run(&parse(line))),
    ("kafka-storage", |line| storage::run(&parse(line))),
    ("kafka-topics", |line| topics::run(&parse(line))),
    ("kafka-transactions", |line| transactions::run(&parse(line))),
];

/// Kafka's other tools, which report that they are not supported yet. Any other name is the user's own for the binary.
const UNSUPPORTED: &[&str] = &[
    "kafka-client-metrics",
    "kafka-consumer-perf-test",
    "kafka-delegation-tokens",
    "kafka-dump-log",
    "kafka-e2e-latency",
    "kafka-groups",
    "kafka-jmx",
    "kafka-metadata-shell",
    "kafka-producer-perf-test",
    "kafka-replica-verification",
    "kafka-run-class",
    "kafka-server-stop",
    "kafka-share-consumer-perf-test",
    "kafka-streams-application-reset",
    "kafka-streams-groups",
    "kafka-verifiable-consumer",
    "kafka-verifiable-producer",
    "kafka-verifiable-share-consumer",
];

/// Runs the tool of Kafka that the first word of the command line names. Returns its exit code, or `None` if the word names no such tool.
pub fn run(line: &[OsString]) -> Option<ExitCode> {
    let name = tool_name(line.first()?)?;
    let outcome = match TOOLS.iter().find(|(tool, _)| *tool == name) {
        Some((_, run)) => run(line),
        None => {
            let supported: Vec<&str> = TOOLS.iter().map(|(tool, _)| *tool).collect();
            Err(anyhow!("this Kafka tool is not supported yet; the supported tools are {}", supported.join(", ")))
        }
    };
    match outcome {
        Err(error) if error.is::<Reported>() => Some(ExitCode::FAILURE),
        Err(error) if !error.is::<StdoutClosed>() => {
            tell(format_args!("{name}: {error:#}"));
            Some(ExitCode::FAILURE)
        }
        _ => Some(ExitCode::SUCCESS),
    }
}

/// A failure that the tool has printed in the words of Kafka's. Only the exit code is left to do.
#[derive(Debug, derive_more::Display)]
#[display("the tool has failed")]
struct Reported;

impl Reported {
    /// Prints `error` without the tool's name in front.
    fn on_stderr(error: anyhow::Error) -> anyhow::Error {
        tell(format_args!("{error:#}"));
        anyhow!(Reported)
    }
}

/// The items that occur more than once, sorted.
fn duplicates<T: Ord + Clone>(items: &[T]) -> Vec<T> {
    let mut seen = BTreeSet::new();
    let repeated: BTreeSet<&T> = items.iter().filter(|item| !seen.insert(*item)).collect();
    repeated.into_iter().cloned().collect()
}

/// Writes a line to standard error. Errors are ignored, because standard error may be closed.
fn tell(text: impl Display) {
    let _ = writeln!(std::io::stderr(), "{text}");
}

/// The name of the tool that a program's path names, without the extension that it has in Kafka's own packages.
fn tool_name(program: &OsString) -> Option<String> {
    let name = Path::new(program).file_name()?.to_str()?;
    let name = name.strip_suffix(".sh").unwrap_or(name);
    let is_tool = TOOLS.iter().any(|(tool, _)| *tool == name) || UNSUPPORTED.contains(&name);
    is_tool.then(|| name.to_owned())
}

/// Parses a tool's options. Ends the process after `--help` and `--version`, and after a mistake, for which Kafka's tools exit with 1.
fn parse<T: Parser>(line: &[OsString]) -> T {
    T::try_parse_from(line).unwrap_or_else(|error| {
        if let Some(words) = unserved::explain(&T::command(), line, &error) {
            tell(words);
            std::process::exit(1);
        }
        // Output that cannot be written is no reason to panic.
        let _ = match error.kind() {
            ErrorKind::DisplayVersion => write_to_stdout(format!("{VERSION}\n").as_bytes()),
            _ => error.print().map_err(Into::into),
        };
        std::process::exit(i32::from(error.use_stderr()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn a_tool_is_named_with_or_without_its_directory_and_extension() {
        let check = |program: &str, expected: Option<&str>| {
            assert_eq!(tool_name(&program.into()).as_deref(), expected, "{program}");
        };
        check("/opt/kafka/bin/kafka-topics.sh", Some("kafka-topics"));
        check("kafka-topics", Some("kafka-topics"));
        check("kafka-acls.sh", Some("kafka-acls"));
        check("/usr/bin/ottla", None);
        check("kafka-staging", None);
        check("", None);
    }

    /// The options of each of [`TOOLS`].
    pub(super) fn commands() -> [clap::Command; TOOLS.len()] {
        [
            acls::Acls::command(),
            broker_api_versions::BrokerApiVersions::command(),
            cluster::Cluster::command(),
            configs::Configs::command(),
            console_consumer::ConsoleConsumer::command(),
            console_producer::ConsoleProducer::command(),
            console_share_consumer::ConsoleShareConsumer::command(),
            consumer_groups::ConsumerGroups::command(),
            delete_records::DeleteRecords::command(),
            features::Features::command(),
            get_offsets::GetOffsets::command(),
            leader_election::LeaderElection::command(),
            log_dirs::LogDirs::command(),
            metadata_quorum::MetadataQuorum::command(),
            reassign_partitions::ReassignPartitions::command(),
            server_start::ServerStart::command(),
            share_groups::ShareGroups::command(),
            storage::Storage::command(),
            topics::Topics::command(),
            transactions::Transactions::command(),
        ]
    }

    #[test]
    fn clap_finds_no_fault_in_the_options() {
        commands().into_iter().for_each(clap::Command::debug_assert);
    }
}
