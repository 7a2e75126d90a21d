//! [`Pages`]: formatted records that wait to be written, in pages, each with the offsets that may be committed after it.

use std::collections::{BTreeMap, VecDeque};

use super::written::Printed;

/// Size at which a page is full, in bytes: enough to be worth waking a thread for.
const PAGE_BYTES: usize = 4096;

/// Some records in the form in which they are printed. A record that is larger than a page makes a larger page.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Page {
    bytes: Vec<u8>,
    /// Empty if the page only moves offsets.
    records: Vec<Printed>,
    /// The next offset of each partition behind the page, where this is not the one behind its records.
    pub(super) positions: BTreeMap<i32, i64>,
}

impl Page {
    /// Returns true if there is nothing to write.
    pub(super) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Its records, each with the bytes that are printed.
    pub(super) fn records(&self) -> impl Iterator<Item = (Printed, &[u8])> {
        let mut rest = &self.bytes[..];
        self.records.iter().map(move |record| {
            let (bytes, behind) = rest.split_at(record.size);
            rest = behind;
            (*record, bytes)
        })
    }
}

/// Pages in the order in which they are to be printed.
#[derive(Debug, Default)]
pub(super) struct Pages(VecDeque<Page>);

impl Pages {
    /// Adds a record of `partition`: `print` appends it to a page.
    pub(super) fn add<T>(
        &mut self,
        partition: i32,
        offset: i64,
        print: impl FnOnce(&mut Vec<u8>) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        if self.0.back().is_none_or(|page| page.bytes.len() >= PAGE_BYTES) {
            self.0.push_back(Page::default());
        }
        let page = self.0.back_mut().expect("there is one now");
        let begin = page.bytes.len();
        let printed = print(&mut page.bytes)?;
        page.records.push(Printed { partition, offset, size: page.bytes.len() - begin });
        Ok(printed)
    }

    /// Ends the current page. All records before `positions` were added, or are not to be printed.
    pub(super) fn finish(&mut self, positions: BTreeMap<i32, i64>) {
        match self.0.back_mut() {
            Some(last) => last.positions = positions,
            None => self.0.push_back(Page { positions, ..Page::default() }),
        }
    }

    /// Removes the next page to be printed.
    pub(super) fn pop(&mut self) -> Option<Page> {
        self.0.pop_front()
    }

    /// Drops all pages. Returns the number of their records.
    pub(super) fn clear(&mut self) -> u64 {
        self.0.drain(..).map(|page| page.records.len() as u64).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(pages: &mut Pages, partition: i32, offset: i64, size: usize) {
        let print = |out: &mut Vec<u8>| {
            out.resize(out.len() + size, b'x');
            Ok(())
        };
        pages.add(partition, offset, print).unwrap();
    }

    /// The sizes of the records of the next page, and the offsets behind it.
    fn pop(pages: &mut Pages) -> (Vec<usize>, BTreeMap<i32, i64>) {
        let page = pages.pop().unwrap();
        (page.records().map(|(_, bytes)| bytes.len()).collect(), page.positions)
    }

    #[test]
    fn the_last_page_carries_the_offsets_behind_it() {
        let mut pages = Pages::default();
        add(&mut pages, 0, 7, PAGE_BYTES - 1);
        add(&mut pages, 1, 3, 10);
        add(&mut pages, 0, 8, 11);
        // Offset 11 holds a transaction marker, which is not printed.
        let behind = BTreeMap::from([(0, 12), (1, 4), (2, 0)]);
        pages.finish(behind.clone());
        assert_eq!(pop(&mut pages), (vec![PAGE_BYTES - 1, 10], BTreeMap::new()));
        assert_eq!(pop(&mut pages), (vec![11], behind));
        assert_eq!(pages.pop(), None);
    }

    #[test]
    fn offsets_without_records_make_an_empty_page() {
        let mut pages = Pages::default();
        pages.finish(BTreeMap::from([(0, 5)]));
        assert_eq!(pop(&mut pages), (vec![], BTreeMap::from([(0, 5)])));
    }

    #[test]
    fn clear_returns_the_number_of_dropped_records() {
        let mut pages = Pages::default();
        (0..3).for_each(|offset| add(&mut pages, 0, offset, PAGE_BYTES));
        pages.pop();
        assert_eq!((pages.clear(), pages.pop()), (2, None));
    }
}
