//! [`DataThreads`]: the threads that serve connections, as many as there are cores, each with a runtime of its own.
//!
//! They are not one runtime with several threads, because that moves a task to whichever thread polls the sockets next, often in the middle
//! of a frame. A megabyte that one core received is then checked and copied by another, which costs a fifth more CPU.

use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use anyhow::Context;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::watch;

/// Running threads. They end when this value is stopped or dropped.
pub struct DataThreads {
    handles: Arc<[Handle]>,
    running: watch::Sender<()>,
    /// Disconnected once the last thread is gone.
    gone: mpsc::Receiver<()>,
}

impl DataThreads {
    /// Starts a thread for each core. Errors: the system gives no thread, or no epoll.
    pub fn start() -> anyhow::Result<DataThreads> {
        let count = thread::available_parallelism().map_or(1, usize::from);
        let (running, stopped) = watch::channel(());
        let (alive, gone) = mpsc::sync_channel(0);
        let start = |number| {
            let runtime = Builder::new_current_thread().enable_all().build().context("start a runtime")?;
            let handle = runtime.handle().clone();
            run(number, runtime, stopped.clone(), alive.clone())?;
            Ok(handle)
        };
        let handles = (0..count).map(start).collect::<anyhow::Result<_>>()?;
        Ok(DataThreads { handles, running, gone })
    }

    /// The threads' runtimes.
    pub fn handles(&self) -> Arc<[Handle]> {
        self.handles.clone()
    }

    /// Ends the threads, with the tasks that still run on them. A thread that does not end within `grace`, because a disk blocks it, is
    /// left behind; the result is then false.
    #[must_use]
    pub fn stop(self, grace: Duration) -> bool {
        drop(self.running);
        // Nothing is ever sent, so the error tells whether the threads have ended or the time is up.
        self.gone.recv_timeout(grace) == Err(mpsc::RecvTimeoutError::Disconnected)
    }
}

fn run(
    number: usize,
    runtime: Runtime,
    mut stopped: watch::Receiver<()>,
    alive: mpsc::SyncSender<()>,
) -> anyhow::Result<()> {
    let thread = thread::Builder::new().name(format!("ottla-data-{number}"));
    #[expect(clippy::disallowed_methods, reason = "a runtime of one thread is driven by that thread")]
    let started = thread.spawn(move || {
        // Nothing is ever sent: this resolves when the sender is dropped.
        let _ = runtime.block_on(stopped.changed());
        drop(runtime);
        drop(alive);
    });
    started.map(drop).context("start a thread")
}
