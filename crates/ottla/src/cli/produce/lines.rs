//! [`Lines`]: standard input as lines, read ahead by a worker while records are on their way.
//!
//! Reading blocks, and the runtime that carries the connections must not. All lines that have arrived by the time that the last records are
//! acknowledged are returned together: single lines from a user who types, large batches from a file.

use std::collections::VecDeque;
use std::future::{Future, pending};
use std::io::{ErrorKind, Read};
use std::time::Duration;

use anyhow::{Context, bail};
use bytes::{Buf, Bytes, BytesMut};
use ottla_base::{Completion, Lane, Workers};
use ottla_net::timer;
use tokio::sync::mpsc;

use super::newlines::UniversalNewlines;
use super::utf16::from_utf16;
use crate::cli::terminal::output::note;

/// Number of bytes that are read at once: the capacity of a pipe.
const CHUNK: usize = 64 * 1024;

/// Number of chunks that are read ahead.
const CHUNKS_AHEAD: usize = 16;

/// Number of bytes that are read ahead if the records before take long.
const HELD_MAX: usize = 64 << 20;

/// The longest line, in bytes: a record must fit into a request, of `socket.request.max.bytes`.
const LINE_MAX: usize = 100 << 20;

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The way in which input becomes lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::cli) enum Mode {
    /// As editors save text: `\r\n` ends a line too, byte order marks are dropped, and UTF-16 becomes UTF-8.
    Text,
    /// Every byte but `\n` is data.
    Raw,
    /// As Kafka's console producer reads: `\n`, `\r\n` and `\r` end a line, and all else is data.
    Kafka,
}

/// One line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::cli) struct Line {
    /// Counted from 1.
    pub(super) number: u64,
    /// Its bytes, without the newline.
    pub(in crate::cli) text: Bytes,
}

/// Some bytes of a source, or the error that has ended it.
type Chunk = std::io::Result<Vec<u8>>;

/// The lines of a source.
#[derive(Debug)]
pub(in crate::cli) struct Lines {
    chunks: mpsc::Receiver<Chunk>,
    /// Chunks that were taken out of `chunks` before they were needed.
    held: VecDeque<Chunk>,
    held_bytes: usize,
    /// Bytes that were read and do not make a whole line yet.
    rest: BytesMut,
    /// Number of bytes of `rest` that are known to hold no newline.
    searched: usize,
    lines: u64,
    mode: Mode,
}

impl Lines {
    /// Starts to read `source` on `workers`.
    pub(in crate::cli) fn read(source: impl Read + Send + 'static, mode: Mode, workers: &dyn Workers) -> Lines {
        let (sender, chunks) = mpsc::channel(CHUNKS_AHEAD);
        let job = move || -> Completion {
            if let Err(error) = send_chunks(source, mode, &sender) {
                let _ = sender.blocking_send(Err(error));
            }
            Box::new(|| ())
        };
        workers.submit(Lane::Background, Box::new(job)).expect("it is the only job");
        Lines { chunks, held: VecDeque::new(), held_bytes: 0, rest: BytesMut::new(), searched: 0, lines: 0, mode }
    }

    /// Waits for a line, and returns it with all further lines that have been read already; `None` at the end.
    ///
    /// Errors: the source cannot be read, or a line is too long. All lines before that have been returned.
    pub(in crate::cli) async fn next(&mut self) -> anyhow::Result<Option<Vec<Line>>> {
        loop {
            let Some(chunk) = self.chunk().await else { return Ok(self.last()) };
            self.take(chunk)?;
            for _ in 1..CHUNKS_AHEAD {
                let Some(chunk) = self.ready_chunk() else { break };
                self.take(Ok(chunk))?;
            }
            let lines = self.split_lines();
            if !lines.is_empty() {
                return Ok(Some(lines));
            }
            if self.rest.len() > LINE_MAX {
                bail!("line {} is longer than {LINE_MAX} bytes", self.lines + 1);
            }
        }
    }

    /// Waits for `work`. If that takes longer than `delay`, up to [`HELD_MAX`] bytes are read meanwhile, after which
    /// [`Lines::are_waiting`] can distinguish a file from interactive input.
    pub(super) async fn read_during<T>(&mut self, delay: Duration, work: impl Future<Output = T>) -> T {
        let reading = async {
            timer::sleep(delay).await;
            while self.held_bytes < HELD_MAX
                && let Some(chunk) = self.chunks.recv().await
            {
                self.hold(chunk);
            }
            pending().await
        };
        tokio::select! {
            biased;
            outcome = work => outcome,
            never = reading => never,
        }
    }

    /// Waits for `delay`, and then until [`Lines::next`] has a whole line at once. Never returns if none comes.
    pub(super) async fn await_line(&mut self, delay: Duration) {
        timer::sleep(delay).await;
        let ends_line = |chunk: &Chunk| chunk.as_ref().is_ok_and(|bytes| bytes.contains(&b'\n'));
        let mut has_line = self.held.iter().any(ends_line);
        while !has_line
            && self.held_bytes < HELD_MAX
            && let Some(chunk) = self.chunks.recv().await
        {
            has_line = ends_line(&chunk);
            self.hold(chunk);
        }
        if !has_line {
            pending::<()>().await;
        }
    }

    /// Returns true if all further lines wait to be returned: the source has ended, or has had more than is read ahead.
    pub(super) fn are_waiting(&self) -> bool {
        self.held_bytes >= HELD_MAX || self.chunks.is_closed() && self.chunks.is_empty()
    }

    /// Reads on to the end, but no longer than `max`, and drops what it reads. Returns true if it has reached the end.
    pub(super) async fn skip(&mut self, max: Duration) -> bool {
        let skipping = async {
            let mut has_unfinished_line = !self.rest.is_empty();
            while let Some(chunk) = self.chunk().await {
                let Ok(chunk) = chunk else { return false };
                self.lines += chunk.iter().filter(|byte| **byte == b'\n').count() as u64;
                has_unfinished_line = chunk.last() != Some(&b'\n');
            }
            self.lines += u64::from(has_unfinished_line);
            true
        };
        timer::timeout(max, skipping).await.unwrap_or(false)
    }

    /// The number of lines that were returned or skipped.
    pub(super) fn count(&self) -> u64 {
        self.lines
    }

    async fn chunk(&mut self) -> Option<Chunk> {
        let Some(held) = self.held.pop_front() else { return self.chunks.recv().await };
        self.held_bytes -= held.as_ref().map_or(0, Vec::len);
        Some(held)
    }

    /// The next chunk, if it has been read already and is no error.
    fn ready_chunk(&mut self) -> Option<Vec<u8>> {
        if self.held.is_empty() {
            let chunk = self.chunks.try_recv().ok()?;
            self.hold(chunk);
        }
        let held = self.held.pop_front_if(|chunk| chunk.is_ok())?.ok()?;
        self.held_bytes -= held.len();
        Some(held)
    }

    /// Keeps a chunk for later. Small ones are joined, because each takes the memory of a large one.
    fn hold(&mut self, chunk: Chunk) {
        self.held_bytes += chunk.as_ref().map_or(0, Vec::len);
        match (self.held.back_mut(), chunk) {
            (Some(Ok(last)), Ok(chunk)) if last.len() + chunk.len() <= CHUNK => last.extend(chunk),
            (_, chunk) => self.held.push_back(chunk),
        }
    }

    fn take(&mut self, chunk: Chunk) -> anyhow::Result<()> {
        self.rest.extend_from_slice(&chunk.context("read standard input")?);
        Ok(())
    }

    fn split_lines(&mut self) -> Vec<Line> {
        let mut lines = Vec::new();
        while let Some(newline) = self.rest[self.searched..].iter().position(|byte| *byte == b'\n') {
            let text = self.rest.split_to(self.searched + newline).freeze();
            self.rest.advance(1);
            self.searched = 0;
            lines.push(self.numbered(self.mode.trim(text)));
        }
        self.searched = self.rest.len();
        lines
    }

    /// The last line, which may have no newline.
    fn last(&mut self) -> Option<Vec<Line>> {
        let text = self.mode.trim(self.rest.split().freeze());
        self.searched = 0;
        // A carriage return alone may be data, so it ends no line.
        if self.mode == Mode::Text && self.lines == 0 && text.contains(&b'\r') {
            note(r"the input is read as one line: if its carriage returns end lines, pipe it through tr '\r' '\n'");
        }
        (!text.is_empty()).then(|| vec![self.numbered(text)])
    }

    fn numbered(&mut self, text: Bytes) -> Line {
        self.lines += 1;
        Line { number: self.lines, text }
    }
}

impl Mode {
    fn trim(self, mut line: Bytes) -> Bytes {
        if self == Mode::Text {
            // Files that were joined have marks in later lines too.
            if line.starts_with(BYTE_ORDER_MARK) {
                line.advance(BYTE_ORDER_MARK.len());
            }
            // Python's `csv` ends lines with `\r\r\n` on Windows.
            while line.ends_with(b"\r") {
                line.truncate(line.len() - 1);
            }
        }
        line
    }
}

/// Reads `source` up to its end, or until nobody takes its chunks.
fn send_chunks(source: impl Read + Send + 'static, mode: Mode, sender: &mpsc::Sender<Chunk>) -> std::io::Result<()> {
    let mut source: Box<dyn Read> = match mode {
        Mode::Text => from_utf16(source)?,
        Mode::Raw => Box::new(source),
        Mode::Kafka => Box::new(UniversalNewlines::new(source)),
    };
    loop {
        let mut chunk = vec![0; CHUNK];
        match source.read(&mut chunk) {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            read => chunk.truncate(read?),
        }
        if chunk.is_empty() || sender.blocking_send(Ok(chunk)).is_err() {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::ThreadWorkers;

    /// Returns a given number of bytes at a time, and then an error if there is one.
    struct Trickle(Vec<u8>, usize, Option<ErrorKind>);

    impl Read for Trickle {
        fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
            let size = self.1.min(self.0.len()).min(buffer.len());
            if let (0, Some(kind)) = (size, self.2) {
                return Err(kind.into());
            }
            buffer[..size].copy_from_slice(&self.0[..size]);
            self.0.drain(..size);
            Ok(size)
        }
    }

    async fn all(mode: Mode, source: Trickle) -> anyhow::Result<Vec<Vec<u8>>> {
        let workers = ThreadWorkers::new(1);
        let mut lines = Lines::read(source, mode, &workers);
        let mut all = Vec::new();
        while let Some(some) = lines.next().await? {
            for line in some {
                assert_eq!(line.number, all.len() as u64 + 1);
                all.push(line.text.to_vec());
            }
        }
        Ok(all)
    }

    #[tokio::test]
    async fn lines_come_whole_however_they_are_read() {
        for size in [1, 2, 5, 1000] {
            let read = all(Mode::Raw, Trickle(b"one\n\nthree\r\nlast".to_vec(), size, None)).await.expect("no error");
            assert_eq!(read, [&b"one"[..], b"", b"three\r", b"last"], "{size} bytes at a time");
        }
        assert!(all(Mode::Raw, Trickle(Vec::new(), 1, None)).await.expect("no error").is_empty());
    }

    #[tokio::test]
    async fn a_source_that_fails_is_an_error() {
        let failure =
            all(Mode::Raw, Trickle(b"one\n".to_vec(), 10, Some(ErrorKind::IsADirectory))).await.expect_err("it fails");
        assert_eq!(failure.to_string(), "read standard input");
    }

    /// Reads ahead for a moment.
    async fn read_ahead(lines: &mut Lines) {
        let _ = timer::timeout(Duration::from_millis(20), lines.read_during(Duration::ZERO, pending::<()>())).await;
    }

    /// Reads ahead until all further lines wait.
    async fn until_waiting(lines: &mut Lines) {
        let waiting = async {
            while !lines.are_waiting() {
                read_ahead(lines).await;
            }
        };
        timer::timeout(Duration::from_secs(30), waiting).await.expect("they wait in the end");
    }

    #[tokio::test]
    async fn lines_that_were_read_ahead_are_returned_or_skipped() {
        let text = b"one\n\nthree\r\nlast";
        let mut lines = Lines::read(Trickle(text.to_vec(), 3, None), Mode::Raw, &ThreadWorkers::new(1));
        until_waiting(&mut lines).await;
        let read = lines.next().await.expect("no error").expect("lines");
        assert_eq!(read.iter().map(|line| line.text.len()).collect::<Vec<_>>(), [3, 0, 6]);
        assert!(lines.skip(Duration::from_secs(30)).await);
        assert_eq!(lines.count(), 4);

        let mut lines =
            Lines::read(Trickle(text.to_vec(), 3, Some(ErrorKind::Other)), Mode::Raw, &ThreadWorkers::new(1));
        until_waiting(&mut lines).await;
        assert!(!lines.skip(Duration::from_secs(30)).await, "the rest cannot be read");
        assert_eq!(lines.count(), 3);
    }

    #[tokio::test]
    async fn an_endless_source_waits_and_an_idle_one_does_not() {
        let mut endless = Lines::read(std::io::repeat(b'\n'), Mode::Raw, &ThreadWorkers::new(1));
        until_waiting(&mut endless).await;
        assert!(!endless.skip(Duration::ZERO).await);

        let (idle, _writer) = std::io::pipe().expect("a pipe");
        let mut idle = Lines::read(idle, Mode::Raw, &ThreadWorkers::new(1));
        read_ahead(&mut idle).await;
        assert!(!idle.are_waiting());
    }

    #[tokio::test]
    async fn a_line_that_was_awaited_is_whole_and_ready() {
        let source = Trickle(b"one\ntwo".to_vec(), 1, None);
        let mut lines = Lines::read(source, Mode::Raw, &ThreadWorkers::new(1));
        lines.await_line(Duration::ZERO).await;
        let ready = timer::timeout(Duration::ZERO, lines.next()).await.expect("no wait");
        assert_eq!(ready.expect("no error"), Some(vec![Line { number: 1, text: "one".into() }]));
    }

    #[tokio::test]
    async fn text_has_the_same_lines_however_it_was_saved() {
        let text = "\u{feff}上😀\r\n\r\n\u{feff}a\rü\nlast\r\n";
        let utf16 = |order: fn(u16) -> [u8; 2]| Vec::from_iter(text.encode_utf16().flat_map(order));
        for saved in [text.into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
            for size in [1, 2, 3, 1000] {
                let read = all(Mode::Text, Trickle(saved.clone(), size, None)).await.expect("no error");
                assert_eq!(read, ["上😀", "", "a\rü", "last"].map(str::as_bytes), "{size} bytes at a time");
            }
        }
    }

    #[tokio::test]
    async fn binary_data_is_kept_and_broken_utf16_is_an_error() {
        let read = |mode, bytes: &[u8]| all(mode, Trickle(bytes.to_vec(), 1, None));
        for bytes in [&b"\xff"[..], b"\xff\xd8 binary", b"\xfe\0\0", b"M\xfcller"] {
            assert_eq!(read(Mode::Text, bytes).await.expect("no error"), [bytes]);
        }
        for bytes in [&b"\xff\xfea\0b"[..], b"\xff\xfea\0\0\xd8b\0c\0", b"\xff\xfe binary", b"\xff\xfe\0\0a\0"] {
            assert!(read(Mode::Text, bytes).await.is_err());
            assert_eq!(read(Mode::Raw, bytes).await.expect("no error"), [bytes]);
        }
        assert_eq!(read(Mode::Kafka, BYTE_ORDER_MARK).await.expect("no error"), [BYTE_ORDER_MARK]);
    }
}
