//! [`FileToken`]: the right to work on a log's files without holding the log.
//!
//! | work | owns the files by |
//! |---|---|
//! | compaction | a token, which it gets only if no other exists |
//! | a move to another directory | a token, which revokes that of a compaction |
//! | truncation | a token, which revokes all others and waits for none; a move then truncates its copy too |
//! | retention, repair | `&mut Log`; a swap checks that its segments are still in the log |
//!
//! A revoked token swaps nothing in. It still keeps the next compaction out until it is dropped, because its holder has
//! staged files to remove. Tokens belong to a directory's path and not to a [`Log`], because those files are found by
//! name, and the name passes to another log when a topic is created again or a replica moves back.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use super::Log;

/// The tokens of all logs of a node.
pub(crate) type FileTokens = Arc<Mutex<BTreeMap<Arc<Path>, Holders>>>;

/// The tokens of one directory.
#[derive(Debug, Default)]
pub(crate) struct Holders {
    count: usize,
    /// The number of the only token that is not revoked.
    current: u64,
}

/// The right to work on the files in a log's directory. Dropping it gives the right up.
#[derive(Debug)]
pub struct FileToken {
    tokens: FileTokens,
    directory: Arc<Path>,
    number: u64,
}

impl FileToken {
    /// Returns the token for the files of `log`, unless one exists already.
    pub(super) fn try_acquire(log: &mut Log) -> Option<FileToken> {
        let is_taken = log.environment.file_tokens.lock().contains_key(&log.directory);
        (!is_taken).then(|| FileToken::seize(log))
    }

    /// Returns the token for the files of `log`, and revokes all earlier ones. Never waits.
    pub fn seize(log: &mut Log) -> FileToken {
        let tokens = &log.environment.file_tokens;
        let mut all = tokens.lock();
        let holders = all.entry(log.directory.clone()).or_default();
        holders.count += 1;
        holders.current += 1;
        FileToken { tokens: tokens.clone(), directory: log.directory.clone(), number: holders.current }
    }

    pub(crate) fn directory(&self) -> &Arc<Path> {
        &self.directory
    }

    pub(crate) fn is_revoked(&self) -> bool {
        self.tokens.lock()[&self.directory].current != self.number
    }
}

impl Drop for FileToken {
    fn drop(&mut self) {
        let mut all = self.tokens.lock();
        let holders = all.get_mut(&self.directory).expect("a token is counted");
        holders.count -= 1;
        if holders.count == 0 {
            all.remove(&self.directory);
        }
    }
}
