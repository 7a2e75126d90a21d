//! [`NodeLog`]: the warnings and errors that the nodes of a world log.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use tracing::Dispatch;
use tracing::subscriber::{DefaultGuard, NoSubscriber};

/// The lines that are logged on this thread while it lives.
pub(crate) struct NodeLog {
    writer: Writer,
    _default: DefaultGuard,
    /// While a process has a single subscriber, `tracing` lets any thread without one disable a message for all.
    _second: Dispatch,
}

#[derive(Clone)]
struct Writer {
    lines: Arc<Mutex<Vec<String>>>,
    prints: bool,
}

impl NodeLog {
    /// With `prints`, lines of all levels are printed too.
    pub(crate) fn capture(prints: bool) -> NodeLog {
        let second = Dispatch::new(NoSubscriber::new());
        let writer = Writer { lines: Arc::default(), prints };
        let filter = if prints { "debug,openraft=off" } else { "warn,openraft=off" };
        let shared = writer.clone();
        let format = tracing_subscriber::fmt().without_time().with_ansi(false).with_env_filter(filter);
        let default = tracing::subscriber::set_default(format.with_writer(move || shared.clone()).finish());
        NodeLog { writer, _default: default, _second: second }
    }

    /// The number of lines so far.
    pub(crate) fn line_count(&self) -> usize {
        self.writer.lines.lock().len()
    }

    /// True if a line from the one with the number `first` on contains all of `words`.
    pub(crate) fn has(&self, first: usize, words: &[&str]) -> bool {
        self.writer.lines.lock()[first..].iter().any(|line| words.iter().all(|word| line.contains(word)))
    }
}

impl io::Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let line = String::from_utf8_lossy(bytes);
        if self.prints {
            print!("{line}");
        }
        if line.starts_with("ERROR") || line.starts_with(" WARN") {
            self.lines.lock().push(line.into_owned());
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
