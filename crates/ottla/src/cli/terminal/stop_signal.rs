//! [`StopSignal`]: SIGINT, SIGTERM and SIGHUP, for commands that have something to do before they end.
#![expect(clippy::disallowed_methods, reason = "reads the kernel's own words under /proc, no file of a log")]

use std::fs;
use std::future::pending;

use anyhow::Context;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// The signals that ask the process to end. Once this value exists, none of them ends the process by itself.
pub(in crate::cli) struct StopSignal {
    terminate: Signal,
    interrupt: Signal,
    /// SIGHUP, which says that the terminal was closed. `None` if the process ignores it.
    hang_up: Option<Signal>,
}

impl StopSignal {
    /// Starts to listen.
    pub(in crate::cli) fn listen() -> anyhow::Result<StopSignal> {
        let terminate = signal(SignalKind::terminate()).context("listen for SIGTERM")?;
        let interrupt = signal(SignalKind::interrupt()).context("listen for SIGINT")?;
        // Listening for a signal would end its being ignored, and a process that `nohup` started has to outlive the terminal.
        let hang_up = match ignores_hang_up() {
            true => None,
            false => Some(signal(SignalKind::hangup()).context("listen for SIGHUP")?),
        };
        Ok(StopSignal { terminate, interrupt, hang_up })
    }

    /// Waits for the next signal.
    pub(in crate::cli) async fn received(&mut self) {
        let hung_up = async {
            match &mut self.hang_up {
                Some(hang_up) => hang_up.recv().await,
                None => pending().await,
            }
        };
        tokio::select! {
            biased;
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
            _ = hung_up => {}
        }
    }
}

/// Returns true if the process ignores SIGHUP. Only Linux shows that. Elsewhere the answer is true, so that the signal keeps the effect
/// that it had.
fn ignores_hang_up() -> bool {
    fs::read_to_string("/proc/self/status")
        .ok()
        .and_then(|status| ignored_signals(&status))
        .is_none_or(|ignored| ignored & 1 != 0)
}

/// The ignored signals, of which SIGHUP is the lowest bit, from `/proc/self/status` (proc(5)).
fn ignored_signals(status: &str) -> Option<u64> {
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    u64::from_str_radix(mask.trim(), 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignored_signals_are_read_from_the_kernels_words() {
        let status = "Name:\tottla\nSigBlk:\t0000000000000001\nSigIgn:\t0000000000001001\nSigCgt:\t0000000000000000\n";
        assert_eq!(ignored_signals(status), Some(0x1001));
        assert_eq!(ignored_signals("Name:\tottla\n"), None);
    }
}
