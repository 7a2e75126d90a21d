//! Ottla's versions of Kafka's console tools: the binary, called by their names.

use std::io::Read as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result};

/// Runs a tool, and returns both its outputs and its exit code as `java/Tools.java` does. The lines that stand for Kafka's log and stack
/// traces are left out; they begin with the name of the tool, or with `ottla`.
pub(crate) fn call(words: &[String]) -> Result<String> {
    let (tool, arguments) = words.split_first().context("a command has a tool")?;
    let (mut reader, writer) = std::io::pipe()?;
    let mut command = Command::new(testkit::binary());
    command.arg0(tool).args(arguments).stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer);
    let mut child = command.spawn().with_context(|| format!("run {tool}"))?;
    // The command holds the pipe open.
    drop(command);
    let mut output = String::new();
    let read = reader.read_to_string(&mut output);
    let status = child.wait()?;
    read?;
    let is_log = |line: &str| line.split_once(": ").is_some_and(|(name, _)| name == tool || name == "ottla");
    let mut lines: Vec<_> = output.lines().filter(|line| !is_log(line)).map(str::to_owned).collect();
    if !status.success() {
        lines.push(format!("[exit {}]", status.code().context("a signal has ended the tool")?));
    }
    Ok(lines.join("\n"))
}

/// True for a line of Kafka's that begins a stack trace, or one of its causes.
pub(crate) fn is_exception(line: &str) -> bool {
    ["org.apache.kafka.", "java.", "Caused by: ", "Suppressed: "].iter().any(|start| line.starts_with(start))
}
