//! [`History`]: why open jobs have failed, and how the last finished ones have ended, within a limit of bytes.

use std::collections::BTreeSet;
use std::ops::Range;

use ottla_base::{Offset, Timestamp};
use ottla_protocol::job::REASON_FORGOTTEN;

use crate::stored_map::StoredMap;

/// The memory of a note, besides its text.
const NOTE_OVERHEAD_BYTES: usize = 128;

/// Finished jobs get one in this many bytes of a history. The rest is for reasons that dead letters may yet need.
const FINISHED_SHARE: usize = 4;

/// The way in which a job was finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Completed,
    Dead,
    Cancelled,
}

/// What is remembered of one job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Note {
    /// `None` while the job is open.
    pub(crate) outcome: Option<Outcome>,
    /// The deliveries of a finished job.
    pub(crate) attempts: u16,
    /// The result of a completed job, and otherwise the last reason.
    pub(crate) text: Option<String>,
    /// The last progress that a worker has reported.
    pub(crate) progress: Option<String>,
    /// Orders the notes of a queue by their age.
    pub(crate) sequence: u64,
}

/// The notes of one queue.
#[derive(Debug, Default)]
pub(crate) struct History {
    pub(crate) notes: StoredMap<Note>,
    /// By [`Rank`].
    ages: [Ages; 4],
    last_sequence: u64,
}

/// The kinds of notes, in the order in which they give way.
#[derive(Clone, Copy)]
enum Rank {
    Finished,
    /// An open job's reason, which shrinks to [`REASON_FORGOTTEN`].
    Reason,
    Rest,
    /// An open job's progress, from which a worker resumes.
    Progress,
}

/// Some notes by their age, and their size.
#[derive(Debug, Default)]
struct Ages {
    order: BTreeSet<(u64, Offset)>,
    bytes: usize,
}

impl Note {
    fn size_in_bytes(&self) -> usize {
        NOTE_OVERHEAD_BYTES + self.text.iter().chain(&self.progress).map(String::len).sum::<usize>()
    }

    fn rank(&self) -> Rank {
        match self {
            Note { outcome: Some(_), .. } => Rank::Finished,
            Note { text: Some(reason), .. } if reason.len() > REASON_FORGOTTEN.len() => Rank::Reason,
            Note { progress: Some(_), .. } => Rank::Progress,
            Note { .. } => Rank::Rest,
        }
    }
}

impl History {
    /// Sequence numbers begin at the time, so that a new leader repeats none whose note has been removed.
    pub(crate) fn new(now: Timestamp) -> History {
        History { last_sequence: now.0.max(0).cast_unsigned().saturating_mul(1024), ..History::default() }
    }

    pub(crate) fn last_sequence(&self) -> u64 {
        self.last_sequence
    }

    /// The sequence numbers and offsets of the first `count` notes that were set after the number `sequence`.
    pub(crate) fn set_after(&self, sequence: u64, count: usize) -> Vec<(u64, Offset)> {
        let later = self.ages.iter().flat_map(|ages| ages.order.range((sequence, Offset::MAX)..).take(count));
        let mut later = Vec::from_iter(later.copied());
        later.sort_unstable();
        later.truncate(count);
        later
    }

    /// Adds a note that is stored already.
    pub(crate) fn load(&mut self, offset: Offset, note: Note) {
        self.link(offset, &note);
        self.notes.load(offset, note);
    }

    /// Changes the note of a job, or an empty one, which makes it the newest.
    pub(crate) fn update(&mut self, offset: Offset, change: impl FnOnce(Note) -> Note) {
        let note = change(self.remove(offset).unwrap_or_default());
        let note = Note { sequence: self.last_sequence + 1, ..note };
        self.link(offset, &note);
        self.notes.insert(offset, note);
    }

    pub(crate) fn remove(&mut self, offset: Offset) -> Option<Note> {
        let note = self.notes.remove(offset)?;
        let ages = &mut self.ages[note.rank() as usize];
        ages.order.remove(&(note.sequence, offset));
        ages.bytes -= note.size_in_bytes();
        Some(note)
    }

    /// Removes the notes among `offsets` that fulfil `is_wanted`.
    pub(crate) fn remove_within(&mut self, offsets: Range<Offset>, is_wanted: impl Fn(&Note) -> bool) {
        let wanted = self.notes.range(offsets).filter(|(_, note)| is_wanted(note));
        for offset in Vec::from_iter(wanted.map(|(offset, _)| *offset)) {
            self.remove(offset);
        }
    }

    /// Removes the oldest notes beyond `bytes_max`, by their [`Rank`]. Returns the highest offset of a finished job that it
    /// has forgotten.
    pub(crate) fn evict(&mut self, bytes_max: usize) -> Option<Offset> {
        let mut forgotten = None;
        while let Some(offset) = self.oldest_surplus(Rank::Finished, bytes_max) {
            self.remove(offset);
            forgotten = forgotten.max(Some(offset));
        }

        while let Some(offset) = self.oldest_surplus(Rank::Reason, bytes_max) {
            let note = Note { text: Some(REASON_FORGOTTEN.to_owned()), ..self.remove(offset).unwrap_or_default() };
            self.link(offset, &note);
            self.notes.insert(offset, note);
        }
        for rank in [Rank::Rest, Rank::Progress] {
            while let Some(offset) = self.oldest_surplus(rank, bytes_max) {
                self.remove(offset);
            }
        }
        forgotten
    }

    /// The oldest note of `rank`, if the history is beyond its limits.
    fn oldest_surplus(&self, rank: Rank, bytes_max: usize) -> Option<Offset> {
        let is_full = self.ages.iter().map(|ages| ages.bytes).sum::<usize>() > bytes_max
            || self.ages[Rank::Finished as usize].bytes > bytes_max / FINISHED_SHARE;
        self.ages[rank as usize].order.first().filter(|_| is_full).map(|(_, offset)| *offset)
    }

    fn link(&mut self, offset: Offset, note: &Note) {
        self.last_sequence = self.last_sequence.max(note.sequence);
        let ages = &mut self.ages[note.rank() as usize];
        ages.order.insert((note.sequence, offset));
        ages.bytes += note.size_in_bytes();
    }
}
