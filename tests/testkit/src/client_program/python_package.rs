//! [`PythonPackage`]: the package `ottla` for Python, installed from a wheel, and the program that runs Celery on it.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};

use super::install::KIND;
use crate::build::workspace_dir;
use crate::home::{Home, run, text_files};
use crate::{binary, free_port};

const PACKAGE: &str = "packaging/python";
const PROGRAM: &str = "tests/clients/celery";

/// Three for each of three nodes.
const PORTS: usize = 9;

/// The time limit of a scenario. Each of its waits has a shorter one, and a better message.
const LIMIT_SECONDS: &str = "300";

/// A copy of the package and of its program that has passed the linter and the type checker.
#[derive(Debug)]
pub struct PythonPackage {
    home: PathBuf,
}

impl PythonPackage {
    /// Checks, builds and installs it, unless that was done for the same sources.
    pub fn install() -> Result<PythonPackage> {
        let (home, mut files) = (Home::new(KIND, "python-package"), Vec::new());
        for folder in [PACKAGE, PROGRAM] {
            let found = text_files(&workspace_dir().join(folder), &["md", "py", "sh", "toml", "txt", "typed"])?;
            files.extend(found.into_iter().map(|(path, text)| (Path::new(folder).join(path), text)));
        }
        let program = home.path.join(PROGRAM);
        let install = || {
            home.copy(&files)?;
            home.python_packages(&program.join("requirements.txt"))?;
            // The script builds and installs the wheel with the environment's own pip.
            run(home.pip()?.args(["install", "pip"]))?;
            run(Command::new("sh").arg(program.join("install.sh")).args(["venv", PACKAGE]).current_dir(&home.path))
        };
        home.install(&files, install).with_context(|| format!("install {PACKAGE}"))?;
        Ok(PythonPackage { home: home.path })
    }

    /// Runs the package's own tests. Errors: one fails; the error contains their output.
    pub fn run_unit_tests(&self) -> Result<()> {
        run(self.python().args(["-m", "unittest", "discover", "-s"]).arg(self.home.join(PACKAGE).join("tests")))
    }

    /// Runs a scenario of the program, which starts its own nodes. Errors: it fails; the error contains the ends of their logs.
    pub fn run_scenario(&self, scenario: &str) -> Result<()> {
        let ports = (0..PORTS).map(|_| free_port().map(|port| port.to_string())).collect::<Result<Vec<_>>>()?;
        run(self.python().arg(self.home.join(PROGRAM).join("program.py")).arg(scenario).arg(binary()).args(ports))
    }

    /// The command that runs `load.py`, for the benchmark.
    pub fn load(&self) -> Command {
        let mut command = Command::new(self.home.join("venv/bin/python"));
        command.arg(self.home.join(PROGRAM).join("load.py"));
        command
    }

    /// At its limit, `timeout` also kills the nodes and the workers, which are in its process group.
    fn python(&self) -> Command {
        let mut command = Command::new("timeout");
        command.args(["--signal=KILL", LIMIT_SECONDS]).arg(self.home.join("venv/bin/python"));
        command
    }
}
