//! The log of the process: one line for each event on standard error, as text or as JSON. Its levels can be altered while the node runs.

mod json;

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};
use ottla_base::CollectMap as _;
use ottla_node::Loggers;
use parking_lot::Mutex;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::prelude::*;
use tracing_subscriber::{EnvFilter, Registry, reload};

/// The environment variable that chooses the [`Format`].
const FORMAT_VARIABLE: &str = "OTTLA_LOG_FORMAT";

/// The environment variable that chooses what is logged, in the syntax of `tracing` (`info,ottla_net=debug`).
const FILTER_VARIABLE: &str = "OTTLA_LOG";

/// The filter that applies if the variable is empty or not set.
const FILTER: &str = "info";

/// openraft logs every failed request to another voter and every shutdown as an error. The node logs the relevant events itself. A filter
/// that names `openraft` takes precedence over this one.
const QUORUM_FILTER: &str = "openraft=off";

/// The allowed filters, for the error about an invalid one.
const ALLOWED: &str =
    "the levels are error, warn, info, debug, trace and off, also per module, as in info,ottla_net=debug";

/// The logger whose level counts where no other is set, by Kafka's name for it.
const ROOT: &str = "root";

/// The parts of the program that log.
const PARTS: [&str; 9] = [
    "openraft",
    "ottla_base",
    "ottla_controller",
    "ottla_net",
    "ottla_node",
    "ottla_peer",
    "ottla_replica",
    SERVER,
    "ottla_storage",
];

/// To operators, the handlers and the services below them are one logger, which has the name of the upper crate.
const SERVER: &str = "ottla_server";
const BROKER: &str = "ottla_broker";

/// The format of the log's lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// Text for people, coloured on a terminal.
    Text,
    /// One JSON object per line.
    Json,
}

impl Format {
    /// Reads the format from the environment. Errors: the variable names an unknown one.
    pub(crate) fn from_environment() -> anyhow::Result<Format> {
        match &*std::env::var_os(FORMAT_VARIABLE).unwrap_or_default().to_string_lossy() {
            "" | "text" => Ok(Format::Text),
            "json" => Ok(Format::Json),
            other => bail!("{FORMAT_VARIABLE}={other} is not a log format: use text or json"),
        }
    }

    /// Ends a JSON log with the node's fatal `error` and exits with 1, because the caller would print the error as text.
    pub(crate) fn exit_if_json(self, error: &anyhow::Error) {
        if self == Format::Json {
            json::report_failure(error);
            std::process::exit(1);
        }
    }
}

/// The filter of the running process.
#[derive(Debug)]
struct Levels {
    /// The filter of the start.
    initial: String,
    /// The levels that were set since, by logger.
    altered: Mutex<BTreeMap<String, LevelFilter>>,
    filter: reload::Handle<EnvFilter, Registry>,
}

impl Loggers for Levels {
    fn levels(&self) -> BTreeMap<String, LevelFilter> {
        let directives =
            self.initial.split(',').map(|directive| directive.split_once('=').unwrap_or((ROOT, directive)));
        let mut set =
            directives.filter_map(|(logger, level)| Some((logger.to_owned(), level.parse().ok()?))).collect_map();
        set.extend(self.altered.lock().clone());
        // As in the filter, the longest name counts that a logger's begins with.
        let level = |logger: &str| {
            let nearest = set.iter().rfind(|(name, _)| logger.starts_with(*name)).map(|(_, level)| level);
            nearest.or(set.get(ROOT)).copied().unwrap_or(LevelFilter::OFF)
        };
        let loggers = set.keys().map(String::as_str).chain(PARTS).chain([ROOT]);
        loggers.map(|logger| (logger.to_owned(), level(logger))).collect_map()
    }

    fn set(&self, logger: &str, level: Option<LevelFilter>) {
        let mut altered = self.altered.lock();
        match level {
            Some(level) => altered.insert(logger.to_owned(), level),
            None => altered.remove(logger),
        };
        // Of two directives for one logger the later counts.
        let mut directives = vec![self.initial.clone()];
        directives.extend(
            altered
                .iter()
                .map(|(logger, level)| if logger == ROOT { level.to_string() } else { format!("{logger}={level}") }),
        );
        self.filter.reload(covering_services(&directives.join(","))).expect("the log lasts as long as the process");
    }
}

/// Starts logging. Called once, by the command. Errors: the environment variable holds no valid filter.
pub(crate) fn init(format: Format) -> anyhow::Result<Arc<dyn Loggers>> {
    let chosen = std::env::var(FILTER_VARIABLE).unwrap_or_default();
    let filter = filter(&chosen).with_context(|| format!("{FILTER_VARIABLE}={chosen}"))?;
    let initial = filter.to_string();
    let (filtering, filter) = reload::Layer::new(covering_services(&initial));
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(std::io::stderr)
        // Otherwise `tracing` would report on standard error, and panic, that standard error cannot be written.
        .log_internal_errors(false);
    let lines = match format {
        Format::Text => {
            lines.with_ansi(std::io::stderr().is_terminal() && !is_set("NO_COLOR")).with_target(false).boxed()
        }
        Format::Json => {
            crate::exit_on_panic(json::report_panic);
            lines.event_format(json::JsonLines).boxed()
        }
    };
    tracing_subscriber::registry().with(filtering).with(lines).init();
    Ok(Arc::new(Levels { initial, altered: Mutex::default(), filter }))
}

/// Parses the chosen filter; an empty one stands for [`FILTER`]. Errors: it is not valid.
fn filter(chosen: &str) -> anyhow::Result<EnvFilter> {
    let chosen = if chosen.trim().is_empty() { FILTER } else { chosen };
    let parts: Vec<&str> = chosen.split(',').map(str::trim).collect();
    for part in &parts {
        // `tracing` would take a lone word that is no level for a part of the program, and log everything of that part and nothing else.
        let is_level = part.parse::<LevelFilter>().is_ok();
        ensure!(is_level || part.contains(['=', '[']), "{part:?} is not a log level: {ALLOWED}");
    }
    EnvFilter::try_new(format!("{QUORUM_FILTER},{}", parts.join(","))).ok().context(ALLOWED)
}

/// The filter of valid `directives`, in which each one for [`SERVER`] applies to [`BROKER`] too.
fn covering_services(directives: &str) -> EnvFilter {
    // Of two directives for one logger the later counts, so the repeated ones change nothing.
    EnvFilter::new(format!("{},{directives}", directives.replace(SERVER, BROKER)))
}

/// Returns true if the variable is set and not empty, whatever its value. Source: no-color.org.
fn is_set(variable: &str) -> bool {
    std::env::var_os(variable).is_some_and(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn openraft_logs_nothing_unless_the_filter_names_it() {
        let check = |chosen: &str, expected: &[&str]| {
            let filter = filter(chosen).unwrap().to_string();
            let mut parts: Vec<&str> = filter.split(',').collect();
            parts.sort_unstable();
            assert_eq!(parts, expected, "{chosen:?}");
        };
        check("", &["info", "openraft=off"]);
        check("debug", &["debug", "openraft=off"]);
        check("info, ottla_net=debug", &["info", "openraft=off", "ottla_net=debug"]);
        check("info,openraft=debug", &["info", "openraft=debug"]);
    }

    #[test]
    fn the_server_logger_covers_the_services() {
        let filter =
            covering_services("info,ottla_server=off,ottla_server::queues=trace,ottla_server=debug").to_string();
        let mut parts = Vec::from_iter(filter.split(',').filter(|part| !part.starts_with(SERVER)));
        parts.sort_unstable();
        assert_eq!(parts, ["info", "ottla_broker::queues=trace", "ottla_broker=debug"]);
    }

    #[test]
    fn an_invalid_filter_is_rejected_with_the_allowed_levels() {
        for wrong in ["warning", "info,ottla_net", "ottla_net=loud"] {
            let message = format!("{:#}", filter(wrong).unwrap_err());
            assert!(message.contains("error, warn, info, debug, trace and off"), "{wrong}: {message}");
        }
    }
}
