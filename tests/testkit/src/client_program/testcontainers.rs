//! [`Testcontainers`]: the programs on its Kafka modules.

use std::process::Command;

use anyhow::{Context as _, Result};

use super::install::{go_module, java, node, python};

/// The Kafka module of Testcontainers in one language. `tests/clients/README.md` describes the arguments of its program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Testcontainers {
    /// testcontainers-java.
    Java,
    /// testcontainers-python.
    Python,
    /// testcontainers-go.
    Go,
    /// testcontainers-node.
    Node,
}

impl Testcontainers {
    /// The command that runs the program, which pulls no image. It is installed first, if necessary.
    pub fn command(self) -> Result<Command> {
        let installed = match self {
            Self::Java => java("testcontainers-java"),
            Self::Python => python("testcontainers-python", "requirements.txt"),
            Self::Go => go_module("testcontainers-go", "testcontainers"),
            Self::Node => node("testcontainers-node"),
        };

        let mut command = installed.with_context(|| format!("install Testcontainers for {self:?}"))?.command();
        command.envs([("TESTCONTAINERS_RYUK_DISABLED", "true"), ("TESTCONTAINERS_CHECKS_DISABLE", "true")]);
        // The engine is local, even if the tests themselves run in a container.
        command
            .envs([("TESTCONTAINERS_HOST_OVERRIDE", "localhost"), ("TESTCONTAINERS_CONNECTION_MODE", "docker_host")]);
        Ok(command)
    }
}
