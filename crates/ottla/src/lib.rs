//! The `ottla` command: the command line, and the process that a node runs in.
//!
//! - `cli/`: one file or directory for each command; `cli/start/` runs a node of `ottla-node`.
//! - `cli/kafka_tools/`: Kafka's own tools by their names, built on the commands.
//! - `logging/`: the log of the process, as text or JSON. `panics.rs`: the exit after a panic.
//! - `log_codes/`: the explanations of the log's codes. `wrap.rs`: breaks them into lines.
//! - `limits.rs`: checks of the operating system's limits. `readiness.rs`: the notification to systemd.
//!
//! **Architecture invariant:** the command line talks to a cluster as any client would, and knows nothing of a node's inner workings.

mod cgroup;
pub mod cli;
mod limits;
mod log_codes;
mod logging;
mod panics;
mod readiness;
mod wrap;

pub use panics::exit_on_panic;
