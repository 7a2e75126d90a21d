//! [`Neighbour`]: another writer on the brokers' file system, which never syncs.

use std::io::Write;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError, SyncSender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};

/// One write of this size in each [`INTERVAL`] makes 100 MB/s.
const WRITE_BYTES: usize = 1_000_000;
const INTERVAL: Duration = Duration::from_millis(10);

pub(super) struct Neighbour {
    /// The thread ends when this is dropped.
    running: SyncSender<()>,
    thread: JoinHandle<std::io::Result<()>>,
}

impl Neighbour {
    /// Starts to append to a new file in `directory`.
    pub(super) fn start(directory: &Path) -> Result<Neighbour> {
        let mut file = tempfile::NamedTempFile::new_in(directory).context("create the neighbour's file")?;
        let (running, stopped) = mpsc::sync_channel(0);
        let thread = thread::spawn(move || {
            let block = vec![b'n'; WRITE_BYTES];
            let mut due = Instant::now();
            while stopped.recv_timeout(due.saturating_duration_since(Instant::now())) == Err(RecvTimeoutError::Timeout)
            {
                file.write_all(&block)?;
                due += INTERVAL;
            }
            Ok(())
        });
        Ok(Neighbour { running, thread })
    }

    /// Stops writing, and removes the file.
    pub(super) fn stop(self) -> Result<()> {
        drop(self.running);
        self.thread.join().map_err(|_| anyhow!("the neighbour panicked"))?.context("write the neighbour's file")
    }
}
