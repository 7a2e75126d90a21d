//! [`WrittenOffsets`]: the offsets that the reader of standard output has reached in each partition.

use std::collections::{BTreeMap, VecDeque};

/// Capacity of a pipe in bytes, unless somebody has enlarged it.
const PIPE_BYTES: usize = 64 * 1024;

/// A record that was printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Printed {
    pub(super) partition: i32,
    pub(super) offset: i64,
    /// Its formatted size in bytes.
    pub(super) size: usize,
}

/// The offsets of what was written, and the records that a pipe may still hold.
#[derive(Debug, Default)]
pub(super) struct WrittenOffsets {
    /// The next offset behind what was written, by partition, where that has changed since the last [`WrittenOffsets::take`].
    positions: BTreeMap<i32, i64>,
    /// The records that a pipe may still hold, the newest last.
    in_pipe: VecDeque<Printed>,
    in_pipe_bytes: usize,
}

impl WrittenOffsets {
    /// Adds a record that was written.
    pub(super) fn add(&mut self, record: Printed) {
        self.positions.insert(record.partition, record.offset + 1);
        self.in_pipe.push_back(record);
        self.in_pipe_bytes += record.size;
        while let Some(oldest) = self.in_pipe.pop_front_if(|oldest| self.in_pipe_bytes - oldest.size >= PIPE_BYTES) {
            self.in_pipe_bytes -= oldest.size;
        }
    }

    /// Ends a page. All records before `positions` were written, or are not to be printed.
    pub(super) fn finish(&mut self, positions: BTreeMap<i32, i64>) {
        self.positions.extend(positions);
    }

    /// Rewinds to before the records in the last `unread` bytes, which nobody will read.
    pub(super) fn rewind(&mut self, mut unread: usize) {
        while unread > 0
            && let Some(record) = self.in_pipe.pop_back()
        {
            unread = unread.saturating_sub(record.size);
            self.positions.insert(record.partition, record.offset);
        }
    }

    /// Removes the offsets that are to be committed: those that have changed since the last call.
    pub(super) fn take(&mut self) -> BTreeMap<i32, i64> {
        std::mem::take(&mut self.positions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(sizes: &[usize]) -> WrittenOffsets {
        let mut written = WrittenOffsets::default();
        for (offset, size) in (0..).zip(sizes) {
            written.add(Printed { partition: 0, offset, size: *size });
        }
        written
    }

    #[test]
    fn unread_records_are_rewound_even_if_committed() {
        let check = |unread, expected| {
            let mut written = written(&[10, 10, 10]);
            assert_eq!(written.take(), BTreeMap::from([(0, 3)]));
            written.rewind(unread);
            assert_eq!(written.take().get(&0).copied(), expected, "{unread}");
        };
        check(0, None);
        check(10, Some(2));
        check(11, Some(1));
        check(99, Some(0));
    }

    #[test]
    fn only_records_that_fit_into_a_pipe_are_remembered() {
        assert_eq!(written(&[PIPE_BYTES / 2; 9]).in_pipe.len(), 2);
        assert_eq!(written(&[2 * PIPE_BYTES; 9]).in_pipe.len(), 1);
    }
}
