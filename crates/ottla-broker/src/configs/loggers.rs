//! [`Loggers`]: the levels of this node's log, as settings (KIP-412). They last until the process ends.
//!
//! Source of the messages: Kafka `RuntimeLoggerManager`.

use std::collections::BTreeMap;
use std::fmt;

use ottla_protocol::ErrorCode;
use ottla_security::audit::Change;
use ottla_settings::{ConfigEntry, Operation, Source};
use tracing::level_filters::LevelFilter;

use super::invalid;
use super::request::Operations;
use crate::error::Failure;

/// Kafka's names of the levels. Nothing is logged as fatal here: the error that ends a node is printed at any level.
const LEVELS: [(&str, LevelFilter); 6] = [
    ("DEBUG", LevelFilter::DEBUG),
    ("ERROR", LevelFilter::ERROR),
    ("FATAL", LevelFilter::OFF),
    ("INFO", LevelFilter::INFO),
    ("TRACE", LevelFilter::TRACE),
    ("WARN", LevelFilter::WARN),
];

/// The log of the process, which the program around the node owns.
pub trait Loggers: fmt::Debug + Send + Sync {
    /// The level of each logger. That of `root` counts for all that have none of their own.
    fn levels(&self) -> BTreeMap<String, LevelFilter>;

    /// Sets the level of one of these loggers. `None` undoes that.
    fn set(&self, logger: &str, level: Option<LevelFilter>);
}

/// The loggers with their levels.
pub fn describe_loggers(loggers: Option<&dyn Loggers>) -> Vec<ConfigEntry> {
    let entry = |(name, level)| ConfigEntry {
        name,
        value: LEVELS.iter().find(|(_, known)| *known == level).map(|(word, _)| (*word).to_owned()),
        source: Source::Logger,
        is_read_only: false,
        is_sensitive: false,
        synonyms: Vec::new(),
        kind: None,
        documentation: "",
    };
    loggers.into_iter().flat_map(Loggers::levels).map(entry).collect()
}

/// Changes the levels of all the named loggers, or of none. Returns the changes in words.
pub(super) fn alter_loggers(
    loggers: Option<&dyn Loggers>,
    operations: &Operations,
    validate_only: bool,
) -> Result<String, Failure> {
    let Some(loggers) = loggers else { return invalid("This node has no log of its own.") };
    let known = loggers.levels();
    if let Some(name) = operations.keys().find(|name| !known.contains_key(*name)) {
        return Err(Failure::new(ErrorCode::InvalidConfig, format!("Logger {name} does not exist!")));
    }
    let levels: Vec<_> = operations.iter().map(|(name, operation)| level(name, operation)).collect::<Result<_, _>>()?;
    let changes = operations.keys().zip(levels);
    if !validate_only {
        for (logger, level) in changes.clone() {
            tracing::info!(logger, to = level.map(tracing::field::display), "changed log level");
            loggers.set(logger, level);
        }
    }
    Ok(Change::summary(changes))
}

fn level(logger: &str, operation: &Operation) -> Result<Option<LevelFilter>, Failure> {
    match operation {
        Operation::Set(word) => {
            LEVELS.iter().find(|(known, _)| known == word).map(|(_, level)| Some(*level)).ok_or_else(|| {
                let fault =
                    format!("Cannot set the log level of {logger} to {word} as it is not a supported log level");
                let valid = LEVELS.map(|(word, _)| word).join(", ");
                Failure::new(ErrorCode::InvalidConfig, format!("{fault}. Valid log levels are {valid}"))
            })
        }
        Operation::Delete if logger == "root" => invalid("Removing the log level of the root logger is not allowed"),
        Operation::Delete => Ok(None),
        Operation::Append(_) => invalid("APPEND operation is not allowed for the BROKER_LOGGER resource"),
        Operation::Subtract(_) => invalid("SUBTRACT operation is not allowed for the BROKER_LOGGER resource"),
    }
}
