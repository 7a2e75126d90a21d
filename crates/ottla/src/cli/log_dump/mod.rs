//! `ottla log dump`: prints the files of a log, without a node. It reads Kafka's own files as well.

mod index;
mod producers;
mod segment;

use std::path::PathBuf;

use anyhow::{Context, bail};
use ottla_storage::inspect::SegmentFile;

use super::terminal::output::{Output, Stdout};
use super::{salvage, stray};

/// Largest size of a decompressed batch, in bytes.
pub(super) const DECODED_BYTES_MAX: usize = 1 << 30;

/// The arguments of `ottla log`.
#[derive(Debug, clap::Args)]
pub(super) struct Log {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Print the batches and records of a .log file, or the entries of an .index, .timeindex, .txnindex or .snapshot file
    Dump(Dump),
    /// Remove the corrupt batches of a partition on a stopped node, and keep all others
    Salvage(salvage::Salvage),
    /// List, adopt, export and delete the data that a node has set aside
    Stray(stray::Stray),
}

/// The arguments of `ottla log dump`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The file is only read. It may belong to a running node, in which case its last batch may be incomplete. If the file is
corrupt, the command prints the position and exits with 1. An .index file is verified against the .log file beside it, if there is one.

Examples:
    ottla log dump data/orders-0/00000000000000000000.log
    ottla log dump data/orders-0/00000000000000000000.log --batches --json"
)]
struct Dump {
    /// A segment, index or snapshot file, with its original name
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// Print batches without their records
    #[arg(long)]
    batches: bool,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(log: &Log) -> anyhow::Result<()> {
    match &log.action {
        Action::Salvage(salvage) => salvage::run(salvage),
        Action::Stray(stray) => stray::run(stray),
        Action::Dump(dump) => {
            let identified = SegmentFile::identify(&dump.file);
            let (kind, base_offset) = identified.with_context(|| {
                let name = dump.file.display();
                format!(
                    "{name} is not a file of a log: expected a name of 20 digits that ends in .log, .index, .timeindex, .txnindex or \
                     .snapshot"
                )
            })?;
            let (mut out, json) = (Stdout::open(), dump.output.json);
            let corruption = match kind {
                SegmentFile::Log => segment::dump(&dump.file, base_offset, dump.batches, json, &mut out)?,
                SegmentFile::OffsetIndex => index::dump_offsets(&dump.file, base_offset, json, &mut out)?,
                SegmentFile::TimeIndex => index::dump_times(&dump.file, base_offset, json, &mut out)?,
                SegmentFile::TxnIndex => index::dump_aborted(&dump.file, json, &mut out)?,
                SegmentFile::ProducerSnapshot => producers::dump(&dump.file, json, &mut out)?,
            };
            out.flush()?;
            match corruption {
                None => Ok(()),
                Some(Corruption { position, reason }) => {
                    bail!("{}: corrupt at byte {position}: {reason}", dump.file.display())
                }
            }
        }
    }
}

/// The first corruption in a file. Everything before it is intact.
#[derive(Debug, PartialEq, Eq)]
struct Corruption {
    /// The position where it begins, in bytes.
    position: u64,
    reason: String,
}
