//! Installation of client programs below the target directory, with the package manager of each language. A program is installed once, and
//! again when its sources change.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};

use super::sources;
use crate::home::{DEBIAN_PYTHON, Home, run, text_files};
use crate::jvm::{QUICK_JVM, class_archive};

/// The folder that holds the programs' homes.
pub(super) const KIND: &str = "clients";

/// The command that runs an installed program.
#[derive(Debug, Clone)]
pub(super) struct Program {
    pub(super) command: PathBuf,
    pub(super) arguments: Vec<String>,
    pub(super) variables: Vec<(&'static str, String)>,
}

impl Program {
    pub(super) fn command(self) -> Command {
        let mut command = Command::new(self.command);
        command.args(self.arguments).envs(self.variables);
        command
    }
}

/// A Python program with the packages that the file `requirements` in its folder lists.
pub(super) fn python(folder: &str, requirements: &str) -> Result<Program> {
    python_with("python3", folder, requirements)
}

/// Like [`python`], for packages that do not run on the current Python.
pub(super) fn old_python(folder: &str, requirements: &str) -> Result<Program> {
    python_with(DEBIAN_PYTHON, folder, requirements)
}

fn python_with(interpreter: &str, folder: &str, requirements: &str) -> Result<Program> {
    let home = Home::new(KIND, &format!("{folder}-{}", requirements.trim_end_matches(".txt")));
    let source = sources().join(folder);
    home.install(&text_files(&source, &["txt"])?, || home.packages_of(interpreter, &source.join(requirements)))?;
    Ok(python_program(home.path.join("venv/bin/python"), folder))
}

/// A Python program that uses Debian's packages, which must be installed on the machine.
pub(super) fn debian_python(folder: &str) -> Program {
    python_program(DEBIAN_PYTHON.into(), folder)
}

fn python_program(interpreter: PathBuf, folder: &str) -> Program {
    Program {
        command: interpreter,
        arguments: vec![sources().join(folder).join("program.py").display().to_string()],
        variables: vec![
            ("PYTHONPATH", sources().display().to_string()),
            // Python must not write byte code next to the sources.
            ("PYTHONDONTWRITEBYTECODE", "1".to_owned()),
        ],
    }
}

/// A JavaScript program.
pub(super) fn node(folder: &str) -> Result<Program> {
    npm_project(&Home::new(KIND, folder), &sources().join(folder), "program.js")
}

/// The file `main` of a JavaScript package, which has passed its script `check` if it has one. It runs from a copy, because Node looks for
/// packages next to the program.
pub(super) fn npm_project(home: &Home, source: &Path, main: &str) -> Result<Program> {
    let files = text_files(source, &["js", "json"])?;
    home.install(&files, || {
        home.copy(&files)?;
        npm_install_and_check(&home.path)
    })?;
    let program = home.path.join(main).display().to_string();
    Ok(Program { command: "node".into(), arguments: vec![program], variables: Vec::new() })
}

/// Installs the dependencies of the JavaScript package in `folder`, and runs its script `check` if it has one.
pub(super) fn npm_install_and_check(folder: &Path) -> Result<()> {
    // The dependencies' scripts would only compile optional add-ons.
    run(Command::new("npm").args(["ci", "--ignore-scripts", "--no-audit", "--no-fund"]).current_dir(folder))?;
    run(Command::new("npm").args(["run", "check", "--if-present"]).current_dir(folder))
}

/// A Go program of the clients' module.
pub(super) fn go(program: &str) -> Result<Program> {
    go_module("go", program)
}

/// A program of the Go module in `folder`.
pub(super) fn go_module(folder: &str, program: &str) -> Result<Program> {
    let home = Home::new(KIND, folder);
    let source = sources().join(folder);
    home.install(&text_files(&source, &["go", "mod", "sum"])?, || {
        let mut build = Command::new("go");
        // Optimising takes longer than all runs of the programs, and the compiler spends much time collecting garbage.
        build.args(["build", "-gcflags=all=-N -l -dwarf=false", "-ldflags=-w"]).env("GOGC", "400");
        build.arg("-o").arg(home.path.join("bin/")).arg("./...").current_dir(&source);
        run(build.envs([("GOTOOLCHAIN", "local"), ("CGO_ENABLED", "0"), ("GOFLAGS", "-mod=readonly -buildvcs=false")]))
    })?;
    Ok(Program { command: home.path.join("bin").join(program), arguments: Vec::new(), variables: Vec::new() })
}

/// A Java program.
pub(super) fn java(folder: &str) -> Result<Program> {
    maven_project(&Home::new(KIND, folder), &sources().join(folder), "Program")
}

/// A Java program on Kafka's client that many tests start.
pub(super) fn java_with_archive(folder: &str) -> Result<Program> {
    let mut program = java(folder)?;
    program.arguments.splice(..0, class_archive(&Home::new(KIND, folder))?);
    Ok(program)
}

/// The class `main` of a Maven project. It is built from a copy, because Maven writes next to the sources.
pub(super) fn maven_project(home: &Home, source: &Path, main: &str) -> Result<Program> {
    let files = text_files(source, &["java", "xml"])?;
    home.install(&files, || home.copy(&files).and_then(|()| home.maven(&["compile"])))?;

    let class_path = format!("{}/*:{}/target/classes", home.jars().display(), home.path.display());
    // Performance data are off: the JVM keeps them in a file named after its process id, and complains on standard output if the file
    // exists, which happens where containers share a /tmp.
    let options = QUICK_JVM.into_iter().chain(["-Xmx128m", "-XX:-UsePerfData"]);
    let quiet = "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn";
    let arguments = options.chain([quiet, "-cp", &class_path, main]).map(str::to_owned).collect();
    Ok(Program { command: "java".into(), arguments, variables: Vec::new() })
}

/// A program of the tests' own crate. Cargo builds it together with the tests, into the folder of their profile.
pub(super) fn beside_the_tests(program: &str) -> Result<Program> {
    let test = std::env::current_exe().context("find this test")?;
    let folder = test.ancestors().find(|folder| folder.join("build").is_dir());
    let folder = folder.context("a test lies below the folder of its profile")?;
    Ok(Program { command: folder.join(program), arguments: Vec::new(), variables: Vec::new() })
}
