//! [`Running`]: the process of a command, which leads a process group of its own.

use std::io;
use std::process::{Child, ExitStatus};
use std::time::Duration;

use ottla_net::timer;
use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
use tokio::signal::unix::{SignalKind, signal};

/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(5);

/// The interval at which a terminated group is checked. No signal tells of the end of processes that are no children.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// A command that is killed with all its descendants if it is dropped before its end.
pub(super) struct Running(pub(super) Child);

impl Running {
    pub(super) async fn wait(&mut self) -> io::Result<ExitStatus> {
        let mut exits = signal(SignalKind::child())?;
        loop {
            if let Some(status) = self.0.try_wait()? {
                return Ok(status);
            }
            exits.recv().await;
        }
    }

    /// Ends the whole group: with SIGTERM, and with SIGKILL if any of it is left after [`GRACE`]. The process must not
    /// have been waited for, or else its id may be another's by now.
    pub(super) async fn terminate(&mut self) {
        let group = Pid::from_child(&self.0);
        let _ = kill_process_group(group, Signal::TERM);
        let ending = async {
            let _ = self.wait().await;
            // A shell ends at once, while its children may still clean up. The id stays taken until the last is gone.
            while test_kill_process_group(group).is_ok() {
                timer::sleep(CHECK_INTERVAL).await;
            }
        };
        if timer::timeout(GRACE, ending).await.is_err() {
            let _ = kill_process_group(group, Signal::KILL);
            // A process that waits for a hung disk outlasts even that, and must not keep its job for ever.
            let _ = timer::timeout(GRACE, self.wait()).await;
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Until the process is waited for, no other can have its id.
        if let Ok(None) = self.0.try_wait() {
            let _ = kill_process_group(Pid::from_child(&self.0), Signal::KILL);
        }
    }
}
