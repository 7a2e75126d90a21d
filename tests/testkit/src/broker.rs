//! [`Broker`]: the real binary as a process.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use rustix::process::{Pid, Resource, Rlimit, Signal, WaitId, WaitIdOptions};
use rustix::process::{getrlimit, kill_process, setrlimit, waitid};
use tempfile::TempDir;

use crate::{Client, RespClient, binary, free_port, wait};

/// Time limit for a stop after SIGTERM: Docker kills after ten seconds.
const STOP_LIMIT: Duration = Duration::from_secs(10);

/// A line of bash that closes all descriptors but the standard streams. librdkafka does not close its pipes on exec, so a process inherits
/// dozens from the clients of other tests, and they would count towards its limit.
const CLOSE_INHERITED_FILES: &str = "for fd in /proc/$$/fd/*; do fd=${fd##*/}; ((fd > 2)) && exec {fd}>&-; done";

/// The command line, environment and folders with which a broker is started.
#[derive(Debug, Default, Clone)]
pub struct Launcher {
    name: Option<String>,
    binary: Option<PathBuf>,
    prefix: Vec<String>,
    settings: Vec<(String, String)>,
    variables: Vec<(String, String)>,
    data_dir: Option<PathBuf>,
    address: Option<SocketAddr>,
    open_files_max: Option<u32>,
    admin_port: Option<u16>,
    redis_port: Option<u16>,
    registry_port: Option<u16>,
}

impl Launcher {
    /// Names the broker in messages. The default is "the broker".
    #[must_use]
    pub fn name(mut self, name: &str) -> Self {
        self.name = Some(name.into());
        self
    }

    /// Starts the binary through another command, which `prefix` names with its arguments, and which must become the binary's process.
    #[must_use]
    pub fn started_by(mut self, prefix: Vec<String>) -> Self {
        self.prefix = prefix;
        self
    }

    /// Runs the binary at `path` instead of the one that [`binary`] names.
    #[must_use]
    pub fn binary(mut self, path: &Path) -> Self {
        self.binary = Some(path.into());
        self
    }

    /// Adds the setting, as `--override name=value` does.
    #[must_use]
    pub fn setting(mut self, name: &str, value: impl ToString) -> Self {
        self.settings.push((name.into(), value.to_string()));
        self
    }

    /// Adds settings that are written as `name=value`.
    #[must_use]
    pub fn settings(self, lines: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        lines.into_iter().fold(self, |launcher, line| {
            let (name, value) = line.as_ref().split_once('=').expect("a setting has a value");
            launcher.setting(name, value)
        })
    }

    /// Sets an environment variable of the process.
    #[must_use]
    pub fn variable(mut self, name: &str, value: &str) -> Self {
        self.variables.push((name.into(), value.into()));
        self
    }

    /// Keeps the data in `dir`, which outlives the broker. The default is a folder that is deleted with the broker.
    #[must_use]
    pub fn data_dir(mut self, dir: &Path) -> Self {
        self.data_dir = Some(dir.into());
        self
    }

    /// Has the broker listen at `address` instead of at a free port of 127.0.0.1.
    #[must_use]
    pub fn listen_at(mut self, address: SocketAddr) -> Self {
        self.address = Some(address);
        self
    }

    /// Limits the number of files that the process may have open, as `ulimit -n` does. It inherits none but the standard streams.
    #[must_use]
    pub fn open_files_max(mut self, files: u32) -> Self {
        self.open_files_max = Some(files);
        self
    }

    /// Serves the admin pages on a free port. The default is to serve none, because brokers that run side by side would fight for the
    /// default port.
    pub fn admin(mut self) -> Result<Self> {
        self.admin_port = Some(free_port()?);
        Ok(self)
    }

    /// Serves Redis' protocol on a free port of 127.0.0.1.
    pub fn redis(mut self) -> Result<Self> {
        self.redis_port = Some(free_port()?);
        Ok(self)
    }

    /// Serves the schema registry on a free port of 127.0.0.1.
    pub fn registry(mut self) -> Result<Self> {
        self.registry_port = Some(free_port()?);
        Ok(self)
    }

    /// Starts the binary and waits until it answers ApiVersions.
    pub fn start(self) -> Result<Broker> {
        let mut broker = self.spawn()?;
        broker.wait_until_ready()?;
        Ok(broker)
    }

    /// Starts the binary without waiting until it is ready.
    pub fn spawn(self) -> Result<Broker> {
        // Tests that run side by side hold thousands of connections.
        let maximum = getrlimit(Resource::Nofile).maximum;
        setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).context("raise the limit on open files")?;
        let folder = tempfile::tempdir().context("make a folder for the broker")?;
        let data_dir = self.data_dir.clone().unwrap_or_else(|| folder.path().join("data"));
        let address = match self.address {
            Some(address) => address,
            None => (Ipv4Addr::LOCALHOST, free_port()?).into(),
        };
        let mut broker = Broker { launcher: self, folder, data_dir, address, child: None, started: wait::now() };
        broker.spawn()?;
        Ok(broker)
    }

    fn command(&self, data_dir: &Path, address: SocketAddr) -> Command {
        let mut words: Vec<OsString> = self.prefix.iter().map(OsString::from).collect();
        if let Some(files) = self.open_files_max {
            let script = format!("{CLOSE_INHERITED_FILES}; ulimit -n {files} && exec \"$0\" \"$@\"");
            words.extend(["bash", "-c", &script].map(OsString::from));
        }
        words.push(self.binary.clone().unwrap_or_else(binary).into());
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]);
        // Settings in the environment of the test runner must not reach the broker.
        let is_setting = |name: &OsString| name.as_encoded_bytes().starts_with(b"KAFKA_") || name == "CLUSTER_ID";
        for name in std::env::vars_os().map(|(name, _)| name).filter(is_setting) {
            command.env_remove(name);
        }
        command.envs(self.variables.iter().map(|(name, value)| (name, value)));
        command.arg("start").args(self.overrides(data_dir, address));
        command.args(self.redis_port.map(|port| format!("--redis=127.0.0.1:{port}")));
        command.args(self.registry_port.map(|port| format!("--registry=127.0.0.1:{port}")));
        command
    }

    /// The broker's settings, as arguments of the command line.
    fn overrides(&self, data_dir: &Path, address: SocketAddr) -> Vec<String> {
        let admin_listeners = self.admin_port.map(|port| format!("http://127.0.0.1:{port}"));
        let own = [
            ("listeners", format!("PLAINTEXT://{address}")),
            ("admin.listeners", admin_listeners.unwrap_or_default()),
            ("log.dirs", data_dir.display().to_string()),
        ];
        let own = own.into_iter().map(|(name, value)| format!("{name}={value}"));
        let given = self.settings.iter().map(|(name, value)| format!("{name}={value}"));
        own.chain(given).flat_map(|setting| ["--override".to_owned(), setting]).collect()
    }
}

/// A broker that runs, or that was stopped or killed and can be started again with the same port and folder. Dropping it kills the process;
/// in a failing test, its log is printed. The error of a start, stop or kill that fails contains the log too.
#[derive(Debug)]
pub struct Broker {
    launcher: Launcher,
    folder: TempDir,
    data_dir: PathBuf,
    address: SocketAddr,
    child: Option<Child>,
    started: Instant,
}

impl Broker {
    /// Starts a broker with the default settings and waits until it answers.
    pub fn start_default() -> Result<Self> {
        Launcher::default().start()
    }

    /// The address for clients.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The address of the admin pages. Panics unless the broker was launched with [`Launcher::admin`].
    pub fn admin_address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.launcher.admin_port.expect("the launcher was told")).into()
    }

    /// The address for Redis' clients. Panics unless the broker was launched with [`Launcher::redis`].
    pub fn redis_address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.launcher.redis_port.expect("the launcher was told")).into()
    }

    /// The address of the schema registry. Panics unless the broker was launched with [`Launcher::registry`].
    pub fn registry_address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.launcher.registry_port.expect("the launcher was told")).into()
    }

    /// Opens a connection to [`Broker::redis_address`].
    pub fn redis_client(&self) -> Result<RespClient> {
        RespClient::connect(self.redis_address())
    }

    /// The address for clients, in the form of `bootstrap.servers`.
    pub fn bootstrap(&self) -> String {
        self.address().to_string()
    }

    /// The log directory.
    pub fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// The settings, as arguments for commands that take the configuration of a stopped node.
    pub fn overrides(&self) -> Vec<String> {
        self.launcher.overrides(&self.data_dir, self.address)
    }

    /// Deletes the log directory, as if its disk were replaced by an empty one. Errors: the broker runs, or there is no such folder.
    #[expect(clippy::disallowed_methods, reason = "the folder of a process under test, outside of any simulation")]
    pub fn delete_data(&self) -> Result<()> {
        ensure!(self.child.is_none(), "{} still runs", self.name());
        fs::remove_dir_all(&self.data_dir).with_context(|| format!("delete {}", self.data_dir.display()))
    }

    /// The process id. Panics if the broker is not running.
    pub fn pid(&self) -> u32 {
        self.child.as_ref().expect("the broker runs").id()
    }

    /// The time at which the process was last started.
    pub fn started(&self) -> Instant {
        self.started
    }

    /// Opens a connection to the broker.
    pub fn client(&self) -> Result<Client> {
        Client::connect(self.address())
    }

    /// True if the process is still running.
    pub fn is_running(&mut self) -> bool {
        self.child.as_mut().is_some_and(|child| matches!(child.try_wait(), Ok(None)))
    }

    /// Waits until the log has `text`, and returns all of the log. A running broker may answer a client before it logs what it did.
    #[track_caller]
    pub fn wait_for_log(&self, text: &str) -> String {
        wait::until(&format!("the log has {text:?}"), || Some(self.stderr()).filter(|log| log.contains(text)))
    }

    /// Standard error of all runs of this broker, so far.
    #[expect(clippy::disallowed_methods, reason = "a test reads what the process under test wrote")]
    pub fn stderr(&self) -> String {
        let written = fs::read(self.stderr_path());
        written.map_or_else(|error| error.to_string(), |text| String::from_utf8_lossy(&text).into_owned())
    }

    /// The name in messages.
    fn name(&self) -> &str {
        self.launcher.name.as_deref().unwrap_or("the broker")
    }

    /// The log with a heading, for people who look into a failure.
    pub(crate) fn log(&self) -> String {
        format!("--- log of {}\n{}--- end of the log of {0}", self.name(), self.stderr())
    }

    /// Has the next start run the binary under test, whichever ran before.
    pub fn upgrade(&mut self) {
        self.launcher.binary = None;
    }

    /// Has the next start run `binary`.
    pub fn downgrade(&mut self, binary: &Path) {
        self.launcher.binary = Some(binary.to_owned());
    }

    /// Starts the process and waits until it answers ApiVersions.
    pub fn start(&mut self) -> Result<()> {
        self.spawn()?;
        self.wait_until_ready()
    }

    /// Starts the process without waiting until it is ready.
    pub fn spawn(&mut self) -> Result<()> {
        ensure!(!self.is_running(), "{} runs already", self.name());
        let stderr = append_to(&self.stderr_path()).context("open a file for the broker's standard error")?;
        let mut command = self.launcher.command(&self.data_dir, self.address);
        command.stdin(Stdio::null()).stdout(stderr.try_clone()?).stderr(stderr).current_dir(self.folder.path());
        self.started = wait::now();
        let child = command.spawn().with_context(|| format!("run {command:?}"))?;
        self.child = Some(child);
        Ok(())
    }

    /// Waits until the broker answers ApiVersions. Errors: the process has ended, or [`wait::TIMEOUT`] has passed.
    pub fn wait_until_ready(&mut self) -> Result<()> {
        let address = self.address();
        let answered = wait::for_up_to(wait::TIMEOUT, || {
            if !self.is_running() {
                return Some(false);
            }
            let mut client = Client::connect(address).ok()?;
            client.api_versions().ok().map(|_| true)
        });
        match answered {
            Some(true) => Ok(()),
            Some(false) => bail!("{} ended while starting\n{}", self.name(), self.log()),
            None => bail!("{} does not answer\n{}", self.name(), self.log()),
        }
    }

    /// Stops the process with SIGTERM, as an operator does. Errors: it does not exit successfully, or not in time: see `STOP_LIMIT`.
    pub fn stop(&mut self) -> Result<()> {
        self.signal(Signal::TERM)?;
        let limit = crate::proof::limit(STOP_LIMIT);
        let Some(status) = self.reap(limit) else {
            bail!("{} is still there {limit:?} after SIGTERM\n{}", self.name(), self.log());
        };
        ensure!(status.success(), "{} ended with {status} after SIGTERM\n{}", self.name(), self.log());
        Ok(())
    }

    /// Kills the process as `kill -9` does, and waits until it is gone. Errors: it had already ended by itself.
    pub fn kill(&mut self) -> Result<()> {
        self.signal(Signal::KILL)?;
        let status = self.reap(wait::TIMEOUT).context("still there after SIGKILL")?;
        ensure!(status.signal() == Some(9), "{} had ended by itself, with {status}\n{}", self.name(), self.log());
        Ok(())
    }

    /// Suspends the process until [`Broker::resume`], which looks to clients like a machine that swaps. Requests sent meanwhile wait in its
    /// sockets.
    pub fn pause(&self) -> Result<()> {
        self.signal(Signal::STOP)?;
        // On a busy machine some threads go on for a while after the signal, and would still answer.
        let halted = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        waitid(WaitId::Pid(self.process_id()), halted).map(drop).context("wait until the broker is suspended")
    }

    /// Resumes the process after [`Broker::pause`].
    pub fn resume(&self) -> Result<()> {
        self.signal(Signal::CONT)
    }

    fn signal(&self, signal: Signal) -> Result<()> {
        kill_process(self.process_id(), signal).context("signal the broker")
    }

    fn process_id(&self) -> Pid {
        i32::try_from(self.pid()).ok().and_then(Pid::from_raw).expect("a child has a positive id")
    }

    fn reap(&mut self, limit: Duration) -> Option<ExitStatus> {
        let child = self.child.as_mut()?;
        let status = wait::for_up_to(limit, || child.try_wait().ok().flatten())?;
        self.child = None;
        Some(status)
    }

    fn stderr_path(&self) -> PathBuf {
        self.folder.path().join("stderr")
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            // The process may have ended by itself; then there is nothing to kill.
            let _ = child.kill();
            let _ = child.wait();
        }
        if thread::panicking() {
            eprintln!("{}", self.log());
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "the process under test writes to a file that the test reads")]
fn append_to(path: &Path) -> io::Result<File> {
    File::options().create(true).append(true).open(path)
}
