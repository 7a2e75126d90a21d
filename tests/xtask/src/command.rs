//! Running of programs for chores: from the workspace's root, with the command line echoed and included in errors.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::Instant;

use anyhow::{Context, ensure};
pub(crate) use testkit::build::cargo;

use crate::workspace;

/// Creates a command that runs from the workspace's root.
pub(crate) fn command(program: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.args(arguments).current_dir(workspace::root());
    command
}

/// `command` as a process that gets only the CPU time that others leave.
pub(crate) fn with_low_priority(command: &Command) -> Command {
    let mut nice = self::command("nice", &["--adjustment=19"]);
    nice.arg(command.get_program()).args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => nice.env(name, value),
            None => nice.env_remove(name),
        };
    }
    nice
}

/// The command as it would be typed.
pub(crate) fn line(command: &Command) -> String {
    let program = command.get_program().to_string_lossy();
    let name = program.rsplit('/').next().unwrap_or(&program).to_owned();
    let arguments = command.get_args().map(|argument| argument.to_string_lossy().into_owned());
    [name].into_iter().chain(arguments).collect::<Vec<_>>().join(" ")
}

/// Runs `command` in this terminal. Errors: it cannot be run, or it fails.
pub(crate) fn execute(command: &mut Command) -> anyhow::Result<()> {
    println!("$ {}", line(command));
    let status = command.status().with_context(|| format!("run {}", line(command)))?;
    ensure!(status.success(), "`{}` failed: {status}", line(command));
    Ok(())
}

/// Runs `command` in this terminal, and passes each line of its standard output to `on_line` after printing it. Errors: it cannot be run,
/// or it fails.
pub(crate) fn execute_reading(command: &mut Command, mut on_line: impl FnMut(&str)) -> anyhow::Result<()> {
    println!("$ {}", line(command));
    let mut child = command.stdout(Stdio::piped()).spawn().with_context(|| format!("run {}", line(command)))?;
    for text in BufReader::new(child.stdout.take().expect("it was asked for")).lines() {
        let text = text?;
        println!("{text}");
        on_line(&text);
    }
    let status = child.wait()?;
    ensure!(status.success(), "`{}` failed: {status}", line(command));
    Ok(())
}

/// The trimmed standard output of `command`; `None` if it cannot be run or fails.
pub(crate) fn output(command: &mut Command) -> Option<String> {
    let output = command.stderr(Stdio::null()).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// The current time, for measuring durations.
#[expect(clippy::disallowed_methods, reason = "chores run in real time")]
pub(crate) fn now() -> Instant {
    Instant::now()
}
