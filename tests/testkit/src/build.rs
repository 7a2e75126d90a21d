//! The binary under test, and builds of the workspace.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use anyhow::{Context as _, Result};
use serde_json::Value;

use crate::home::run_text;

/// The variable that names another binary than that of the working tree.
pub(crate) const OTTLA_BIN: &str = "OTTLA_BIN";

/// The commit of the last release.
const RELEASED_COMMIT: &str = "901de65d";

/// The commit of the release before that, beside which no node runs.
const OUTDATED_COMMIT: &str = "b438e408";

/// The binary under test: `OTTLA_BIN`, or else the debug build, which is brought up to date first.
///
/// # Panics
/// If there is no such file, or the build fails.
pub fn binary() -> PathBuf {
    static BINARY: LazyLock<PathBuf> = LazyLock::new(|| {
        let path = std::env::var_os(OTTLA_BIN).map_or_else(|| build().expect("ottla compiles"), PathBuf::from);
        path.canonicalize().unwrap_or_else(|error| panic!("{}: {error}", path.display()))
    });
    BINARY.clone()
}

/// Cargo builds a binary only for the tests of its own package, so the tests of another would run an outdated one. This builds it as
/// `cargo test` does, and so takes no time after that.
fn build() -> Result<PathBuf> {
    let mut build = cargo(&["test", "--no-run", "--package", "ottla", "--test", "binary"]);
    let messages = run_text(build.arg("--message-format=json-render-diagnostics"))?;
    let mut messages = messages.lines().filter_map(|line| line.parse::<Value>().ok());
    let built = messages.find(|message| message["target"]["kind"][0] == "bin");
    built.and_then(|message| message["executable"].as_str().map(PathBuf::from)).context("cargo has built no binary")
}

/// The debug binary of the last release, which is built from the repository's history if the target directory does not have it.
pub fn released_binary() -> Result<PathBuf> {
    binary_of(RELEASED_COMMIT)
}

/// Like [`released_binary`], for the release before that.
pub fn outdated_binary() -> Result<PathBuf> {
    binary_of(OUTDATED_COMMIT)
}

fn binary_of(commit: &str) -> Result<PathBuf> {
    let root = target_dir().join("released").join(commit);
    let binary = root.join("bin/ottla");
    if !binary.exists() {
        let source = tempfile::tempdir()?;
        run_text(Command::new("git").arg("clone").arg(workspace_dir()).arg(source.path()))?;
        run_text(Command::new("git").args(["checkout", commit]).current_dir(&source))?;
        run_text(
            cargo(&["install", "--debug", "--locked", "--path", "crates/ottla", "--root"])
                .arg(&root)
                .current_dir(&source),
        )?;
    }
    Ok(binary)
}

/// The cargo that built this program, with `arguments`, in the workspace's folder.
///
/// It does not get the variables that describe the running package, nor the one with which `.ci/run` times tests. Build scripts watch them,
/// so half of the workspace would be compiled again.
pub fn cargo(arguments: &[&str]) -> Command {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(arguments).current_dir(workspace_dir());
    cargo.env_remove("RUSTC_BOOTSTRAP");
    for name in std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()) {
        if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
            cargo.env_remove(name);
        }
    }
    cargo
}

/// The folder of the workspace's `Cargo.toml`.
pub fn workspace_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("this crate lies two folders deep").to_owned()
}

/// Cargo's target directory.
pub fn target_dir() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| workspace_dir().join("target"), PathBuf::from)
}
