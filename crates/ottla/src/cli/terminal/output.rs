//! [`Output`]: shows the results of a command, as text or as JSON.

use std::fmt::Display;
use std::io::{self, BufWriter, StdoutLock, Write};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::Serialize;

/// The reader of standard output has stopped reading, as `head` does. The command then ends successfully.
#[derive(Debug, thiserror::Error)]
#[error("standard output is closed")]
pub(in crate::cli) struct StdoutClosed;

/// The arguments that choose the form of results.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(in crate::cli) struct Output {
    /// Print JSON
    #[arg(long)]
    pub(in crate::cli) json: bool,
}

impl Output {
    /// Prints `results` if JSON is asked for, else `human`.
    pub(in crate::cli) fn show(self, results: &impl Serialize, human: &dyn Display) -> anyhow::Result<()> {
        let mut out = Stdout::open();
        if self.json {
            out.write_json_line(results)?;
        } else {
            out.write(human.to_string().as_bytes())?;
        }
        out.flush()
    }

    /// Prints all results: as a list in JSON, or as `render` formats them, with an empty line between. Errors: the last failure; the
    /// others are written to standard error.
    pub(in crate::cli) fn show_each<T: Serialize>(
        self,
        outcomes: Vec<anyhow::Result<T>>,
        render: fn(&T) -> String,
    ) -> anyhow::Result<()> {
        let (mut results, mut failures) = (Vec::new(), Vec::new());
        for outcome in outcomes {
            match outcome {
                Ok(result) => results.push(result),
                Err(failure) => failures.push(failure),
            }
        }
        if !results.is_empty() {
            let human: Vec<String> = results.iter().map(render).collect();
            self.show(&results, &human.join("\n"))?;
        }
        let Some(last) = failures.pop() else { return Ok(()) };
        failures.iter().for_each(|failure| note(format_args!("{failure:#}")));
        Err(last)
    }
}

/// Standard output, locked and buffered.
#[derive(Debug)]
pub(in crate::cli) struct Stdout(BufWriter<StdoutLock<'static>>);

impl Stdout {
    /// Locks standard output.
    pub(in crate::cli) fn open() -> Stdout {
        Stdout(BufWriter::with_capacity(64 * 1024, io::stdout().lock()))
    }

    /// Writes bytes. Errors: [`StdoutClosed`], or the system's error.
    pub(in crate::cli) fn write(&mut self, bytes: &[u8]) -> anyhow::Result<()> {
        self.0.write_all(bytes).map_err(closed_or_failed)
    }

    /// Writes `value` as JSON on a line of its own.
    pub(in crate::cli) fn write_json_line(&mut self, value: &impl Serialize) -> anyhow::Result<()> {
        let mut line = serde_json::to_vec(value)?;
        line.push(b'\n');
        self.write(&line)
    }

    /// Flushes the buffer.
    pub(in crate::cli) fn flush(&mut self) -> anyhow::Result<()> {
        self.0.flush().map_err(closed_or_failed)
    }
}

/// Writes and flushes `bytes`, which blocks for as long as the reader of standard output does. Errors: those of [`Stdout::write`].
pub(in crate::cli) fn write_to_stdout(bytes: &[u8]) -> anyhow::Result<()> {
    let mut out = io::stdout().lock();
    out.write_all(bytes).and_then(|()| out.flush()).map_err(closed_or_failed)
}

/// Checks that standard output still has a reader. This is for commands that may have nothing to write for a long time, and would only
/// notice when they write. Errors: [`StdoutClosed`].
pub(in crate::cli) fn check_reader_of_stdout() -> anyhow::Result<()> {
    let stdout = io::stdout();
    // `poll` reports that the other end is closed even if no event is asked for.
    let mut polled = [PollFd::new(&stdout, PollFlags::empty())];
    let ready = poll(&mut polled, Some(&Timespec::default())).unwrap_or_default();
    if ready > 0 && polled[0].revents().intersects(PollFlags::ERR | PollFlags::HUP) {
        return Err(StdoutClosed.into());
    }
    Ok(())
}

/// The number of unread bytes in standard output, if that is a pipe. If the pipe has no reader any more, nobody will read them.
pub(in crate::cli) fn unread_of_stdout() -> usize {
    let unread = rustix::io::ioctl_fionread(io::stdout());
    unread.ok().and_then(|unread| unread.try_into().ok()).unwrap_or_default()
}

fn closed_or_failed(error: io::Error) -> anyhow::Error {
    match error.kind() {
        io::ErrorKind::BrokenPipe => StdoutClosed.into(),
        _ => anyhow::Error::from(error).context("write to standard output"),
    }
}

/// Writes a message that is not a result to standard error. Errors are ignored, because standard error may be closed.
pub(in crate::cli) fn note(text: impl Display) {
    let _ = writeln!(io::stderr(), "ottla: {text}");
}
