//! [`Engine`]: Docker's engine, for one test. It runs in the test's own network and in a process namespace of its own, so that neither
//! containers nor rules of the firewall are left behind, not even by a test that is killed.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;
use testkit::build::workspace_dir;
use testkit::{binary, wait};

/// Makes the loopback interface usable, and runs the engine until standard input is closed. The engine then ends the containers, and takes
/// back what it has mounted.
const RUN: &str = "ip link set lo up; dockerd \"$@\" & read end; kill $!; wait $!";

/// The health of a container. One without a check only prepares the others, and counts as healthy.
const HEALTH: &str = "{{if .State.Health}}{{.State.Health.Status}}{{else}}healthy{{end}}";

/// The folder that stands for the project's. `build: .` finds the binary under test there, and so compiles nothing.
const CONTEXT: &str = "project";

/// A running engine.
#[derive(Debug)]
pub(crate) struct Engine {
    folder: TempDir,
    process: Child,
}

impl Engine {
    /// Starts an engine. It has no image, unless `OTTLA_IMAGE` names a file that `docker save` has written.
    pub(crate) fn start() -> Result<Self> {
        let folder = tempfile::tempdir().context("make a folder for the engine")?;
        let path = |name: &str| folder.path().join(name);
        // The symbols are half of the binary, which the engine copies and hashes several times.
        run(Command::new("strip").arg("-o").arg(path("ottla")).arg(binary()))?;
        run(Command::new(workspace_dir().join("packaging/image/context.sh")).arg(path("ottla")).arg(path(CONTEXT)))?;
        let log = std::fs::File::create(path("log")).context("make the engine's log")?;
        let mut command = Command::new("unshare");
        command.args(["--pid", "--mount", "--mount-proc", "--fork", "sh", "-c", RUN, "dockerd"]);
        for (option, name) in [("--data-root", "data"), ("--exec-root", "exec"), ("--pidfile", "pid")] {
            command.arg(option).arg(path(name));
        }
        command.args(["--host", &socket(folder.path())]).stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log);
        let engine = Self { process: command.spawn().context("run unshare")?, folder };
        let version = wait::for_up_to(wait::TIMEOUT, || engine.docker(&["version"]).ok());
        let log = std::fs::read_to_string(engine.folder.path().join("log")).unwrap_or_default();
        ensure!(version.is_some(), "dockerd does not answer: {}", log.lines().last().unwrap_or("it said nothing"));
        if let Some(file) = std::env::var_os("OTTLA_IMAGE") {
            run(engine.command("docker").arg("load").arg("--input").arg(file))?;
        }
        Ok(engine)
    }

    /// Starts an engine that has the image under the name `tag`.
    pub(crate) fn with_image(tag: &str) -> Result<Self> {
        let engine = Self::start()?;
        run(engine
            .command("docker")
            .env("DOCKER_BUILDKIT", "0")
            .args(["build", "--tag", tag])
            .arg(engine.folder.path().join(CONTEXT)))?;
        Ok(engine)
    }

    /// Runs a client of the engine, and returns its output.
    pub(crate) fn run(&self, client: &mut Command) -> Result<String> {
        run(client.env("DOCKER_HOST", socket(self.folder.path())))
    }

    /// Runs `docker` and returns its output.
    pub(crate) fn docker(&self, arguments: &[&str]) -> Result<String> {
        run(self.command("docker").args(arguments))
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.env("DOCKER_HOST", socket(self.folder.path()));
        command
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        drop(self.process.stdin.take());
        let _ = self.process.wait();
    }
}

/// The services of compose files, which end with this value.
#[derive(Debug)]
pub(crate) struct Services<'a> {
    engine: &'a Engine,
    files: Vec<PathBuf>,
}

impl<'a> Services<'a> {
    /// Starts the services of `files` as `docker-compose up` does, and returns when all are healthy.
    pub(crate) fn up(engine: &'a Engine, files: Vec<PathBuf>, image: &str) -> Result<Self> {
        let services = Self { engine, files };
        run(services.compose().env("IMAGE", image).args(["up", "--detach"]))?;
        let containers = run(services.compose().args(["ps", "--quiet"]))?;
        for container in containers.lines() {
            let health = || engine.docker(&["inspect", "--format", HEALTH, container]);
            let is_healthy = wait::for_up_to(wait::TIMEOUT, || (health().ok()?.trim() == "healthy").then_some(()));
            ensure!(is_healthy.is_some(), "a container is {}:\n{}", health()?.trim(), services.logs()?);
        }
        Ok(services)
    }

    /// Runs a command in the container of `service`.
    pub(crate) fn execute(&self, service: &str, command: &str) -> Result<()> {
        run(self.compose().args(["exec", "-T", service, "sh", "-c", command])).map(drop)
    }

    /// Runs `commands` in `folder` on the host, where `docker-compose` means these services, and returns their output.
    pub(crate) fn shell(&self, folder: &Path, commands: &str) -> Result<String> {
        let mut shell = self.engine.command("sh");
        shell.env("COMPOSE_PROJECT_NAME", "test").env("COMPOSE_FILE", std::env::join_paths(&self.files)?);
        run(shell.current_dir(folder).args(["-ec", commands]))
    }

    /// Kills the container of `service`. Its address is gone then, and nothing there refuses a connection.
    pub(crate) fn kill(&self, service: &str) -> Result<()> {
        let container = run(self.compose().args(["ps", "--quiet", service]))?;
        self.engine.docker(&["kill", container.trim()]).map(drop)
    }

    /// Everything that the containers have logged.
    pub(crate) fn logs(&self) -> Result<String> {
        run(self.compose().args(["logs", "--no-color"]))
    }

    fn compose(&self) -> Command {
        let mut command = self.engine.command("docker-compose");
        command.arg("--project-name").arg("test");
        for file in &self.files {
            command.arg("--file").arg(file);
        }
        command.arg("--project-directory").arg(self.engine.folder.path().join(CONTEXT));
        // The variable has to be there for each command, whatever it says.
        command.env("IMAGE", "unknown");
        command
    }
}

impl Drop for Services<'_> {
    fn drop(&mut self) {
        let _ = run(self.compose().args(["down", "--volumes", "--timeout", "5"]));
    }
}

fn socket(folder: &Path) -> String {
    format!("unix://{}", folder.join("socket").display())
}

/// Runs `command` and returns its output. Errors: it failed; the error contains what it wrote to standard error.
fn run(command: &mut Command) -> Result<String> {
    wait::on_program_started();
    let output = command.stdin(Stdio::null()).output().with_context(|| format!("run {command:?}"))?;
    let words = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?}: {}\n{words}", output.status);
    String::from_utf8(output.stdout).context("it wrote no UTF-8")
}
