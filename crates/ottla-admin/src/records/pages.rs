//! [`Page`]: records of many partitions, merged by timestamp. Each partition's records stay in order, and no page leaves a gap in one.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use futures_util::future::{join3, try_join_all};
use ottla_base::CollectMap as _;
use ottla_net::timer;

use super::cursor::OPEN;
use super::fetch::PAGE_BYTES_MAX;
use super::{Cursor, Query, Record, TopicReader};
use crate::Result;
use crate::offsets::OffsetSpec;

/// The time after which a page is returned with what has been found.
const PAGE_TIME: Duration = Duration::from_millis(500);

/// The same for the newest records, which are wrong if a partition is missing.
const NEWEST_TIME: Duration = Duration::from_secs(5);

/// The number of partitions that are fetched at a time.
const PARALLEL: usize = 4;

/// The same for a search, whose reads queue up at the disk with the syncs of producers.
const SEARCH_PARALLEL: usize = 2;

/// The shortest pause of a search. Timers are no finer.
const PAUSE_MIN: Duration = Duration::from_millis(1);

/// The fewest offsets that are read from the end of a partition. The last ones may be transaction markers.
const WINDOW_MIN: usize = 3;

/// Some records, and the way on.
#[derive(Debug, Default)]
pub struct Page {
    /// The records.
    pub records: Vec<Record>,
    /// The offsets that are left.
    pub cursor: Cursor,
    /// The number of records that were examined.
    pub scanned_records: u64,
}

impl TopicReader<'_> {
    /// A cursor from `from` to the current end of `partitions`, or of all if that is empty. Also returns those that are left out because
    /// they are offline. Errors: the topic or a partition does not exist.
    pub async fn cursor_to_end(&self, partitions: &[i32], from: OffsetSpec) -> Result<(Cursor, Vec<i32>)> {
        let partitions = self.admin.topic(self.topic).await?.select(partitions)?;
        let look_up = |spec| self.admin.look_up_available(self.topic, &partitions, spec);
        let (firsts, starts, ends) =
            join3(look_up(OffsetSpec::Earliest), look_up(from), look_up(OffsetSpec::Latest)).await;
        let range = |partition: &i32| {
            let (first, start, end) = (*firsts.get(partition)?, *starts.get(partition)?, *ends.get(partition)?);
            // A time after the last record has no offset.
            let is_after_end = start < 0 && !matches!(from, OffsetSpec::Offset(_));
            Some((*partition, if is_after_end { end } else { start.max(first) }..end))
        };
        let offline = partitions.iter().copied().filter(|partition| range(partition).is_none()).collect();
        Ok((partitions.iter().filter_map(range).collect(), offline))
    }

    /// A cursor from `from` on that has no end. Errors: the topic or a partition does not exist, or is offline.
    pub async fn open_cursor(&self, partitions: &[i32], from: OffsetSpec) -> Result<Cursor> {
        let partitions = self.admin.topic(self.topic).await?.select(partitions)?;
        let starts = self.admin.list_offsets(self.topic, &partitions, from).await?;
        Ok(starts.into_iter().map(|(partition, start)| (partition, start..OPEN)).collect())
    }

    /// The oldest records within `cursor` that match `query`. The page may be short or empty although more are left.
    pub async fn oldest(&self, cursor: Cursor, query: &Query) -> Result<Page> {
        Ok(self.oldest_with_positions(cursor, query).await?.0)
    }

    /// The same, with the next offset to read in each partition that was visited.
    pub(super) async fn oldest_with_positions(
        &self,
        mut cursor: Cursor,
        query: &Query,
    ) -> Result<(Page, BTreeMap<i32, i64>)> {
        let (deadline, mut selection) = (timer::now() + PAGE_TIME, Selection::new(query.limit));
        let (mut unvisited, mut scanned_records) = (cursor.0.len(), 0);
        let (mut visited, parallel) =
            (BTreeMap::new(), if query.filter.is_some() { SEARCH_PARALLEL } else { PARALLEL });
        // Every partition is visited before a full page is returned, because any may have the oldest record.
        while !cursor.is_finished() && (unvisited > 0 || !selection.is_full()) {
            let (turn, began_at) = (Vec::from_iter(cursor.0.drain(..parallel.min(cursor.0.len()))), timer::now());
            let reads = turn.iter().map(|(partition, offsets)| self.read_chunk(*partition, offsets.clone(), query));
            for ((partition, offsets), chunk) in turn.iter().cloned().zip(try_join_all(reads).await?) {
                unvisited = unvisited.saturating_sub(1);
                let next_offset = chunk.as_ref().map_or(offsets.start, |chunk| chunk.next_offset);
                visited.insert(partition, next_offset..offsets.end);

                // At the end, the rest is behind an open transaction, or was truncated.
                let Some(chunk) = chunk else { continue };
                scanned_records += chunk.scanned_records;
                chunk.records.into_iter().for_each(|record| selection.add(record.timestamp, record.offset, record));
                if next_offset < offsets.end {
                    cursor.0.push_back((partition, next_offset..offsets.end));
                }
            }
            // A search leaves the disk idle for a third of the time, however slow that is.
            let pause = (timer::now() - began_at) / 2;
            if query.filter.is_some() && pause >= PAUSE_MIN && !cursor.is_finished() {
                timer::sleep(pause).await;
            }
            if timer::now() >= deadline {
                break;
            }
        }
        cursor.0.retain(|(partition, _)| !selection.dropped.contains_key(partition));
        cursor
            .0
            .extend(selection.dropped.iter().map(|(partition, offset)| (*partition, *offset..visited[partition].end)));
        let positions =
            visited.into_iter().map(|(partition, left)| (partition, left.start)).chain(selection.dropped.clone());
        Ok((Page { records: selection.into_records(), cursor, scanned_records }, positions.collect_map()))
    }

    /// The newest records within `cursor`, newest first. The page's cursor has the older ones.
    pub async fn newest(&self, cursor: Cursor, query: &Query) -> Result<Page> {
        let query =
            &Query { record_bytes_max: query.record_bytes_max.min(PAGE_BYTES_MAX / query.limit), ..query.clone() };
        let (deadline, mut selection) = (timer::now() + NEWEST_TIME, Selection::new(query.limit));
        let (mut left, mut scanned_records) = (cursor.0.collect_map(), 0);
        let first_window = (2 * query.limit / left.len().max(1)).clamp(WINDOW_MIN, query.limit.max(WINDOW_MIN)) as i64;
        let mut next_windows = BTreeMap::new();
        // Each round reads further back in the partitions whose records have all made it onto the page so far.
        'rounds: loop {
            let is_open = |(partition, offsets): &(&i32, &Range<i64>)| {
                !offsets.is_empty() && !selection.dropped.contains_key(partition)
            };
            let last = |(partition, offsets): (&i32, &Range<i64>)| {
                let window = *next_windows.get(partition).unwrap_or(&first_window);
                (*partition, (offsets.end - window).max(offsets.start)..offsets.end)
            };
            let windows = Vec::from_iter(left.iter().filter(is_open).map(last));
            if windows.is_empty() {
                break;
            }
            for turn in windows.chunks(PARALLEL) {
                let reads =
                    turn.iter().map(|(partition, offsets)| self.last_records(*partition, offsets.clone(), query));
                for ((partition, window), (records, start)) in turn.iter().zip(try_join_all(reads).await?) {
                    scanned_records += records.len() as u64;
                    left.entry(*partition).and_modify(|offsets| offsets.end = start);
                    next_windows.insert(*partition, (window.end - start).saturating_mul(2));
                    records
                        .into_iter()
                        .rev()
                        .for_each(|it| selection.add(it.timestamp.saturating_neg(), -it.offset, it));
                }
                if timer::now() >= deadline {
                    break 'rounds;
                }
            }
        }
        for (partition, offset) in &selection.dropped {
            left.entry(*partition).and_modify(|offsets| offsets.end = offset + 1);
        }
        Ok(Page { records: selection.into_records(), cursor: left.into_iter().collect(), scanned_records })
    }

    /// The last records within `offsets`, at most a page, and the offset from which on none is missing.
    async fn last_records(&self, partition: i32, mut offsets: Range<i64>, query: &Query) -> Result<(Vec<Record>, i64)> {
        let (mut records, mut start) = (Vec::new(), offsets.start);
        while !offsets.is_empty() {
            let Some(chunk) = self.read_chunk(partition, offsets.clone(), query).await? else { break };
            records.extend(chunk.records);
            let surplus = records.drain(..records.len().saturating_sub(query.limit));
            start = surplus.last().map_or(start, |record: Record| record.offset + 1);
            offsets.start = chunk.next_offset;
            // A window that has grown over a gap may begin millions of records before it, so its end is found by bisection.
            let unread = offsets.end - offsets.start;
            if records.len() >= query.limit && unread > query.limit as i64 {
                offsets.start += unread / 2;
                (records, start) = (Vec::new(), offsets.start);
            }
        }
        Ok((records, start))
    }
}

/// The first records by rank, as many as fit on a page.
struct Selection {
    limit: usize,
    /// By rank, partition, and place in the partition.
    records: BTreeMap<(i64, i32, i64), Record>,
    bytes: usize,
    /// The highest rank in each partition. A later record gets no lower one, whatever its timestamp.
    ranks: BTreeMap<i32, i64>,
    /// The offset of the first record of each partition that is not on the page.
    dropped: BTreeMap<i32, i64>,
}

impl Selection {
    fn new(limit: usize) -> Selection {
        Selection { limit, records: BTreeMap::new(), bytes: 0, ranks: BTreeMap::new(), dropped: BTreeMap::new() }
    }

    /// Adds `record`, which comes after all that were added of its partition: its `place` is higher.
    fn add(&mut self, rank: i64, place: i64, record: Record) {
        if self.dropped.contains_key(&record.partition) {
            return;
        }
        let rank = *self.ranks.entry(record.partition).and_modify(|last| *last = rank.max(*last)).or_insert(rank);
        self.bytes += record.size();
        self.records.insert((rank, record.partition, place), record);
        while self.records.len() > self.limit || (self.bytes > PAGE_BYTES_MAX && self.records.len() > 1) {
            let (_, last) = self.records.pop_last().expect("there are several");
            self.bytes -= last.size();
            self.dropped.insert(last.partition, last.offset);
        }
    }

    fn is_full(&self) -> bool {
        self.records.len() >= self.limit || self.bytes >= PAGE_BYTES_MAX || !self.dropped.is_empty()
    }

    fn into_records(self) -> Vec<Record> {
        self.records.into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_page_has_a_prefix_of_each_partition_and_knows_where_it_ends(
            records in proptest::collection::vec((0..4_i32, 0..20_i64), 0..40),
            limit in 1..12_usize,
        ) {
            let (mut selection, mut ends) = (Selection::new(limit), [0; 4]);
            for &(partition, timestamp) in &records {
                let offset = ends[partition as usize];
                ends[partition as usize] += 1;
                selection.add(timestamp, offset, Record { partition, offset, timestamp, ..Record::default() });
            }
            let (dropped, page) = (selection.dropped.clone(), selection.into_records());
            prop_assert_eq!(page.len(), records.len().min(limit));
            for (partition, end) in (0..).zip(ends) {
                let shown = page.iter().filter(|record| record.partition == partition).map(|record| record.offset);
                prop_assert!(shown.eq(0..dropped.get(&partition).copied().unwrap_or(end)));
            }
        }
    }
}
