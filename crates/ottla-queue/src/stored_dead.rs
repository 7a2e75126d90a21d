//! A page of dead jobs in `__queue_state`. **This file shapes bytes on disk.**
//!
//! Each field is a column, and holds the differences between neighbours where those are small. A job takes about 5 bytes, and 8 more
//! if its page has ids.

use std::num::NonZeroU64;

use ottla_base::{Offset, Timestamp};
use prost::Message;

use crate::dead_set::{DeadJob, IdHash, page_of};
use crate::open_set::Cause;
use crate::stored::Malformed;

// The bits of a job's flags.
const REJECTED: u32 = 1;
const LOST_OFFSET: u32 = 2;

/// The tags 1 and 2 belong to a page of open records.
#[derive(Clone, PartialEq, Message)]
struct StoredDeadPage {
    #[prost(sint64, repeated, tag = "3")]
    letter_steps: Vec<i64>,
    #[prost(sint64, repeated, tag = "4")]
    offset_steps: Vec<i64>,
    #[prost(sint64, repeated, tag = "5")]
    time_steps: Vec<i64>,
    #[prost(uint32, repeated, tag = "6")]
    attempts: Vec<u32>,
    #[prost(uint32, repeated, tag = "7")]
    flags: Vec<u32>,
    /// 0 for a job without an id; empty if none has one.
    #[prost(fixed64, repeated, tag = "8")]
    id_hashes: Vec<u64>,
}

pub(crate) fn encode_page(jobs: &[DeadJob]) -> Vec<u8> {
    let flag = |bit, is_set| if is_set { bit } else { 0 };
    let flags = |job: &DeadJob| flag(REJECTED, job.cause == Cause::Rejected) | flag(LOST_OFFSET, !job.owns_offset);
    let id_hashes = jobs.iter().map(|job| job.id.map_or(0, |id| id.0.get()));
    let has_ids = jobs.iter().any(|job| job.id.is_some());

    let stored = StoredDeadPage {
        letter_steps: steps(jobs.iter().map(|job| job.letter.0)),
        offset_steps: steps(jobs.iter().map(|job| job.offset.0)),
        time_steps: steps(jobs.iter().map(|job| job.died_at.0)),
        attempts: jobs.iter().map(|job| job.attempts.into()).collect(),
        flags: jobs.iter().map(flags).collect(),
        id_hashes: if has_ids { id_hashes.collect() } else { Vec::new() },
    };
    stored.encode_to_vec()
}

pub(crate) fn decode_page(page: Offset, bytes: &[u8]) -> Result<Vec<DeadJob>, Malformed> {
    let stored = StoredDeadPage::decode(bytes).map_err(|_| Malformed)?;
    let [letters, offsets, times] = [&stored.letter_steps, &stored.offset_steps, &stored.time_steps].map(|it| sums(it));

    let job = |index: usize| {
        let flags = *stored.flags.get(index)?;
        Some(DeadJob {
            letter: Some(Offset(letters[index])).filter(|it| it.0 >= 0 && page_of(*it) == page)?,
            offset: offsets.get(index).copied().filter(|it| (0..i64::MAX).contains(it)).map(Offset)?,
            died_at: Timestamp(*times.get(index)?),
            id: stored.id_hashes.get(index).copied().and_then(NonZeroU64::new).map(IdHash),
            attempts: (*stored.attempts.get(index)?).try_into().ok()?,
            cause: if flags & REJECTED == 0 { Cause::Exhausted } else { Cause::Rejected },
            owns_offset: flags & LOST_OFFSET == 0,
        })
    };
    let mut jobs: Vec<_> = (0..letters.len()).map(job).collect::<Option<_>>().ok_or(Malformed)?;
    jobs.shrink_to_fit();

    let is_sorted = letters.is_sorted_by(|one, next| one < next);
    if is_sorted && !jobs.is_empty() { Ok(jobs) } else { Err(Malformed) }
}

fn steps(values: impl Iterator<Item = i64>) -> Vec<i64> {
    values.scan(0, |last, value| Some(value.wrapping_sub(std::mem::replace(last, value)))).collect()
}

fn sums(steps: &[i64]) -> Vec<i64> {
    let add = |sum: &mut i64, step: &i64| {
        *sum = sum.wrapping_add(*step);
        Some(*sum)
    };
    steps.iter().scan(0, add).collect()
}
