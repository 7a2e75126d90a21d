//! [`Tools`]: the console tools. `java/Tools.java` runs Kafka's in one JVM.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Stdio};

use anyhow::{Context as _, Result, ensure};
use testkit::KafkaTools;

use crate::pattern::Pattern;
use crate::value::Value;
use crate::{files, own_tools};

/// The tools that play the steps.
#[derive(Debug)]
pub(crate) enum Tools {
    /// The first step starts the JVM.
    Kafka(Option<Jvm>),
    Ottla,
}

/// The JVM. Dropping it kills the process.
#[derive(Debug)]
pub(crate) struct Jvm {
    child: Child,
}

impl Tools {
    /// Runs a command, and returns the lines of both its outputs and its exit code. Stack frames are left out, and so is padding, which
    /// depends on ids. An argument in JSON is written to a file in `folder`.
    pub(crate) fn run(&mut self, command: &str, bootstrap: SocketAddr, folder: &Path) -> Result<Value> {
        let mut words: Vec<String> =
            Pattern::fixed(r"'[^']*'|\S+").matches(command).map(|word| word.trim_matches('\'').to_owned()).collect();
        for word in words.iter_mut().filter(|word| word.starts_with('{')) {
            let file = folder.join("argument.json");
            files::write(&file, word)?;
            *word = file.display().to_string();
        }
        // This tool takes its options after its subcommand.
        let at = if command.starts_with("kafka-cluster ") { 2 } else { 1 };
        words.splice(at..at, ["--bootstrap-server".to_owned(), bootstrap.to_string()]);

        let output = match self {
            Tools::Kafka(Some(jvm)) => jvm.call(&words)?,
            Tools::Kafka(jvm) => jvm.insert(Jvm::start()?).call(&words)?,
            Tools::Ottla => own_tools::call(&words)?,
        };
        let is_frame = |line: &str| line.starts_with("\tat ") || line.starts_with("\t... ");
        let lines = output.lines().filter(|line| !line.trim().is_empty() && !is_frame(line));
        Ok(lines.map(|line| Value::Text(line.split_whitespace().collect::<Vec<_>>().join(" "))).collect())
    }
}

impl Jvm {
    pub(crate) fn start() -> Result<Jvm> {
        let mut java = KafkaTools::get()?.program(&files::absolute("java"), "Tools")?;
        Ok(Jvm { child: java.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().context("start java")? })
    }

    pub(crate) fn call(&mut self, words: &[String]) -> Result<String> {
        writeln!(self.child.stdin.as_mut().expect("it is piped"), "{}", words.join("\t")).context("write to java")?;
        // Nothing follows an answer, so the reader's buffer is empty when it is dropped.
        let mut output = Vec::new();
        BufReader::new(self.child.stdout.as_mut().expect("it is piped")).read_until(0, &mut output)?;
        let is_complete = output.pop_if(|byte| *byte == 0).is_some();
        let output = String::from_utf8(output)?;
        ensure!(is_complete, "java has ended: {output}");
        Ok(output)
    }
}

impl Drop for Jvm {
    fn drop(&mut self) {
        // The process may have ended by itself; then there is nothing to kill.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
