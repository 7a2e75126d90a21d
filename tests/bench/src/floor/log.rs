//! [`Log`]: preallocated files with the same bytes, one for each node, under group commit.
//!
//! Each file has a thread that syncs whenever there is something new. Appends continue meanwhile.

use std::collections::VecDeque;
use std::fs::File;
use std::io::Write;
use std::net::TcpStream;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex};

use anyhow::{Context, Result};
use rustix::fs::{FallocateFlags, fallocate};

/// Disk space is allocated in such steps. No byte is written twice.
const ALLOCATION_BYTES: u64 = 256 << 20;

const UNPOISONED: &str = "no thread panics";

pub(super) struct Log {
    files: Vec<File>,
    /// Held during an append, so that the files have no gaps.
    tail: Mutex<Tail>,
    progress: Mutex<Progress>,
    appended: Condvar,
}

#[derive(Default)]
struct Tail {
    end: u64,
    allocated: u64,
}

#[derive(Default)]
struct Progress {
    written: u64,
    /// For each file.
    synced: Vec<u64>,
    waiting: VecDeque<Response>,
}

struct Response {
    /// The position up to which all files must be synced first.
    end: u64,
    socket: Arc<TcpStream>,
    frame: Vec<u8>,
}

impl Log {
    pub(super) fn create(directory: &Path, copies: usize) -> Result<Log> {
        let files = (0..copies).map(|copy| File::create(directory.join(format!("{copy}.log"))));
        Ok(Log {
            files: files.collect::<Result<_, _>>().context("create a file")?,
            tail: Mutex::default(),
            progress: Mutex::new(Progress { synced: vec![0; copies], ..Progress::default() }),
            appended: Condvar::new(),
        })
    }

    /// Writes `bytes` to the page cache, and returns the position after them.
    pub(super) fn append(&self, bytes: &[u8]) -> Result<u64> {
        let mut tail = self.tail.lock().expect(UNPOISONED);
        let end = tail.end + bytes.len() as u64;
        while tail.allocated < end {
            let allocate = |file| fallocate(file, FallocateFlags::empty(), tail.allocated, ALLOCATION_BYTES);
            self.files.iter().try_for_each(allocate).context("allocate disk space")?;
            tail.allocated += ALLOCATION_BYTES;
        }
        self.files.iter().try_for_each(|file| file.write_all_at(bytes, tail.end)).context("append")?;
        tail.end = end;
        self.progress.lock().expect(UNPOISONED).written = end;
        self.appended.notify_all();
        Ok(end)
    }

    /// Sends `frame` after all earlier responses, once every file is synced up to `end`.
    pub(super) fn respond(&self, end: u64, socket: &Arc<TcpStream>, frame: Vec<u8>) {
        let mut progress = self.progress.lock().expect(UNPOISONED);
        progress.waiting.push_back(Response { end, socket: Arc::clone(socket), frame });
        progress.send_due();
    }

    /// Waits until the file with this index has new bytes, and syncs them.
    pub(super) fn sync(&self, copy: usize) -> Result<()> {
        let progress = self.progress.lock().expect(UNPOISONED);
        let written = self.appended.wait_while(progress, |it| it.synced[copy] == it.written).expect(UNPOISONED).written;
        self.files[copy].sync_data().context("sync")?;
        let mut progress = self.progress.lock().expect(UNPOISONED);
        progress.synced[copy] = written;
        progress.send_due();
        Ok(())
    }
}

impl Progress {
    /// This does not block: the responses to the requests in flight fit into the socket's buffer.
    fn send_due(&mut self) {
        let due = self.waiting.iter().take_while(|it| self.synced.iter().all(|synced| it.end <= *synced)).count();
        for response in self.waiting.drain(..due) {
            // A client that has left needs no response.
            let _ = response.socket.as_ref().write_all(&response.frame);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn response_waits_for_a_later_sync_of_every_copy() -> Result<()> {
        let directory = tempfile::tempdir()?;
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let socket = Arc::new(TcpStream::connect(listener.local_addr()?)?);
        let log = Log::create(directory.path(), 2)?;
        let waiting_after_sync = |copy| log.sync(copy).map(|()| log.progress.lock().unwrap().waiting.len());
        log.respond(log.append(b"first")?, &socket, vec![1]);
        assert_eq!(waiting_after_sync(0)?, 1);
        log.respond(log.append(b"second")?, &socket, vec![2]);
        assert_eq!(waiting_after_sync(1)?, 1);
        assert_eq!(waiting_after_sync(0)?, 0);
        Ok(())
    }
}
