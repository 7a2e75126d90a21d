//! [`NodePackage`]: the package `ottla` for Node.js, and programs that have installed it from a packed file.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use super::install::{KIND, npm_install_and_check};
use super::sources;
use crate::build::workspace_dir;
use crate::home::{Home, SourceFile, run, run_text, text_files};

/// The folders of the programs, below `tests/clients` and in the installation.
const PROGRAM: &str = "node-package";
const BULLMQ: &str = "bullmq";
const NESTJS: &str = "nestjs";

/// A copy of the package that has passed the compiler and the linter, and whose `dist` is current.
#[derive(Debug)]
pub struct NodePackage {
    home: PathBuf,
}

impl NodePackage {
    /// The package's folder within the workspace.
    pub(super) const FOLDER: &str = "packaging/node";

    /// The package's folder.
    pub fn sources() -> PathBuf {
        workspace_dir().join(Self::FOLDER)
    }

    /// Checks, packs and installs it, unless that was done for the same sources.
    pub fn install() -> Result<NodePackage> {
        let home = Home::new(KIND, "node-package");
        let mut files = below(Path::new(Self::FOLDER), Self::files()?);
        for folder in [PROGRAM, BULLMQ, NESTJS] {
            files.extend(below(Path::new(folder), text_files(&sources().join(folder), &["js", "json", "ts"])?));
        }
        let package = home.path.join(Self::FOLDER);
        let install = || {
            home.copy(&files)?;
            npm_install_and_check(&package)?;
            check_dist(&package)?;
            for folder in [PROGRAM, BULLMQ, NESTJS] {
                npm_install_and_check(&home.path.join(folder))?;
            }
            [PROGRAM, NESTJS].into_iter().try_for_each(|folder| install_packed(&package, &home.path.join(folder)))?;
            run(Command::new("npm").args(["run", "build"]).current_dir(home.path.join(NESTJS)))
        };
        home.install(&files, install).with_context(|| format!("install {}", Self::FOLDER))?;
        Ok(NodePackage { home: home.path })
    }

    /// Runs the package's own tests. Errors: one fails; the error contains their output.
    pub fn run_unit_tests(&self) -> Result<()> {
        run(Command::new("npm").arg("test").current_dir(self.home.join(Self::FOLDER)))
    }

    /// The command that runs `tests/clients/node-package/program.js`.
    pub fn program(&self) -> Command {
        let mut command = Command::new("node");
        command.arg(self.home.join(PROGRAM).join("program.js"));
        command
    }

    /// The command that runs the NestJS application on BullMQ and the package's backend. It takes the HTTP ports of the nodes.
    pub fn nestjs_application(&self) -> Command {
        let mut command = Command::new("node");
        command.arg(self.home.join(NESTJS).join("out/main.js"));
        command
    }

    /// Runs the patterns of BullMQ's guide at the HTTP `port` of a node, on the backend, which is installed outside the workspace.
    /// Errors: one has another result than on Redis.
    pub fn run_guide(&self, port: u16) -> Result<()> {
        run(self.guide("installed.js").arg(self.home.join(Self::FOLDER)).arg(port.to_string()))
    }

    /// Runs them on BullMQ, at the `port` of a Redis server. Errors: one has another result than was recorded.
    pub fn run_guide_on_bullmq(&self, port: u16) -> Result<()> {
        run(self.guide("run.js").arg("bullmq").arg(port.to_string()))
    }

    /// Runs the tests in Jest at the HTTPS `port` of a node, as the user `jest`. `authority` is the file of the node's authority.
    pub fn run_jest(&self, port: u16, authority: &Path, password: &str) -> Result<()> {
        let mut command = Command::new("npm");
        command.env("OTTLA_PORT", port.to_string()).env("OTTLA_CA", authority).env("OTTLA_PASSWORD", password);
        run(command.arg("test").current_dir(self.home.join(NESTJS)))
    }

    fn guide(&self, script: &str) -> Command {
        let mut command = Command::new("node");
        command.arg(self.home.join(BULLMQ).join("guide").join(script));
        command
    }

    pub(super) fn files() -> Result<Vec<SourceFile>> {
        text_files(&Self::sources(), &["js", "json", "ts"])
    }
}

/// `files`, moved into `folder`.
pub(super) fn below(folder: &Path, files: Vec<SourceFile>) -> Vec<SourceFile> {
    files.into_iter().map(|(path, text)| (folder.join(path), text)).collect()
}

/// `dist` is in the repository, so that the package installs without a compiler.
fn check_dist(package: &Path) -> Result<()> {
    run(Command::new("npm").args(["run", "build", "--", "--outDir", "fresh"]).current_dir(package))?;
    let compiled = |folder: &str| text_files(&package.join(folder), &["js", "ts"]);
    ensure!(compiled("dist")? == compiled("fresh")?, "dist is outdated: delete it, and run `npm run build`");
    Ok(())
}

fn install_packed(package: &Path, program: &Path) -> Result<()> {
    let packed = run_text(Command::new("npm").args(["pack", "--silent"]).current_dir(package))?;
    let mut install = Command::new("npm");
    install.args(["install", "--offline", "--no-save", "--no-audit", "--no-fund"]).arg(package.join(packed.trim()));
    run(install.current_dir(program))
}
