//! `ottla log stray export`. It reads the files twice: first for the outcomes of transactions, then for the records.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use ottla_admin::text::counted;
use ottla_base::Offset;
use ottla_records::{Batch, EndTxnMarker, Record, TransactionResult};
use ottla_storage::directory::stray_listing;
use ottla_storage::disk::{Disk as _, EntryKind, OsDisk};
use serde::Serialize;

use super::scan::{Piece, Scan};
use crate::cli::log_dump::DECODED_BYTES_MAX;
use crate::cli::terminal::output::{Stdout, note};
use crate::cli::terminal::record_json::RecordJson;

/// The arguments of `ottla log stray export`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Corrupt bytes are skipped, and reported on standard error. A transactional record has the field
`transaction`: committed, aborted, or unknown if the files do not tell.

Example:
    ottla log stray export data/orders-0.*-stray > orders.jsonl
    ottla produce orders --partition 0 --from-json < orders.jsonl"
)]
pub(super) struct Export {
    /// A stray directory, or a single .log or .cut file
    path: PathBuf,

    /// Also print the records of aborted transactions
    #[arg(long)]
    include_aborted: bool,
}

/// One line of the output.
#[derive(Serialize)]
struct Line<'a> {
    #[serde(flatten)]
    record: RecordJson<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    transaction: Option<Outcome>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Outcome {
    Committed,
    Aborted,
    Unknown,
}

pub(super) fn run(export: &Export) -> anyhow::Result<()> {
    let mut out = Stdout::open();
    let mut exported = 0_u64;
    let mut omitted = 0_u64;
    let mut unknown = 0_u64;
    read_records(&batch_files(&export.path)?, note, |record, transaction| {
        if transaction == Some(Outcome::Aborted) && !export.include_aborted {
            omitted += 1;
            return Ok(());
        }
        exported += 1;
        unknown += u64::from(transaction == Some(Outcome::Unknown));
        out.write_json_line(&Line { record: RecordJson::of(record), transaction })
    })?;
    out.flush()?;
    for (count, what) in [(omitted, "aborted, and left out"), (unknown, "in transactions with an unknown outcome")] {
        if count > 0 {
            note(format_args!("{}: {what}", counted(count, "record", "records")));
        }
    }
    note(format_args!("exported {}", counted(exported, "record", "records")));
    Ok(())
}

/// The files of batches at `path`, each with the offset in its name.
fn batch_files(path: &Path) -> anyhow::Result<Vec<(Offset, PathBuf)>> {
    let paths = match OsDisk.entry(path)?.with_context(|| format!("{} does not exist", path.display()))? {
        EntryKind::Directory => stray_listing::files(&OsDisk, path)?,
        EntryKind::File { .. } => vec![path.to_owned()],
    };
    let files = Vec::from_iter(paths.into_iter().filter_map(|path| Some((stray_listing::base_offset(&path)?, path))));
    ensure!(!files.is_empty(), "found no .log or .cut file with a name of 20 digits at {}", path.display());
    Ok(files)
}

fn read_records(
    files: &[(Offset, PathBuf)],
    on_skip: fn(String),
    mut on_record: impl FnMut(&Record, Option<Outcome>) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut outcomes = outcomes(files)?.into_iter();
    for (base_offset, path) in files {
        let name = path.display();
        let mut scan = Scan::open(path, *base_offset)?;
        while let Some(piece) = scan.next_piece()? {
            match piece {
                Piece::Corrupt(bytes) => on_skip(format!(
                    "{name}: skipped {} corrupt bytes at position {}",
                    bytes.end - bytes.start,
                    bytes.start
                )),
                Piece::Intact(batch) if batch.header().attributes.is_control() => {}
                Piece::Intact(batch) => {
                    let outcome = is_transactional(&batch).then(|| outcomes.next().unwrap_or(Outcome::Unknown));
                    match batch.records(DECODED_BYTES_MAX).collect::<Result<Vec<_>, _>>() {
                        Ok(records) => records.iter().try_for_each(|record| on_record(record, outcome))?,
                        Err(error) => on_skip(format!("{name}: skipped a batch: {error}")),
                    }
                }
            }
        }
    }
    Ok(())
}

/// The outcome of each transactional batch of records, in order. A marker says nothing about the batches before a gap,
/// because their own marker may have been in it.
fn outcomes(files: &[(Offset, PathBuf)]) -> anyhow::Result<Vec<Outcome>> {
    let mut outcomes = Vec::new();
    let mut open = BTreeMap::<i64, Vec<usize>>::new();
    let mut next_offset = None;
    for (base_offset, path) in files {
        if next_offset != Some(*base_offset) {
            open.clear();
        }
        let mut scan = Scan::open(path, *base_offset)?;
        while let Some(piece) = scan.next_piece()? {
            let Piece::Intact(batch) = piece else {
                open.clear();
                continue;
            };
            let header = batch.header();
            // A `.cut` file may have the bytes of several truncations.
            if Some(header.base_offset) < next_offset {
                open.clear();
            }
            next_offset = Some(header.next_offset());
            if header.attributes.is_control() {
                let outcome = match EndTxnMarker::of(&batch).map(|marker| marker.result) {
                    Ok(TransactionResult::Commit) => Outcome::Committed,
                    Ok(TransactionResult::Abort) => Outcome::Aborted,
                    Err(_) => Outcome::Unknown,
                };
                open.remove(&header.producer_id.0).into_iter().flatten().for_each(|index| outcomes[index] = outcome);
            } else if is_transactional(&batch) {
                open.entry(header.producer_id.0).or_default().push(outcomes.len());
                outcomes.push(Outcome::Unknown);
            }
        }
    }
    Ok(outcomes)
}

fn is_transactional(batch: &Batch) -> bool {
    batch.header().attributes.is_transactional()
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use ottla_base::{ProducerEpoch, ProducerId, Timestamp};
    use ottla_records::BatchBuilder;

    use super::*;

    fn batch(mut builder: BatchBuilder, value: u8) -> Vec<u8> {
        builder.append(Timestamp(1), None, Some(&[value]));
        builder.build().bytes().to_vec()
    }

    fn read(bytes: &[u8]) -> Vec<(u8, Option<Outcome>)> {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(bytes).unwrap();
        let mut found = Vec::new();
        let on_record = |record: &Record, outcome| {
            found.push((record.value.as_ref().unwrap()[0], outcome));
            Ok(())
        };
        read_records(&[(Offset(0), file.path().to_owned())], drop, on_record).unwrap();
        found
    }

    #[test]
    fn a_corrupt_byte_costs_at_most_its_own_batch() {
        let whole = [0, 1, 2].map(|value| batch(BatchBuilder::default(), value)).concat();
        for position in 0..whole.len() {
            let mut bytes = whole.clone();
            bytes[position] ^= 0xff;
            let is_other = |value: &u8| usize::from(*value) != position / (whole.len() / 3);
            let values = read(&bytes).into_iter().map(|(value, _)| value);
            assert!(values.filter(is_other).eq((0..3).filter(is_other)), "byte {position}");
        }
    }

    #[test]
    fn a_marker_decides_its_producers_batches_back_to_a_gap() {
        let data = |id, value| {
            batch(BatchBuilder::default().producer(ProducerId(id), ProducerEpoch(0), 0).transactional(), value)
        };
        let end = |id, result| {
            let marker = EndTxnMarker { result, coordinator_epoch: 0 };
            marker.to_batch(ProducerId(id), ProducerEpoch(0), Timestamp(1)).bytes().to_vec()
        };
        let mut pieces = [
            data(1, 0),
            vec![0xff; 9],
            data(1, 1),
            data(2, 2),
            end(1, TransactionResult::Abort),
            end(2, TransactionResult::Commit),
            data(2, 3),
        ];
        (0..).zip(&mut pieces).for_each(|(offset, piece)| piece[..8].copy_from_slice(&i64::to_be_bytes(offset)));
        let expected = [Outcome::Unknown, Outcome::Aborted, Outcome::Committed, Outcome::Unknown];
        assert_eq!(read(&pieces.concat()), Vec::from_iter((0..).zip(expected.map(Some))));
    }
}
