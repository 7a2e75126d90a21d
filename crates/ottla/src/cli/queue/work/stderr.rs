//! [`Relay`]: passes a command's standard error on as it comes, and keeps its end as the reason of a failure.

use std::io::{self, Write as _};
use std::process::ChildStderr;

use ottla_protocol::job::NOTE_BYTES_MAX;
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe;
use tokio::sync::oneshot;

/// The most bytes that are kept. It is more than a reason has, because white space at the end is left out.
const TAIL_BYTES_MAX: usize = 2 * NOTE_BYTES_MAX;

/// The most bytes of one read: the usual capacity of a pipe. Only a command that prints gets a buffer.
const CHUNK_BYTES_MAX: usize = 64 << 10;

/// The beginning of a last line by which a command sets the pause before its next attempt.
const RETRY_AFTER: &str = "ottla-retry-after:";

/// The beginning of a truncated text.
const ELLIPSIS: &str = "…";

/// The handle of the task that reads a command's standard error. The task outlasts the job for as long as a background
/// process has the pipe open, because a write to a closed pipe would kill that process.
pub(super) struct Relay(oneshot::Sender<oneshot::Sender<Tail>>);

/// The end of a command's standard error.
#[derive(Debug, Default)]
pub(super) struct Tail {
    bytes: Vec<u8>,
    /// True if some of it could not be passed on.
    pub(super) is_unsent: bool,
}

impl Relay {
    #[expect(clippy::disallowed_methods, reason = "this is no node, and the task ends with the process")]
    pub(super) fn start(stderr: ChildStderr) -> io::Result<Relay> {
        let (sender, asked) = oneshot::channel();
        tokio::spawn(relay(pipe::Receiver::from_owned_fd(stderr.into())?, asked));
        Ok(Relay(sender))
    }

    /// Returns once all that the command has written so far is passed on. It does not wait for the end of the pipe.
    pub(super) async fn finish(self) -> Tail {
        let (reply, tail) = oneshot::channel();
        let _ = self.0.send(reply);
        tail.await.unwrap_or_default()
    }
}

impl Tail {
    /// `cause`, followed by as much of the end of the text as fits into the note of an acknowledgement.
    pub(super) fn reason(&self, cause: &str) -> String {
        let text = String::from_utf8_lossy(&self.bytes);
        let text = text.trim();
        let head = format!("{cause}: ");
        if text.is_empty() {
            cause.to_owned()
        } else if head.len() + text.len() <= NOTE_BYTES_MAX {
            head + text
        } else {
            let kept = NOTE_BYTES_MAX.saturating_sub(head.len() + ELLIPSIS.len());
            head + ELLIPSIS + &text[text.ceil_char_boundary(text.len() - kept)..]
        }
    }

    /// The delay in milliseconds that the last line asks for. A malformed one is ignored, and shows in the reason.
    pub(super) fn retry_after_ms(&self) -> Option<u64> {
        let text = String::from_utf8_lossy(&self.bytes);
        let span = text.trim_end().lines().next_back()?.strip_prefix(RETRY_AFTER)?;
        ottla_settings::parse_span(span)?.as_millis().try_into().ok()
    }

    async fn pass_on(&mut self, chunk: Vec<u8>) {
        self.bytes.extend_from_slice(&chunk);
        self.bytes.drain(..self.bytes.len().saturating_sub(TAIL_BYTES_MAX));
        self.is_unsent |= !chunk.is_empty() && !write(chunk).await;
    }
}

async fn relay(mut pipe: pipe::Receiver, mut asked: oneshot::Receiver<oneshot::Sender<Tail>>) {
    let mut tail = Tail::default();
    let reply = loop {
        tokio::select! {
            biased;
            reply = &mut asked => break reply,
            Some(chunk) = read(&mut pipe) => tail.pass_on(chunk).await,
        }
    };
    if let Ok(reply) = reply {
        tail.pass_on(read_buffered(&pipe).unwrap_or_default()).await;
        let _ = reply.send(tail);
    }
    while let Some(chunk) = read(&mut pipe).await {
        write(chunk).await;
    }
}

/// The next bytes, or `None` at the end. It is safe to cancel.
async fn read(pipe: &mut pipe::Receiver) -> Option<Vec<u8>> {
    pipe.readable().await.ok()?;
    let mut chunk = Vec::with_capacity(CHUNK_BYTES_MAX);
    (pipe.read_buf(&mut chunk).await.ok()? > 0).then_some(chunk)
}

/// The bytes that are in the pipe now. The runtime may not have noticed them yet, so this asks the system.
fn read_buffered(pipe: &pipe::Receiver) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; rustix::io::ioctl_fionread(pipe)? as usize];
    let count = rustix::io::read(pipe, &mut bytes[..])?;
    bytes.truncate(count);
    Ok(bytes)
}

/// Writes to the worker's standard error, and returns true if that has succeeded.
#[expect(clippy::disallowed_methods, reason = "a slow reader must hold up only the command, not the renewals of locks")]
async fn write(chunk: Vec<u8>) -> bool {
    matches!(tokio::task::spawn_blocking(move || io::stderr().write_all(&chunk)).await, Ok(Ok(())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reason(bytes: &[u8]) -> String {
        Tail { bytes: bytes.to_vec(), is_unsent: false }.reason("exit code 1")
    }

    #[test]
    fn a_reason_is_the_cause_and_the_text() {
        assert_eq!(reason(b" \n"), "exit code 1");
        assert_eq!(reason(b"no \xff\nfile\n"), "exit code 1: no \u{fffd}\nfile");
    }

    #[test]
    fn only_the_last_line_sets_a_delay() {
        let delay = |text: &str| Tail { bytes: text.into(), is_unsent: false }.retry_after_ms();
        assert_eq!(delay("busy\nottla-retry-after: 30s\n"), Some(30_000));
        assert_eq!(["ottla-retry-after: 30s\nbusy", "ottla-retry-after: soon", ""].map(delay), [None; 3]);
    }

    #[test]
    fn a_long_text_loses_its_beginning() {
        let reason = reason(("ä".repeat(NOTE_BYTES_MAX) + "end\n").as_bytes());
        assert_eq!(reason, format!("exit code 1: …{}end", "ä".repeat(2038)));
        assert_eq!(reason.len(), NOTE_BYTES_MAX - 1);
    }
}
