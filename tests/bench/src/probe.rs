//! [`Probe`]: small synced writes beside a window, which tell the stalls of the machine from those of a broker.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};

const BLOCK: [u8; 4096] = [b'p'; 4096];
const PAUSE: Duration = Duration::from_millis(10);
/// A quicker write is ordinary, and excuses nothing.
const STALL_MIN: Duration = Duration::from_millis(10);

/// A thread that overwrites one block of a file and syncs it, so that the file system has no metadata to write.
#[derive(Debug)]
pub(crate) struct Probe {
    /// The thread ends when this is dropped.
    running: SyncSender<()>,
    thread: JoinHandle<std::io::Result<Stalls>>,
}

/// The findings of a probe. A write counts from the time at which it was due, so a pause of the whole machine shows too.
#[derive(Debug, Default)]
pub(crate) struct Stalls {
    /// The slowest write, even if it is no stall.
    pub(crate) longest: Duration,
    spans: Vec<Range<Instant>>,
}

impl Probe {
    /// Starts to write to a new file in `directory`.
    pub(crate) fn start(directory: &Path) -> Result<Probe> {
        let file = tempfile::tempfile_in(directory).context("create the probe's file")?;
        file.write_all_at(&BLOCK, 0).and_then(|()| file.sync_all()).context("write the probe's file")?;

        let (running, stopped) = mpsc::sync_channel(0);
        let thread = thread::spawn(move || write_until(&file, &stopped));
        Ok(Probe { running, thread })
    }

    pub(crate) fn stop(self) -> Result<Stalls> {
        drop(self.running);
        self.thread.join().map_err(|_| anyhow!("the probe panicked"))?.context("probe the disk")
    }
}

fn write_until(file: &File, stopped: &Receiver<()>) -> std::io::Result<Stalls> {
    let mut stalls = Stalls::default();
    loop {
        let due = Instant::now() + PAUSE;
        if stopped.recv_timeout(PAUSE) != Err(RecvTimeoutError::Timeout) {
            return Ok(stalls);
        }

        file.write_all_at(&BLOCK, 0)?;
        file.sync_data()?;
        stalls.on_write(due..Instant::now());
    }
}

impl Stalls {
    pub(crate) fn on_write(&mut self, span: Range<Instant>) {
        let duration = span.end - span.start;
        self.longest = self.longest.max(duration);
        if duration >= STALL_MIN {
            self.spans.push(span);
        }
    }

    /// The part of `span` in which the probe was stalled.
    pub(crate) fn within(&self, span: &Range<Instant>) -> Duration {
        let first = self.spans.partition_point(|stall| stall.end <= span.start);
        let overlapping = self.spans[first..].iter().take_while(|stall| stall.start < span.end);
        overlapping.map(|stall| stall.end.min(span.end) - stall.start.max(span.start)).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_overlapping_part_of_a_stall_counts() {
        let start = Instant::now();
        let span = |from, to| start + Duration::from_millis(from)..start + Duration::from_millis(to);
        let mut stalls = Stalls::default();
        for write in [span(0, 100), span(110, 112), span(122, 200), span(500, 900)] {
            stalls.on_write(write);
        }

        assert_eq!(stalls.longest, Duration::from_millis(400));
        assert_eq!(stalls.within(&span(80, 152)), Duration::from_millis(20 + 30));
        assert_eq!(stalls.within(&span(200, 500)), Duration::ZERO);
    }
}
