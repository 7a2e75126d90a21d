//! [`Relay`]: a process of `ottla outbox run`.
#![expect(clippy::disallowed_methods, reason = "a test reads what the process under test wrote")]

use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::NamedTempFile;
use testkit::{Launcher, Page, wait};

/// Settings with which a node creates its internal topics quickly, and allows short sessions.
pub(super) const QUICK: [(&str, u32); 3] = [
    ("offsets.topic.num.partitions", 3),
    ("transaction.state.log.num.partitions", 3),
    ("group.min.session.timeout.ms", 1000),
];

/// Dropping it kills the process; in a failing test, its log is printed.
pub(crate) struct Relay {
    child: Child,
    log: NamedTempFile,
}

/// A node with the [`QUICK`] settings.
pub(super) fn node() -> Launcher {
    QUICK.into_iter().fold(Launcher::default(), |launcher, (name, value)| launcher.setting(name, value))
}

impl Relay {
    pub(crate) fn start(url: &str, bootstrap: &str, options: &[&str]) -> Result<Relay> {
        Relay::start_with(&[], url, bootstrap, options)
    }

    /// Starts a relay whose environment has only `variables`.
    pub(super) fn start_with(
        variables: &[(&str, &str)],
        url: &str,
        bootstrap: &str,
        options: &[&str],
    ) -> Result<Relay> {
        let (log, mut command) = (NamedTempFile::new()?, Command::new(testkit::binary()));
        command.args(["outbox", "run", url, "--bootstrap-server", bootstrap, "--metrics", "0"]).args(options);
        command.env_clear().envs(variables.iter().copied()).stdin(Stdio::null()).stderr(log.as_file().try_clone()?);
        Ok(Relay { child: command.spawn()?, log })
    }

    pub(super) fn pid(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(self.log.path()).expect("the file is there")).into_owned()
    }

    /// Waits for a line with `words`, and returns the rest of it.
    #[track_caller]
    pub(super) fn wait_for(&self, words: &str) -> String {
        wait::until(words, || Some(self.log().split_once(words)?.1.split_once('\n')?.0.to_owned()))
    }

    /// The value of `ottla_outbox_NAME`.
    pub(super) fn metric(&self, name: &str) -> Result<f64> {
        let address: SocketAddr = self.wait_for("serving http://").trim_end_matches("/metrics").parse()?;
        let (page, start) = (Page::get(address, "/metrics")?.body, format!("ottla_outbox_{name} "));
        Ok(page
            .lines()
            .find_map(|line| line.strip_prefix(&start))
            .with_context(|| format!("no {name} in {page}"))?
            .parse()?)
    }

    #[track_caller]
    pub(super) fn wait_for_metric(&self, name: &str, is_expected: impl Fn(f64) -> bool) {
        wait::until(name, || {
            let is_met = self.metric(name).is_ok_and(&is_expected);
            wait::observe(Duration::from_millis(20), || is_met.then_some(()))
        });
    }

    pub(super) fn signal(&self, signal: Signal) -> Result<()> {
        Ok(kill_process(Pid::from_child(&self.child), signal)?)
    }

    /// Stops it with SIGTERM, and returns its log. Errors: it does not exit with 0.
    pub(super) fn stop(self) -> Result<String> {
        self.signal(Signal::TERM)?;
        self.end(0)
    }

    /// Waits until it exits with `code`, and returns its log.
    pub(super) fn end(mut self, code: i32) -> Result<String> {
        let status = wait::until("the relay exits", || self.child.try_wait().expect("it is a child"));
        ensure!(status.code() == Some(code), "the relay ended with {status}:\n{}", self.log());
        Ok(self.log())
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!("--- log of relay {}\n{}", self.child.id(), self.log());
        }
    }
}
