//! One Python environment for the programs on redis-py, the recorder of stored data, and the examples of several programs. Each of its own
//! would install mypy again.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result};

use super::install::KIND;
use crate::build::workspace_dir;
use crate::home::{Home, run, text_files, write_file};

/// Each has a `requirements.txt`. pip fails if two of them pin different versions of a package.
const FOLDERS: [&str; 6] = [
    "tests/clients/redis-py",
    "tests/e2e/data/recorder",
    "examples/fan-out",
    "examples/from-redis",
    "examples/outbox",
    "examples/saga",
];

/// The folder of the virtual environment. It is installed first, if necessary, which also checks the types of all those programs.
pub fn typed_python() -> Result<PathBuf> {
    let (home, mut files) = (Home::new(KIND, "typed-python"), Vec::new());
    for folder in FOLDERS {
        let found = text_files(&workspace_dir().join(folder), &["py", "txt"])?;
        files.extend(found.into_iter().map(|(path, text)| (PathBuf::from(folder).join(path), text)));
    }
    let install = || {
        home.copy(&files)?;
        let requirements = home.path.join("requirements.txt");
        write_file(&requirements, &FOLDERS.map(|folder| format!("-r {folder}/requirements.txt\n")).concat())?;
        home.python_packages(&requirements)?;
        // One by one, because two examples may have files of the same name.
        let mypy = home.path.join("venv/bin/mypy");
        FOLDERS
            .iter()
            .try_for_each(|folder| run(Command::new(&mypy).args(["--strict", folder]).current_dir(&home.path)))
    };
    home.install(&files, install).context("install the typed programs in Python")?;
    Ok(home.path.join("venv"))
}
