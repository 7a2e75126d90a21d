//! [`RedisProgram`]: the programs under `tests/clients` that use Redis' client libraries.

use std::process::Command;

use anyhow::{Context as _, Result};

use super::install::{KIND, Program, go, java, npm_project};
use super::{sources, typed_python};
use crate::home::Home;

/// A client library of Redis. `tests/clients/README.md` describes the arguments and the output of its program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RedisProgram {
    /// redis-py.
    RedisPy,
    /// ioredis.
    Ioredis,
    /// node-redis.
    NodeRedis,
    /// go-redis.
    GoRedis,
    /// Lettuce.
    Lettuce,
}

impl RedisProgram {
    /// The command that runs the program. It is installed first, if necessary.
    pub fn command(self) -> Result<Command> {
        let node = |main| npm_project(&Home::new(KIND, "redis-node"), &sources().join("redis-node"), main);
        let command = match self {
            Self::RedisPy => python("program.py"),
            Self::Ioredis => node("on-ioredis.js").map(Program::command),
            Self::NodeRedis => node("on-node-redis.js").map(Program::command),
            Self::GoRedis => go("go-redis").map(Program::command),
            Self::Lettuce => java("lettuce").map(Program::command),
        };
        command.with_context(|| format!("install the client program of {self:?}"))
    }

    /// The command that runs `redis-py/tutorial.py`.
    pub fn tutorial() -> Result<Command> {
        python("tutorial.py")
    }
}

fn python(main: &str) -> Result<Command> {
    let mut command = Command::new(typed_python()?.join("bin/python"));
    command.arg(sources().join("redis-py").join(main));
    Ok(command)
}
