//! Benchmarks of the broker. `docs/benchmarks.md` describes the method and has the results.
//!
//! The `suite` compares whole clusters with Apache Kafka under many loads, and writes that page.
//!
//! `hot_path` is for work on the cost of a single request. For each `case` it prepares the `workload` and `topics`, starts a `broker` or
//! the `floor`, and drives it with `replay` for a `window`. It reads CPU time and the state of the `machine`, and passes the measurements
//! to `report`. `micro` measures single functions in this process.
//!
//! `queues` compares the cost of a job with that on Kafka's share groups and on BullMQ. `streams` compares Redis' protocol with Redis.

mod batches;
mod broker;
mod case;
mod disk;
mod floor;
mod hot_path;
mod machine;
mod measurement;
mod micro;
mod prebuilt;
mod process;
mod profile;
mod queues;
mod replay;
mod report;
mod streams;
mod suite;
mod table;
mod topics;
mod window;
mod workload;

use clap::{Parser, Subcommand};

/// Measures Ottla beside Apache Kafka, and writes docs/benchmarks.md.
#[derive(Debug, Parser)]
#[command(version, args_conflicts_with_subcommands = true)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    suite: suite::Options,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Write the documents and print the verdicts from stored results, without measuring
    Render(suite::RenderOptions),
    /// Measure produce and fetch on the floor, on Ottla and on an Apache Kafka
    HotPath(hot_path::Options),
    /// Measure what single steps of the hot path cost inside a process
    Micro(micro::Options),
    /// Measure queues on Ottla, on Apache Kafka and on BullMQ with Redis
    Queues(queues::Options),
    /// Measure Redis' stream commands on Ottla and on Redis
    Streams(streams::Options),
    /// Be the floor: receive, CRC, write, answer
    Floor(floor::Options),
}

fn main() -> anyhow::Result<()> {
    let arguments = Arguments::parse();
    match arguments.command {
        None => suite::run(&arguments.suite),
        Some(Command::Render(options)) => suite::render(&options),
        Some(Command::HotPath(options)) => hot_path::run(&options),
        Some(Command::Micro(options)) => micro::run(&options),
        Some(Command::Queues(options)) => queues::run(&options),
        Some(Command::Streams(options)) => streams::run(&options),
        Some(Command::Floor(options)) => floor::run(&options),
    }
}
