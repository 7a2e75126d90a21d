//! [`Serializers`]: the programs on clients of the schema registry.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStdout, Command, Stdio};

use anyhow::{Context as _, Result};
use serde_json::Value;

use super::LIMIT_SECONDS;
use super::install::{Program, go, node, python};

/// A client of the schema registry. `tests/clients/README.md` describes the requests of its program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Serializers {
    /// Those of confluent-kafka for Python.
    Python,
    /// franz-go's `sr`.
    Go,
    /// `@confluentinc/schemaregistry`.
    Node,
}

/// A running program, which responds to each line with one line. It ends when this is dropped.
#[derive(Debug)]
pub struct RunningSerializers {
    /// Its client.
    pub client: Serializers,
    process: Child,
    responses: BufReader<ChildStdout>,
}

impl Serializers {
    /// All of them.
    pub const ALL: [Self; 3] = [Self::Python, Self::Go, Self::Node];

    /// Installs the program if necessary.
    pub fn install(self) -> Result<()> {
        self.program().map(drop)
    }

    /// Starts the program, after installing it if necessary. Its errors go to the test's standard error.
    pub fn start(self) -> Result<RunningSerializers> {
        let program = self.program()?;
        let mut command = Command::new("timeout");
        command.args(["--signal=KILL", LIMIT_SECONDS]).arg(&program.command).args(&program.arguments);
        command.envs(program.variables).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.spawn().with_context(|| format!("run the serializers in {self:?}"))?;
        let responses = BufReader::new(process.stdout.take().expect("it was asked for"));
        Ok(RunningSerializers { client: self, process, responses })
    }

    fn program(self) -> Result<Program> {
        let installed = match self {
            Self::Python => python("confluent-serializers", "requirements.txt"),
            Self::Go => go("franz-go-sr"),
            Self::Node => node("schemaregistry"),
        };
        installed.with_context(|| format!("install the serializers in {self:?}"))
    }
}

impl RunningSerializers {
    /// Sends `request`, and returns the response.
    pub fn ask(&mut self, request: &Value) -> Result<Value> {
        let requests = self.process.stdin.as_mut().expect("it was asked for");
        requests.write_all(format!("{request}\n").as_bytes())?;
        let mut line = String::new();
        self.responses.read_line(&mut line)?;
        line.parse().with_context(|| format!("the program in {:?} failed at {request}", self.client))
    }
}

impl Drop for RunningSerializers {
    fn drop(&mut self) {
        // Waiting closes its standard input.
        let _ = self.process.wait();
    }
}
