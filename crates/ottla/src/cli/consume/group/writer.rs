//! [`Writer`]: writes standard output on a thread of its own. The reader may block that thread for any time, and the member still sends its
//! heartbeats.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;

use ottla_base::{Lane, ThreadWorkers};
use ottla_net::offload;
use parking_lot::Mutex;

use super::pages::Page;
use super::written::WrittenOffsets;
use crate::cli::terminal::output::{check_reader_of_stdout, unread_of_stdout, write_to_stdout};

/// Writes one page after the other.
pub(super) struct Writer {
    workers: Arc<ThreadWorkers>,
    in_flight: Option<Pin<Box<dyn Future<Output = anyhow::Result<()>>>>>,
    written: Arc<Mutex<WrittenOffsets>>,
}

impl Writer {
    /// A writer that is writing nothing.
    pub(super) fn new() -> Writer {
        Writer { workers: Arc::new(ThreadWorkers::new(1)), in_flight: None, written: Arc::default() }
    }

    /// Begins to write a page. The page before it must be finished.
    pub(super) fn begin(&mut self, page: Page) {
        assert!(self.in_flight.is_none(), "one page is written after the other");
        let (workers, written) = (self.workers.clone(), self.written.clone());
        self.in_flight = Some(Box::pin(async move {
            // An empty page is not worth waking a thread for.
            if page.is_empty() {
                write(page, &written)
            } else {
                offload(&*workers, Lane::Background, move || write(page, &written)).await
            }
        }));
    }

    /// Waits until the page is written, if there is one. The future may be dropped, and the method called again. Errors: those of
    /// [`write_to_stdout`].
    pub(super) async fn finish(&mut self) -> anyhow::Result<()> {
        let Some(in_flight) = &mut self.in_flight else { return Ok(()) };
        let outcome = in_flight.as_mut().await;
        self.in_flight = None;
        outcome
    }

    /// Removes the next offsets behind what was written since the last call, even if its page is not finished.
    pub(super) fn take_offsets(&mut self) -> BTreeMap<i32, i64> {
        self.written.lock().take()
    }

    /// Forgets the offsets of the page that is being written: its partitions belong to other members now, so they must not be committed.
    pub(super) fn disown(&mut self) {
        self.written = Arc::default();
    }
}

/// Writes each record by itself, so that a reader that takes only one record does not get a whole page.
fn write(page: Page, written: &Mutex<WrittenOffsets>) -> anyhow::Result<()> {
    let rewind_unread = |_: &anyhow::Error| written.lock().rewind(unread_of_stdout());
    if page.is_empty() {
        check_reader_of_stdout().inspect_err(rewind_unread)?;
    }
    for (record, bytes) in page.records() {
        write_to_stdout(bytes).inspect_err(rewind_unread)?;
        written.lock().add(record);
    }
    written.lock().finish(page.positions);
    Ok(())
}
