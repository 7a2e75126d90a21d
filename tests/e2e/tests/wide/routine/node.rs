//! [`Node`]: a node whose configuration may change between its starts.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use testkit::{Broker, Launcher, free_port};

/// A node's own settings, and its process if it runs.
pub(super) struct Node {
    /// The directory that contains its log directories, and in which scripts run.
    pub(super) home: PathBuf,
    /// The entries of `log.dirs`, relative to `home`.
    pub(super) log_dirs: Vec<String>,
    pub(super) client_address: SocketAddr,
    /// `None` for a single node, and for one that is only a broker.
    pub(super) controller_address: Option<SocketAddr>,
    process: Option<Broker>,
    is_suspended: bool,
    ended_processes_log: String,
    judged_log_bytes: usize,
}

/// A free port of 127.0.0.1.
pub(super) fn free_address() -> Result<SocketAddr> {
    Ok((Ipv4Addr::LOCALHOST, free_port()?).into())
}

impl Node {
    /// A node that does not run yet. It creates its log directories itself.
    pub(super) fn new(home: PathBuf, log_dirs: &[&str], controller_address: Option<SocketAddr>) -> Result<Node> {
        Ok(Node {
            home,
            log_dirs: log_dirs.iter().copied().map(str::to_owned).collect(),
            client_address: free_address()?,
            controller_address,
            process: None,
            is_suspended: false,
            ended_processes_log: String::new(),
            judged_log_bytes: 0,
        })
    }

    /// The absolute paths of the log directories.
    pub(super) fn paths(&self) -> Vec<PathBuf> {
        self.log_dirs.iter().map(|name| self.home.join(name)).collect()
    }

    /// True if it has a process that is not suspended.
    pub(super) fn is_up(&self) -> bool {
        self.process.is_some() && !self.is_suspended
    }

    /// Starts the process with the node's own settings added to `launcher`, and does not wait for it.
    pub(super) fn spawn(&mut self, launcher: Launcher) -> Result<()> {
        let mut listeners = vec![format!("PLAINTEXT://{}", self.client_address)];
        listeners.extend(self.controller_address.map(|address| format!("CONTROLLER://{address}")));
        let paths = Vec::from_iter(self.paths().iter().map(|path| path.display().to_string()));

        let launcher = launcher
            .listen_at(self.client_address)
            .setting("listeners", listeners.join(","))
            .setting("log.dirs", paths.join(","))
            .variable("OTTLA_LOG_FORMAT", "json");
        self.process = Some(launcher.spawn()?);
        Ok(())
    }

    pub(super) fn wait_until_ready(&mut self) -> Result<()> {
        self.process.as_mut().context("the node does not run")?.wait_until_ready()
    }

    pub(super) fn stop(&mut self) -> Result<()> {
        self.end(Broker::stop)
    }

    pub(super) fn kill(&mut self) -> Result<()> {
        self.end(Broker::kill)
    }

    fn end(&mut self, end: fn(&mut Broker) -> Result<()>) -> Result<()> {
        let mut process = self.process.take().context("the node does not run")?;
        end(&mut process)?;
        self.ended_processes_log += &process.stderr();
        Ok(())
    }

    pub(super) fn suspend(&mut self) -> Result<()> {
        self.is_suspended = true;
        self.process.as_ref().context("the node does not run")?.pause()
    }

    pub(super) fn resume(&mut self) -> Result<()> {
        self.is_suspended = false;
        self.process.as_ref().context("the node does not run")?.resume()
    }

    /// Runs `script` in `home`. Errors: one of its commands has failed.
    pub(super) fn shell(&self, script: &str) -> Result<()> {
        let output = Command::new("bash").args(["-euc", script]).current_dir(&self.home).output()?;
        ensure!(output.status.success(), "`{script}` has failed: {}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    }

    /// The complete lines that its processes have logged, without those that were [marked](Node::mark_judged).
    pub(super) fn unjudged_log(&self) -> String {
        let running = self.process.as_ref().map(Broker::stderr).unwrap_or_default();
        let log = format!("{}{running}", self.ended_processes_log);
        let end = log.rfind('\n').map_or(0, |newline| newline + 1);
        log[self.judged_log_bytes..end].to_owned()
    }

    /// Leaves `log`, which [`Node::unjudged_log`] has returned, out of its later results.
    pub(super) fn mark_judged(&mut self, log: &str) {
        self.judged_log_bytes += log.len();
    }
}
