//! Offsets: `log start <= last stable <= high watermark`, a Fetch returns only the requested offsets, and there are no gaps.
//!
//! Source: Kafka's `UnifiedLog` (offsets are assigned one by one; gaps come only from compaction, which does not occur here),
//! `FetchRequest.json`, and KIP-98 for the last stable offset.

use super::PartitionContents;
use crate::client::View;

/// Checks the response to a Fetch from `position`.
pub(crate) fn check_view(position: i64, view: &View) -> Result<(), String> {
    if let Some(damage) = &view.damage {
        return Err(format!("the answer holds {damage}"));
    }
    let (start, stable, high) = (view.log_start_offset, view.last_stable_offset, view.high_watermark);
    if !(0 <= start && start <= stable && stable <= high) {
        return Err(format!("log start {start}, last stable {stable}, high watermark {high}"));
    }
    let mut next = None;
    for batch in &view.batches {
        let (base, last) = (batch.base_offset, batch.last_offset);
        if last < position || Some(base) < next {
            return Err(format!("batch {base}..={last} stands where {} should", next.unwrap_or(position)));
        }
        next = Some(last + 1);
        if last >= high {
            return Err(format!("batch {base}..={last} reaches past the high watermark {high}"));
        }
        let offsets = batch.records.iter().map(|(offset, _)| *offset);
        if !batch.records.is_empty() && !offsets.eq(base..=last) {
            return Err(format!("batch {base}..={last} holds other offsets"));
        }
    }
    Ok(())
}

/// Checks that the same response skips no offset.
pub(crate) fn check_no_gap(position: i64, view: &View) -> Result<(), String> {
    let mut expected = position;
    for batch in &view.batches {
        if batch.base_offset > expected || batch.marker.is_none() && batch.records.is_empty() {
            return Err(format!("offset {expected} is missing"));
        }
        expected = batch.last_offset + 1;
    }
    Ok(())
}

/// Checks the whole contents of a partition.
pub(crate) fn check_contents(held: &PartitionContents) -> Result<(), String> {
    let offsets = held.records.iter().map(|(offset, _)| *offset);
    let missing = offsets.clone().zip(held.log_start_offset..).find(|(offset, expected)| offset != expected);
    match missing {
        Some((offset, expected)) => Err(format!("offset {offset} follows where {expected} should")),
        None if offsets.count() as i64 != held.high_watermark - held.log_start_offset => {
            Err(format!("it ends before its high watermark {}", held.high_watermark))
        }
        None => Ok(()),
    }
}
