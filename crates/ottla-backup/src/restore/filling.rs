//! [`Filling`]: an unfinished log of a restore. All its methods block.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use ottla_base::{DirectoryId, Offset, ProducerId, Timestamp};
use ottla_records::TransactionResult;
use ottla_storage::{DirectoryFailure, LogDirectory, RestoringLog};

use crate::error::{Error, Result};
use crate::format::Block;

/// After an error of a write, its files may be gone, and the caller drops it.
pub(super) struct Filling {
    log: RestoringLog,
    directory: Arc<LogDirectory>,
    /// The end of its last block, which may lie beyond its last batch.
    reached: Offset,
    /// True if the point is known to lack some of its records.
    may_skip: bool,
}

impl Filling {
    pub(super) fn new(log: RestoringLog, directory: Arc<LogDirectory>, may_skip: bool) -> Filling {
        Filling { reached: log.next_offset(), log, directory, may_skip }
    }

    /// The first offset that it lacks.
    pub(super) fn reached(&self) -> Offset {
        self.reached
    }

    pub(super) fn directory_id(&self) -> DirectoryId {
        self.directory.id()
    }

    pub(super) fn has_open_transaction(&self) -> bool {
        self.log.has_open_transaction()
    }

    /// Checks that its disk takes `bytes`. An error leaves it as it is.
    pub(super) fn admit(&self, bytes: usize, now: Timestamp) -> Result<()> {
        self.directory.space_guard().admit(bytes, now).map_err(|full| Error::Rejected(full.to_string()))
    }

    pub(super) fn append(&mut self, block: &Block, bytes: Bytes) -> Result<()> {
        self.skip_to(block.offsets.start)?;
        self.log.append(bytes).map_err(|error| self.discard(error))?;
        self.reached = block.offsets.end;
        Ok(())
    }

    /// Closes the log at `end`. With `committing`, it first commits the open transactions of those producers, and aborts the others.
    pub(super) fn finish(mut self, end: Offset, committing: Option<&BTreeSet<ProducerId>>) -> Result<()> {
        self.skip_to(end)?;
        if let Some(committing) = committing {
            let result_of = |producer_id| match committing.contains(&producer_id) {
                true => TransactionResult::Commit,
                false => TransactionResult::Abort,
            };
            self.log.end_transactions(result_of).map_err(|error| self.discard(error))?;
        }
        self.log.finish().map_err(|error| self.discard(error))
    }

    /// Reports the records that it lacks before `offset` as lost, if that is expected.
    fn skip_to(&mut self, offset: Offset) -> Result<()> {
        let reached = self.reached;
        if reached >= offset {
            return Ok(());
        }
        if !self.may_skip {
            return Err(Error::Rejected(format!("the point lacks offsets {reached} to {offset} of a partition")));
        }
        self.log.skip_to(offset).map_err(|error| self.discard(error))
    }

    /// Removes the files after `error`, because the page cache may have bytes that the disk lacks.
    fn discard(&mut self, error: ottla_storage::Error) -> Error {
        if let Err(cause) = self.log.discard() {
            self.directory.health().fail(DirectoryFailure::Disk(cause));
        }
        Error::log(error)
    }
}
