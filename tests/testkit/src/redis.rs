//! [`Redis`]: the real Redis, which defines the replies that tests expect. micromamba installs it once into the target directory.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;

use crate::home::{Home, make_folder};
use crate::{RespClient, free_port, wait};

/// The version whose streams Ottla serves. Debian's is older.
const PACKAGE: &str = "redis-server=7.2.11";

/// A running Redis on a free port of 127.0.0.1. Dropping it kills the process.
#[derive(Debug)]
pub struct Redis {
    child: Child,
    address: SocketAddr,
    _folder: Option<TempDir>,
}

impl Redis {
    /// The command for `redis-server`, `redis-cli` or `redis-benchmark`, which are installed if necessary.
    pub fn program(name: &str) -> Result<Command> {
        Ok(Command::new(Home::new("redis", "server").conda_packages(&[PACKAGE], "Redis")?.join(name)))
    }

    /// Starts a Redis that stores nothing.
    pub fn start() -> Result<Redis> {
        let folder = tempfile::tempdir().context("make a folder for Redis")?;
        let mut redis = Redis::start_in(folder.path(), &[])?;
        redis._folder = Some(folder);
        Ok(redis)
    }

    /// Starts a Redis that syncs each write to `data` before it replies. It never rewrites its log, because the CPU time of the process
    /// that it forks for that would not be counted.
    pub fn start_durable(data: &Path) -> Result<Redis> {
        make_folder(data)?;
        Redis::start_in(data, &["--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0"])
    }

    fn start_in(folder: &Path, options: &[&str]) -> Result<Redis> {
        let (mut command, port) = (Redis::program("redis-server")?, free_port()?);
        // Redis checks the timeouts of blocked clients `hz` times a second.
        command.args(["--bind", "127.0.0.1", "--port", &port.to_string(), "--save", "", "--hz", "100"]).args(options);
        let child = command.current_dir(folder).stdin(Stdio::null()).stdout(Stdio::null()).spawn();
        let address = (Ipv4Addr::LOCALHOST, port).into();
        let redis = Redis { child: child.context("run redis-server")?, address, _folder: None };
        let is_ready = || redis.client().and_then(|mut client| client.run("PING")).is_ok();
        ensure!(wait::for_up_to(wait::TIMEOUT, || is_ready().then_some(())).is_some(), "Redis does not reply");
        Ok(redis)
    }

    /// The address for clients.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Opens a connection.
    pub fn client(&self) -> Result<RespClient> {
        RespClient::connect(self.address)
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        // The process may have ended by itself; then there is nothing to kill.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
