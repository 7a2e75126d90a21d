//! [`Example`]: the programs under `examples`.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};

use super::install::{KIND, Program, maven_project, npm_install_and_check};
use super::node_package::{self, NodePackage};
use crate::build::workspace_dir;
use crate::home::{Home, run, text_files};

/// The worker that sends welcome e-mails, in one language.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Example {
    /// On confluent-kafka.
    Python,
    /// On Apache Kafka's own client.
    Java,
    /// On the package of `packaging/node`.
    Node,
}

impl Example {
    /// Its folder.
    pub fn sources(self) -> PathBuf {
        workspace_dir().join("examples").join(self.name())
    }

    /// The command that runs it. It is installed first, if necessary, which also checks its types.
    pub fn command(self) -> Result<Command> {
        let (home, source) = (Home::new(KIND, &format!("example-{}", self.name())), self.sources());
        let program = match self {
            Self::Python => python(&home, self),
            Self::Java => maven_project(&home, &source, "Worker"),
            Self::Node => node(&home, self),
        };
        Ok(program.with_context(|| format!("install examples/{}", self.name()))?.command())
    }

    fn name(self) -> &'static str {
        match self {
            Self::Python => "python",
            Self::Java => "java",
            Self::Node => "node",
        }
    }
}

fn python(home: &Home, example: Example) -> Result<Program> {
    let files = text_files(&example.sources(), &["py", "txt"])?;
    let worker = home.path.join("worker.py");
    home.install(&files, || {
        home.copy(&files)?;
        home.python_packages(&home.path.join("requirements-dev.txt"))?;
        let programs = files.iter().map(|(path, _)| path).filter(|path| path.extension().is_some_and(|it| it == "py"));
        run(Command::new(home.path.join("venv/bin/mypy")).arg("--strict").args(programs).current_dir(&home.path))
    })?;
    let arguments = vec![worker.display().to_string()];
    Ok(Program { command: home.path.join("venv/bin/python"), arguments, variables: Vec::new() })
}

/// The example names the package by its relative path, so both are copied to their places below `home`.
fn node(home: &Home, example: Example) -> Result<Program> {
    let folder = Path::new("examples").join(example.name());
    let mut files = node_package::below(&folder, text_files(&example.sources(), &["js", "json"])?);
    files.extend(node_package::below(Path::new(NodePackage::FOLDER), NodePackage::files()?));
    let folder = home.path.join(folder);
    home.install(&files, || {
        home.copy(&files)?;
        npm_install_and_check(&folder)
    })?;
    let arguments = vec![folder.join("worker.js").display().to_string()];
    Ok(Program { command: "node".into(), arguments, variables: Vec::new() })
}
