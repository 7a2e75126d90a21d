//! [`Home`]: a folder below the target directory whose content is installed once, and again when its recipe changes.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use rustix::fs::{FlockOperation, flock};

use crate::build::target_dir;

/// Debian's Python, for Debian's packages and for old clients.
pub(crate) const DEBIAN_PYTHON: &str = "/usr/bin/python3";

/// The path of a source file, relative to the folder of sources, and its text.
pub(crate) type SourceFile = (PathBuf, String);

/// The folder with the packages of one program or suite.
pub(crate) struct Home {
    pub(crate) path: PathBuf,
}

impl Home {
    /// The home called `name` in the folder for `kind`.
    pub(crate) fn new(kind: &str, name: &str) -> Self {
        Self { path: target_dir().join(kind).join(name) }
    }

    /// Has `install` fill the folder, unless that was done before with the same `files`. A lock makes tests in parallel wait for one
    /// another.
    pub(crate) fn install(&self, files: &[SourceFile], install: impl FnOnce() -> Result<()>) -> Result<()> {
        make_folder(self.path.parent().expect("it lies below the target directory"))?;
        let lock = make_file(&self.beside("lock"))?;
        flock(&lock, FlockOperation::LockExclusive).context("wait for another test that installs it")?;
        let installed_for = self.beside("installed-for");
        let recipe: String = files.iter().map(|(path, text)| format!("{}\n{text}\n", path.display())).collect();
        if read_file(&installed_for).is_some_and(|found| found == recipe) {
            return Ok(());
        }
        make_empty_folder(&self.path)?;
        install()?;
        write_file(&installed_for, &recipe)
    }

    /// Writes `files` into the folder.
    pub(crate) fn copy(&self, files: &[SourceFile]) -> Result<()> {
        files.iter().try_for_each(|(path, text)| write_file(&self.path.join(path), text))
    }

    /// Creates a virtual environment in the folder, with the packages that the file `requirements` lists.
    pub(crate) fn python_packages(&self, requirements: &Path) -> Result<()> {
        self.packages_of("python3", requirements)
    }

    /// Like [`Home::python_packages`], with another `interpreter`.
    pub(crate) fn packages_of(&self, interpreter: &str, requirements: &Path) -> Result<()> {
        run(Command::new(interpreter).args(["-m", "venv", "--without-pip"]).arg(self.path.join("venv")))?;
        run(self.pip()?.args(["install", "-r"]).arg(requirements))
    }

    /// A shared pip that installs into the folder's virtual environment. Installing pip there would take longer than most packages do.
    pub(crate) fn pip(&self) -> Result<Command> {
        let shared = Home::new("python", "pip");
        shared.install(&[], || run(Command::new("python3").args(["-m", "venv"]).arg(&shared.path)))?;

        let mut pip = Command::new(shared.path.join("bin/pip"));
        pip.args(["--quiet", "--disable-pip-version-check", "--python"]).arg(self.path.join("venv"));
        Ok(pip)
    }

    /// Installs `packages` of conda-forge if necessary, and returns the folder with their programs. `what` names them for people.
    pub(crate) fn conda_packages(&self, packages: &[&str], what: &str) -> Result<PathBuf> {
        let prefix = self.path.join("env");
        self.install(&[("packages".into(), packages.join("\n"))], || {
            run(Command::new("micromamba").arg("--version"))
                .with_context(|| format!("micromamba must be on the PATH: it installs {what}"))?;
            let mut create = Command::new("micromamba");
            create.args(["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge"]);
            run(create.arg("--prefix").arg(&prefix).args(packages))
        })?;
        Ok(prefix.join("bin"))
    }

    /// The path next to the folder that has its name and this extension.
    pub(crate) fn beside(&self, extension: &str) -> PathBuf {
        PathBuf::from(format!("{}.{extension}", self.path.display()))
    }
}

/// Reads all files below `folder` that have one of `extensions`, sorted by path.
pub(crate) fn text_files(folder: &Path, extensions: &[&str]) -> Result<Vec<SourceFile>> {
    let mut files = Vec::new();
    collect(folder, Path::new(""), extensions, &mut files).with_context(|| format!("read {}", folder.display()))?;
    files.sort();
    Ok(files)
}

#[expect(clippy::disallowed_methods, reason = "reads the tests' own sources, outside of any simulation")]
fn collect(root: &Path, below: &Path, extensions: &[&str], files: &mut Vec<SourceFile>) -> Result<()> {
    for entry in fs::read_dir(root.join(below))? {
        let entry = entry?;
        let path = below.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            // Whoever tries an example leaves packages beside its sources.
            if !["node_modules", "venv", ".mypy_cache"].iter().any(|name| path.ends_with(name)) {
                collect(root, &path, extensions, files)?;
            }
        } else if path.extension().is_some_and(|found| extensions.iter().any(|extension| found == *extension)) {
            files.push((path.clone(), fs::read_to_string(root.join(path))?));
        }
    }
    Ok(())
}

/// Runs `command` and returns its standard output. Errors: the command failed; the error contains all its output.
pub(crate) fn run_text(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("run {command:?}"))?;
    let words = String::from_utf8_lossy(&output.stdout).into_owned();
    let complaints = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?} ended with {}:\n{words}{complaints}", output.status);
    Ok(words)
}

/// Runs `command`. Errors: the command failed; the error contains all its output.
pub(crate) fn run(command: &mut Command) -> Result<()> {
    run_text(command).map(drop)
}

#[expect(clippy::disallowed_methods, reason = "a cache of the tests' own, outside of any simulation")]
pub(crate) fn make_folder(path: &Path) -> Result<()> {
    fs::create_dir_all(path).with_context(|| format!("make {}", path.display()))
}

#[expect(clippy::disallowed_methods, reason = "a cache of the tests' own, outside of any simulation")]
fn make_empty_folder(path: &Path) -> Result<()> {
    if path.exists() {
        fs::remove_dir_all(path).with_context(|| format!("empty {}", path.display()))?;
    }
    make_folder(path)
}

#[expect(clippy::disallowed_methods, reason = "a cache of the tests' own, outside of any simulation")]
pub(crate) fn make_file(path: &Path) -> Result<File> {
    File::create(path).with_context(|| format!("make {}", path.display()))
}

#[expect(clippy::disallowed_methods, reason = "a cache of the tests' own, outside of any simulation")]
pub(crate) fn read_file(path: &Path) -> Option<String> {
    fs::read_to_string(path).ok()
}

#[expect(clippy::disallowed_methods, reason = "a cache of the tests' own, outside of any simulation")]
pub(crate) fn write_file(path: &Path, text: &str) -> Result<()> {
    path.parent().map(make_folder).transpose()?;
    fs::write(path, text).with_context(|| format!("write {}", path.display()))
}

#[expect(clippy::disallowed_methods, reason = "a cache of the tests' own, outside of any simulation")]
pub(crate) fn append(path: &Path, parts: &[&[u8]]) -> Result<()> {
    let mut file = File::options().append(true).open(path).with_context(|| format!("open {}", path.display()))?;
    parts.iter().try_for_each(|part| file.write_all(part)).with_context(|| format!("write {}", path.display()))
}
