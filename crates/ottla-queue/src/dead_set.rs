//! [`DeadSet`]: the dead jobs of a queue, in the order of their letters.
//!
//! There may be millions, so they are kept and stored in pages, and the indexes only name the pages to search.

use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::ops::Range;

use ottla_base::{Offset, Timestamp};

use crate::open_set::{Cause, PAGE_OFFSETS};
use crate::stored_map::StoredMap;

/// A dead job. Its letter has the record and the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeadJob {
    /// The offset of its letter. A job that dies again gets another.
    pub letter: Offset,
    /// The offset of its record.
    pub offset: Offset,
    /// The time of its letter.
    pub died_at: Timestamp,
    /// Its `ottla-id`.
    pub id: Option<IdHash>,
    /// Its deliveries.
    pub attempts: u16,
    /// The cause for which it was given up.
    pub cause: Cause,
    /// False if the log has lost the record in an unclean election, so that another may have its offset.
    pub owns_offset: bool,
}

/// The hash of a job's id. **It is stored.**
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct IdHash(pub(crate) NonZeroU64);

/// The dead jobs of a queue.
#[derive(Debug, Default)]
pub(crate) struct DeadSet {
    /// By the first offset that a letter of the page can have. Each page is sorted, and none is empty.
    pub(crate) pages: StoredMap<Vec<DeadJob>>,
    /// The pages that have a job from a page of the queue's own offsets.
    by_offset: BTreeSet<(Offset, Offset)>,
    /// The pages that have a job with an id.
    by_id: BTreeSet<(IdHash, Offset)>,
    count: u64,
}

impl IdHash {
    /// The hash of `id`.
    pub fn of(id: &[u8]) -> IdHash {
        IdHash(NonZeroU64::new(ottla_base::fnv1a(id.iter().copied())).unwrap_or(NonZeroU64::MIN))
    }
}

impl DeadSet {
    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    /// The number of jobs whose letters are among `letters`.
    pub(crate) fn count_within(&self, letters: &Range<Offset>) -> u64 {
        self.parts(letters).map(|part| part.len() as u64).sum()
    }

    /// The jobs whose letters are among `letters`, from the oldest.
    pub(crate) fn within(&self, letters: &Range<Offset>) -> impl DoubleEndedIterator<Item = &DeadJob> {
        self.parts(letters).flatten()
    }

    pub(crate) fn with_letter(&self, letter: Offset) -> Option<&DeadJob> {
        self.pages.get(&page_of(letter))?.iter().find(|job| job.letter == letter)
    }

    /// The job whose record is at `offset`.
    pub(crate) fn at(&self, offset: Offset) -> Option<&DeadJob> {
        self.search(&self.by_offset, page_of(offset)).find(|job| job.offset == offset)
    }

    /// The latest job with `id`.
    pub(crate) fn with_id(&self, id: IdHash) -> Option<&DeadJob> {
        self.search(&self.by_id, id).filter(|job| job.id == Some(id)).max_by_key(|job| job.offset)
    }

    /// The letters of the jobs whose records are at `offset` or later.
    pub(crate) fn letters_of_jobs_from(&self, offset: Offset) -> Vec<Offset> {
        let pages = self.by_offset.range((page_of(offset), Offset::ZERO)..).map(|(_, page)| page);
        let jobs = BTreeSet::from_iter(pages).into_iter().flat_map(|page| &self.pages[page]);
        jobs.filter(|job| job.owns_offset && job.offset >= offset).map(|job| job.letter).collect()
    }

    /// Adds a page that is stored already.
    pub(crate) fn load(&mut self, page: Offset, jobs: Vec<DeadJob>) {
        self.link(page, &jobs);
        self.pages.load(page, jobs);
    }

    /// Adds `jobs`, which are sorted, and whose letters no others have.
    pub(crate) fn insert(&mut self, jobs: &[DeadJob]) {
        for added in jobs.chunk_by(|one, next| page_of(one.letter) == page_of(next.letter)) {
            self.edit(page_of(added[0].letter), |jobs| {
                jobs.extend(added);
                jobs.sort_by_key(|job| job.letter);
            });
        }
    }

    /// Removes the jobs of `letters`, which are sorted, and returns them.
    pub(crate) fn take(&mut self, letters: &[Offset]) -> Vec<DeadJob> {
        let mut taken = Vec::new();
        for wanted in letters.chunk_by(|one, next| page_of(*one) == page_of(*next)) {
            if wanted.iter().any(|letter| self.with_letter(*letter).is_some()) {
                let is_wanted = |job: &mut DeadJob| wanted.binary_search(&job.letter).is_ok();
                self.edit(page_of(wanted[0]), |jobs| taken.extend(jobs.extract_if(.., is_wanted)));
            }
        }
        taken
    }

    pub(crate) fn clear(&mut self) {
        while let Some(&page) = self.pages.keys().next() {
            self.pages.remove(page);
        }
        *self = DeadSet { pages: std::mem::take(&mut self.pages), ..DeadSet::default() };
    }

    /// The parts of the pages that have `letters`.
    fn parts(&self, letters: &Range<Offset>) -> impl DoubleEndedIterator<Item = &[DeadJob]> {
        let Range { start, end } = *letters;
        let end = end.max(start);
        self.pages.range(page_of(start)..end).map(move |(_, jobs)| {
            let index_of = |letter| jobs.partition_point(|job| job.letter < letter);
            &jobs[index_of(start)..index_of(end)]
        })
    }

    /// The jobs of the pages that `index` has for `key`, if they own their offsets.
    fn search<'a, K: Ord + Copy>(
        &'a self,
        index: &'a BTreeSet<(K, Offset)>,
        key: K,
    ) -> impl Iterator<Item = &'a DeadJob> {
        let pages = index.range((key, Offset::ZERO)..=(key, Offset::MAX));
        pages.flat_map(|(_, page)| &self.pages[page]).filter(|job| job.owns_offset)
    }

    fn edit(&mut self, page: Offset, change: impl FnOnce(&mut Vec<DeadJob>)) {
        let mut jobs = self.pages.remove(page).unwrap_or_default();
        self.unlink(page, &jobs);
        change(&mut jobs);

        if !jobs.is_empty() {
            jobs.shrink_to_fit();
            self.link(page, &jobs);
            self.pages.insert(page, jobs);
        }
    }

    fn link(&mut self, page: Offset, jobs: &[DeadJob]) {
        self.count += jobs.len() as u64;
        self.by_offset.extend(jobs.iter().map(|job| (page_of(job.offset), page)));
        self.by_id.extend(jobs.iter().filter_map(|job| Some((job.id?, page))));
    }

    fn unlink(&mut self, page: Offset, jobs: &[DeadJob]) {
        self.count -= jobs.len() as u64;
        for job in jobs {
            self.by_offset.remove(&(page_of(job.offset), page));
            if let Some(id) = job.id {
                self.by_id.remove(&(id, page));
            }
        }
    }
}

/// The first offset of the page that has `offset`.
pub(crate) fn page_of(offset: Offset) -> Offset {
    Offset(offset.0 - offset.0.rem_euclid(PAGE_OFFSETS))
}
