//! [`DataThreads`]: the threads that serve connections, as many as there are cores, each with a runtime of its own.
//!
//! They are not one runtime with several threads, because that moves a task to whichever thread polls the sockets next, often in the middle
//! of a frame. A megabyte that one core received is then checked and copied by another, which costs a fifth more CPU.

use std::fmt;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use anyhow::Context;
use tokio::runtime::{Builder, Handle};
use tokio::sync::watch;

/// Running threads. They end when this value is stopped or dropped.
pub struct DataThreads {
    handles: Arc<[Handle]>,
    running: watch::Sender<()>,
    /// Each thread holds a clone of the sender.
    alive: Arc<mpsc::SyncSender<()>>,
    /// Disconnected once the last thread is gone.
    gone: mpsc::Receiver<()>,
}

/// Starts a runtime for a service that may never be used. The argument is the name of its thread.
#[derive(Clone)]
pub struct RuntimeStarter(Arc<StartRuntime>);

type StartRuntime = dyn Fn(&str) -> anyhow::Result<Handle> + Send + Sync;

impl RuntimeStarter {
    /// A starter that always returns `runtime`, for a node without threads of its own.
    pub fn of(runtime: Handle) -> RuntimeStarter {
        RuntimeStarter(Arc::new(move |_| Ok(runtime.clone())))
    }

    pub(crate) fn start(&self, name: &str) -> anyhow::Result<Handle> {
        (self.0)(name)
    }
}

impl fmt::Debug for RuntimeStarter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RuntimeStarter")
    }
}

impl DataThreads {
    /// Starts a thread for each core. Errors: the system gives no thread, or no epoll.
    pub fn start() -> anyhow::Result<DataThreads> {
        let count = thread::available_parallelism().map_or(1, usize::from);
        let (running, stopped) = watch::channel(());
        let (alive, gone) = mpsc::sync_channel(0);
        let start = |number| run(&format!("ottla-data-{number}"), stopped.clone(), alive.clone());
        let handles = (0..count).map(start).collect::<anyhow::Result<_>>()?;
        Ok(DataThreads { handles, running, alive: Arc::new(alive), gone })
    }

    /// Starts further threads, which end with these.
    pub fn starter(&self) -> RuntimeStarter {
        let (stopped, alive) = (self.running.subscribe(), Arc::downgrade(&self.alive));
        RuntimeStarter(Arc::new(move |name| {
            let alive = alive.upgrade().context("the node is shutting down")?;
            run(name, stopped.clone(), mpsc::SyncSender::clone(&alive))
        }))
    }

    /// The threads' runtimes.
    pub fn handles(&self) -> Arc<[Handle]> {
        self.handles.clone()
    }

    /// Ends the threads, with the tasks that still run on them. A thread that does not end within `grace`, because a disk blocks it, is
    /// left behind; the result is then false.
    #[must_use]
    pub fn stop(self, grace: Duration) -> bool {
        drop((self.running, self.alive));
        // Nothing is ever sent, so the error tells whether the threads have ended or the time is up.
        self.gone.recv_timeout(grace) == Err(mpsc::RecvTimeoutError::Disconnected)
    }
}

fn run(name: &str, mut stopped: watch::Receiver<()>, alive: mpsc::SyncSender<()>) -> anyhow::Result<Handle> {
    let runtime = Builder::new_current_thread().enable_all().build().context("start a runtime")?;
    let (handle, thread) = (runtime.handle().clone(), thread::Builder::new().name(name.to_owned()));
    #[expect(clippy::disallowed_methods, reason = "a runtime of one thread is driven by that thread")]
    let started = thread.spawn(move || {
        // Nothing is ever sent: this resolves when the sender is dropped.
        let _ = runtime.block_on(stopped.changed());
        drop(runtime);
        drop(alive);
    });
    started.map(|_| handle).context("start a thread")
}
