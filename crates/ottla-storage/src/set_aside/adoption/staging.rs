//! [`Staging`]: copies the intact batches of a stray into a new log, which gets its own indexes, epochs and producers.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use ottla_base::{Entropy, LeaderEpoch, Offset, Timestamp, TopicId, TopicPartition};

use super::{STEP_BYTES, StraySource};
use crate::directory::removal::remove_log_folder;
use crate::directory::staged_log::StagedLog;
use crate::directory::stray_listing::is_cut_file;
use crate::error::Result;
use crate::formats::survey::Survey;
use crate::producers::interrupted::Evidence;
use crate::{Log, LogConfig, LogDirectory, LogEnvironment, LogOpenOptions, PartitionFolder, read_topic_id};

/// An unfinished copy. Its directory is named as a deleted one, so that a start removes it.
pub struct Staging {
    directory: Arc<LogDirectory>,
    source: StraySource,
    log: Log,
    unfinished: PathBuf,
    staged: StagedLog,
    aborted_at_end: usize,
    may_be_outdated: bool,
    /// An offset that the partition is known to have reached.
    reached: Offset,
}

impl Staging {
    /// Begins a copy of `source`, which is to lead `partition` in `leader_epoch`. Errors: `Disk`.
    pub fn begin(
        directory: Arc<LogDirectory>,
        mut source: StraySource,
        (partition, topic_id): (&TopicPartition, TopicId),
        leader_epoch: LeaderEpoch,
        entropy: Arc<dyn Entropy>,
        now: Timestamp,
    ) -> Result<Staging> {
        let path = directory.path().join(PartitionFolder::stray_name(partition, &*entropy));
        let unfinished = PartitionFolder::deleted_stray(&path);
        let start = source.content().offsets.start;
        let options = LogOpenOptions {
            config: LogConfig::default(),
            topic_id: Some(topic_id),
            // The log start may lie inside the first batch.
            log_start_offset: source.peek()?.map_or(start, |(header, _)| header.base_offset.min(start)),
            recovery_point: Offset::ZERO,
            was_clean: false,
            now,
        };
        directory.disk().create_dir(&unfinished)?;
        let environment = LogEnvironment::new(directory.disk().clone(), entropy, 4);
        let (log, _) = Log::open(&environment, &unfinished, options)?;
        let staged = StagedLog {
            path,
            source: source.path.strip_prefix(directory.path()).unwrap_or(&source.path).to_owned(),
            topic_id,
            partition: partition.partition,
            leader_epoch,
            offsets: start..start,
        };
        Ok(Staging {
            directory,
            source,
            log,
            unfinished,
            staged,
            aborted_at_end: 0,
            may_be_outdated: false,
            reached: Offset::ZERO,
        })
    }

    /// Has the copy end with a reported loss, because its partition may have continued without it.
    pub fn expect_lost_end(&mut self) {
        self.may_be_outdated = true;
    }

    /// Has the copy end with a reported loss if it ends before `offset`.
    pub fn expect_end(&mut self, offset: Offset) {
        self.reached = offset;
    }

    /// Copies some more batches. After the last one it returns the log, which is durable then. After an error, the
    /// caller abandons the copy.
    pub fn step(&mut self, now: Timestamp) -> Result<Option<StagedLog>> {
        let step_end = self.source.content().bytes + STEP_BYTES;
        while self.source.content().bytes < step_end {
            let Some((_, bytes)) = self.source.peek()? else { return self.finish(now).map(Some) };
            self.directory.space_guard().admit(bytes.len(), now)?;
            if let Some(gap) = self.source.gap() {
                self.end_transactions_in(gap, now)?;
            }
            self.log.append_replicated(bytes, now)?;
            self.source.consume();
        }
        self.log.sync_now()?;
        Ok(None)
    }

    /// The number of transactions that the finished copy has aborted, because its batches left them open.
    pub fn aborted_at_end(&self) -> usize {
        self.aborted_at_end
    }

    fn open_transactions(&self) -> usize {
        self.log.active_producers().iter().filter(|producer| producer.transaction.is_some()).count()
    }

    /// Removes the copy, if it is unfinished.
    pub fn abandon(self) {
        let _ = remove_log_folder(&**self.directory.disk(), &self.unfinished);
    }

    /// The markers of open transactions may be in `gap`. Without new ones, each would end like its producer's next.
    fn end_transactions_in(&mut self, gap: Range<Offset>, now: Timestamp) -> Result<()> {
        if self.open_transactions() == 0 {
            return Ok(());
        }
        let StraySource { disk, path, .. } = &self.source;
        let evidence = if is_cut_file(path) { Evidence::default() } else { Evidence::read(&**disk, path, &gap)? };
        let epoch = self.log.epoch_at(gap.start + -1).unwrap_or(LeaderEpoch(0));
        self.log.restore_markers(&evidence, gap, epoch, now)
    }

    /// In another topic, a running producer begins its sequences anew, and would seem to repeat the copied batches. Its
    /// next marker would end the copied transaction.
    fn forget_producers(&mut self, now: Timestamp) -> Result<()> {
        if self.log.active_producers().is_empty() {
            return Ok(());
        }
        let epoch = self.source.content().leader_epoch;
        self.log.abort_open_transactions(epoch, now)?;

        self.log.append_producer_reset(epoch, now)
    }

    /// Has the copy report what the stray lacks. No start could find that, because the copy has no gaps between its files.
    fn inherit_losses(&mut self) -> Result<()> {
        let traces = &self.source.traces;
        let missing = self.source.content().missing.iter().filter(|gap| !traces.has_accepted(gap));
        // A loss at the end is reported together with the skipped offsets.
        let end = self.log.log_end_offset();
        let reported = traces.reported.iter().filter(|lost| lost.start < end);
        reported.chain(missing).try_for_each(|lost| self.log.inherit_loss(lost.clone()).map(drop))
    }

    fn finish(&mut self, now: Timestamp) -> Result<StagedLog> {
        self.aborted_at_end = self.open_transactions();
        self.inherit_losses()?;

        let end = self.log.log_end_offset();
        let missing_end = self.source.missing_end();
        let reached = self.reached.max(missing_end.as_ref().map_or(Offset::ZERO, |missing| missing.end));
        let least_end = (self.may_be_outdated || reached > end).then_some(reached.max(end));
        let StraySource { disk, path, .. } = &self.source;
        let is_same_log = !is_cut_file(path) && read_topic_id(&**disk, path)? == Some(self.staged.topic_id);
        let survey = if is_same_log { Survey::read(&**disk, path)? } else { Survey::default() };
        self.log.set_has_evicted(survey.has_evicted)?;
        if !is_same_log {
            missing_end.into_iter().try_for_each(|missing| self.log.inherit_loss(missing).map(drop))?;
            self.forget_producers(now)?;
        } else if let Some(known_end) = survey.original_end.max(least_end) {
            // Groups that have read further would skip new records at the same offsets.
            self.log.skip_uncopied_end(known_end, self.staged.leader_epoch, now)?;
        } else {
            // The copy may end before their markers, and each would then end like its producer's next transaction. The new
            // epoch tells a longer replica that returns where it diverges.
            self.log.abort_open_transactions(self.staged.leader_epoch, now)?;
        }

        // A replay takes a directory without a marker for one that has lost it.
        self.log.join_journal();
        self.log.close()?;
        self.staged.offsets.end = self.log.log_end_offset();
        self.directory.add_staged(&self.unfinished, self.staged.clone())?;
        Ok(self.staged.clone())
    }
}
