//! [`Postgres`]: a server from Debian's packages, on a free port of 127.0.0.1 and in a temporary directory.
#![expect(clippy::disallowed_methods, reason = "the files of a server under test, outside of any simulation")]

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Signal, geteuid, kill_process};
use tempfile::TempDir;
use testkit::{OttlaCli, free_port, proof, wait};

/// Has a directory for each major version.
const INSTALLED: &str = "/usr/lib/postgresql";

/// Pause between two runs of psql that wait for a result.
const QUERY_INTERVAL: Duration = Duration::from_millis(50);

/// Its superuser `postgres` needs no password. Dropping it ends the server; in a failing test, its log is printed.
pub(crate) struct Postgres {
    pub(super) programs: PathBuf,
    pub(super) port: u16,
    directory: TempDir,
    /// The user and group of the server if the test runs as root, which the server does not.
    owner: Option<(u32, u32)>,
    server: Option<Child>,
}

impl Postgres {
    pub(super) fn start_default() -> Result<Postgres> {
        let mut postgres = Postgres::create()?;
        postgres.start()?;
        Ok(postgres)
    }

    /// A server with the table that `ottla outbox init` prints.
    pub(crate) fn with_outbox() -> Result<Postgres> {
        let postgres = Postgres::start_default()?;
        postgres.sql(&OttlaCli::offline().run(&["outbox", "init"], b"")?)?;
        Ok(postgres)
    }

    /// A server that has yet to be started.
    pub(super) fn create() -> Result<Postgres> {
        let versions = fs::read_dir(INSTALLED).context("the package postgresql is not installed")?.flatten();
        let programs =
            versions.map(|version| version.path().join("bin")).filter(|it| it.join("postgres").exists()).max();
        let programs = programs.context("the package postgresql is not installed")?;
        let id = |option: &str| -> Result<u32> { Ok(output(Command::new("id").args([option, "postgres"]))?.parse()?) };
        let owner = if geteuid().is_root() { Some((id("-u")?, id("-g")?)) } else { None };
        // The server's user may not be able to enter TMPDIR.
        let postgres =
            Postgres { programs, port: free_port()?, directory: tempfile::tempdir_in("/tmp")?, owner, server: None };
        postgres.hand_over(postgres.directory())?;
        let options = ["--no-sync", "--auth=trust", "--username=postgres", "--encoding=UTF8", "--locale=C"];
        output(postgres.as_owner("initdb").args(options))?;
        let (port, sockets, syncs) = (postgres.port, postgres.directory().display(), proof::is_full_size());
        let settings = format!(
            "listen_addresses = '127.0.0.1'\nport = {port}\nunix_socket_directories = '{sockets}'\nfsync = {syncs}\n\
             max_prepared_transactions = 1\ninclude_if_exists = 'test.conf'\n"
        );
        postgres.write("postgresql.conf", settings.as_bytes())?;
        Ok(postgres)
    }

    /// The directory with the server's socket.
    pub(super) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Writes a file in the data directory. Settings go to `test.conf`.
    pub(super) fn write(&self, name: &str, content: &[u8]) -> Result<()> {
        let path = self.directory().join("data").join(name);
        fs::write(&path, content)?;
        fs::set_permissions(&path, Permissions::from_mode(0o600))?;
        self.hand_over(&path)
    }

    /// Starts the server, and waits until it has recovered.
    pub(super) fn start(&mut self) -> Result<()> {
        let log = File::options().create(true).append(true).open(self.directory().join("log"))?;
        self.server = Some(self.as_owner("postgres").stdout(log.try_clone()?).stderr(log).spawn()?);
        self.wait_for("SELECT 1", "1");
        Ok(())
    }

    /// Ends all processes of the server at once, without a checkpoint. The next start recovers as after a crash.
    pub(super) fn crash(&mut self) -> Result<()> {
        let Some(mut server) = self.server.take() else { return Ok(()) };
        kill_process(Pid::from_child(&server), Signal::QUIT)?;
        server.wait()?;
        Ok(())
    }

    /// The superuser's URL.
    pub(crate) fn url(&self) -> String {
        format!("postgres://postgres@127.0.0.1:{}/postgres", self.port)
    }

    /// One of PostgreSQL's clients, as the superuser.
    pub(super) fn client(&self, program: &str) -> Command {
        let mut command = Command::new(self.programs.join(program));
        command
            .env_clear()
            .env("PGHOST", self.directory())
            .env("PGPORT", self.port.to_string())
            .env("PGUSER", "postgres");
        command.env("PGCLIENTENCODING", "UTF8").stdin(Stdio::null());
        command
    }

    /// Runs `statements` in one transaction. Returns the rows, with `|` between their values.
    pub(crate) fn sql(&self, statements: &str) -> Result<String> {
        output(self.client("psql").args([
            "--no-psqlrc",
            "--quiet",
            "--no-align",
            "--tuples-only",
            "--command",
            statements,
        ]))
    }

    /// Waits until `query` returns `expected`.
    #[track_caller]
    pub(super) fn wait_for(&self, query: &str, expected: &str) {
        let is_met = || {
            let is_met = self.sql(query).is_ok_and(|rows| rows == expected);
            wait::observe(QUERY_INTERVAL, || is_met.then_some(()))
        };
        let found = wait::for_up_to(wait::TIMEOUT * 4, is_met);
        assert!(found.is_some(), "{query} returns {:?}, not {expected:?}", self.sql(query));
    }

    /// Waits until all rows of the table `outbox` are marked.
    #[track_caller]
    pub(super) fn wait_until_published(&self) {
        self.wait_for("SELECT EXISTS (SELECT FROM outbox WHERE published IS NOT TRUE)", "f");
    }

    /// Runs the statements that a message of the relay suggests, and returns their number.
    pub(super) fn follow(&self, advice: &str) -> Result<usize> {
        let statements: Vec<&str> =
            advice.lines().filter(|line| line.starts_with("    ALTER ") || line.starts_with("    CREATE ")).collect();
        self.sql(&statements.concat())?;
        Ok(statements.len())
    }

    fn as_owner(&self, program: &str) -> Command {
        let mut command = Command::new(self.programs.join(program));
        command
            .env_clear()
            .env("PGDATA", self.directory().join("data"))
            .current_dir(self.directory())
            .stdin(Stdio::null());
        if let Some((user, group)) = self.owner {
            command.uid(user).gid(group);
        }
        command
    }

    fn hand_over(&self, path: &Path) -> Result<()> {
        Ok(self.owner.map_or(Ok(()), |(user, group)| chown(path, Some(user), Some(group)))?)
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        let _ = self.crash();
        if std::thread::panicking() {
            eprintln!("--- PostgreSQL's log\n{}", fs::read_to_string(self.directory().join("log")).unwrap_or_default());
        }
    }
}

fn output(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("run {:?}", command.get_program()))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?.trim_end().to_owned())
}
