//! The stream as Kafka's producers and consumers use it. The world of records judges the errors that they may get.

use history::streams::{EntryId, Outcome, Record, Span, Target};
use ottla_base::Clock;
use ottla_records::{BatchBuilder, Compression};

use super::{KEY, PARTITION, StreamClient, replies};
use crate::client::consumer::list_offset;
use crate::client::messages::{self, FetchTerms, Position};
use crate::options::one_of;

/// The padding of a large record: more than the quarter of a segment that is worth a rewrite.
static PADDING: [u8; 270_000] = [0; 270_000];

impl StreamClient {
    /// Sends a batch once, with acks=all.
    pub(super) async fn produce(&mut self) -> Option<()> {
        // The checker must allow for each write that may have been sent, so none is recorded without a connection.
        self.context.connect_to_leaders(&[PARTITION]).await.pop()?;
        let numbers = self.draw_numbers();
        let begun_ns = self.context.journal.now_ns();
        let first_id = self.send_batch(&numbers).await;
        let span = Span { begun_ns, ended_ns: self.context.journal.now_ns() };
        self.context.journal.trace(format_args!("{} has produced {numbers:?}: {first_id:?}", self.context.name));
        for (delta, number) in (0..).zip(numbers) {
            let outcome = first_id.map_or(Outcome::Unknown, |first| Outcome::Added(EntryId(first.0, first.1 + delta)));
            self.history.lock().writes.insert(number, (outcome, span));
        }
        first_id.map(drop)
    }

    /// Reads the whole log. Succeeds if its start has followed the trims: only XDEL hides a record from Redis clients.
    pub(super) async fn consume(&mut self) -> Option<()> {
        let entries = self.read_all().await?;
        let start = list_offset(&mut self.context, PARTITION, messages::EARLIEST).await?;
        let end = list_offset(&mut self.context, PARTITION, messages::LATEST).await?;
        let mut records = Vec::new();
        let mut offset = start;
        while offset < end {
            let fetched = self.fetch(offset).await?;
            // A Fetch is empty while its records come from the bucket.
            offset = fetched.last().map_or(offset, |last| last.offset as i64 + 1);
            records.extend(fetched.into_iter().filter(|record| record.offset as i64 >= start));
        }
        self.context.journal.trace(format_args!("{} has consumed {start}..{end}", self.context.name));
        let mut history = self.history.lock();
        history.consumed = records;
        let is_deleted = |id| history.removals.iter().any(|removal| removal.target == Target::Entry(id));
        history.consumed.iter().all(|it| entries.contains(&it.entry) || is_deleted(it.entry.id)).then_some(())
    }

    /// Returns the ID of the first record.
    async fn send_batch(&mut self, numbers: &[u64]) -> Option<EntryId> {
        let mut batch = BatchBuilder::new(one_of(&self.context.entropy, &[Compression::None, Compression::Lz4]));
        for number in numbers {
            // Redis clients do not get this header, which keeps their replies small.
            let is_large = self.plan.has_large_records && *number == numbers[0] && number.is_multiple_of(2);
            let padding = is_large.then_some(("ottla-format", Some(&PADDING[..])));
            let value = number.to_string();
            batch.append_with_headers(self.context.clock.wall(), None, Some(value.as_bytes()), padding.as_slice());
        }
        let within = self.plan.response_timeout;
        let request = messages::produce(&[(KEY, 0, batch.build().bytes())], -1, within.as_millis() as i32);
        let response = self.context.call_leader(PARTITION, messages::PRODUCE, &request, within).await.ok()?;
        let appended = response.responses.first()?.partition_responses.first()?;
        self.check_code(appended.error_code)?;
        Some(EntryId(appended.log_append_time_ms.unsigned_abs(), appended.base_offset.unsigned_abs()))
    }

    async fn fetch(&mut self, offset: i64) -> Option<Vec<Record>> {
        let terms = FetchTerms { wait_ms: 0, bytes_min: 0, bytes_max: 2 << 20, is_read_committed: false };
        let request = messages::fetch(&[(KEY, 0, Position { offset, leader_epoch: -1 })], terms);
        let within = self.plan.response_timeout;
        let response = self.context.call_leader(PARTITION, messages::FETCH, &request, within).await.ok()?;
        let fetched = response.responses.first()?.partitions.first()?;
        self.check_code(fetched.error_code)?;
        self.or_violation(replies::fetched(fetched.records.clone()?))
    }

    fn check_code(&mut self, error_code: i16) -> Option<()> {
        if error_code == 0 {
            return Some(());
        }
        self.context.journal.trace(format_args!("{} receives the error code {error_code}", self.context.name));
        self.context.doubt_leader(PARTITION);
        None
    }
}
