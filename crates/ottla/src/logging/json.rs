//! The JSON log format: one object per line, for log collectors.
//!
//! The keys are an interface, which `docs/reference/log-codes.md` describes. The fields of an event are nested under `fields`, so
//! that their names cannot collide with the fixed keys.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::fmt;
use std::io::Write as _;
use std::panic::PanicHookInfo;

use serde::Serialize;
use serde_json::{Map, Value};
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use super::{BROKER, SERVER};

/// Formats each event as a [`Line`].
pub(super) struct JsonLines;

impl<S, N> FormatEvent<S, N> for JsonLines
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(&self, _: &FmtContext<'_, S, N>, mut writer: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let mut line = Line::new(*event.metadata().level(), event.metadata().target());
        event.record(&mut line);
        writer.write_str(&line.encode())
    }
}

/// Writes the error with which the node exits.
pub(super) fn report_failure(error: &anyhow::Error) {
    Line::fatal("node-failed", format!("{error:#}")).write();
}

/// Writes a panic, with a backtrace if `RUST_BACKTRACE` enables it.
pub(super) fn report_panic(panic: &PanicHookInfo<'_>) {
    let mut line = Line::fatal("panic", format!("panicked: {}", panic.payload_as_str().unwrap_or("no message")));
    if let Some(location) = panic.location() {
        line.set("location", location.to_string());
    }
    if let Some(thread) = std::thread::current().name() {
        line.set("thread", thread);
    }
    let backtrace = Backtrace::capture();
    if backtrace.status() == BacktraceStatus::Captured {
        line.set("backtrace", backtrace.to_string());
    }
    line.write();
}

/// One line of the log.
#[derive(Debug, Serialize)]
struct Line {
    timestamp: String,
    level: &'static str,
    target: String,
    message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<String>,
    fields: Map<String, Value>,
}

impl Line {
    fn new(level: Level, target: &str) -> Line {
        let mut timestamp = String::new();
        SystemTime.format_time(&mut Writer::new(&mut timestamp)).expect("writing to a string cannot fail");
        let target = target.replacen(BROKER, SERVER, 1);
        Line { timestamp, level: level.as_str(), target, message: String::new(), code: None, fields: Map::new() }
    }

    /// The last line of the process.
    fn fatal(code: &str, message: String) -> Line {
        Line { message, code: Some(code.to_owned()), ..Line::new(Level::ERROR, "ottla") }
    }

    fn set(&mut self, name: &str, value: impl Into<Value>) {
        match (name, value.into()) {
            ("message", Value::String(message)) => self.message = message,
            ("code", Value::String(code)) => self.code = Some(code),
            (_, value) => drop(self.fields.insert(name.to_owned(), value)),
        }
    }

    fn encode(&self) -> String {
        serde_json::to_string(self).expect("all keys are strings") + "\n"
    }

    /// Writes the line past `tracing`: no filter may hide why the process exited, and a panic may come from within `tracing`.
    fn write(&self) {
        // Standard error may be closed, and then there is nowhere to report that.
        let _ = std::io::stderr().write_all(self.encode().as_bytes());
    }
}

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.set(field.name(), format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.set(field.name(), value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.set(field.name(), value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.set(field.name(), value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.set(field.name(), value);
    }

    // `Duration::as_millis` returns this type.
    fn record_u128(&mut self, field: &Field, value: u128) {
        self.set(field.name(), u64::try_from(value).unwrap_or(u64::MAX));
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.set(field.name(), value);
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use serde_json::json;

    use super::*;
    use crate::logging::{Format, init};

    /// The variable that tells a test that it runs in the child process.
    const IN_CHILD: &str = "OTTLA_TEST_JSON_LOG";

    /// The logger and the panic hook are global, so the events come from a child process.
    #[test]
    fn events_and_panics_are_json_lines_with_typed_fields() {
        if std::env::var_os(IN_CHILD).is_some() {
            init(Format::Json).unwrap();
            let absent = None::<u8>;
            tracing::warn!(code = "a", level = -1, took_ms = 2_u128, clean = true, absent, path = %"/b", "c \"{}\"", "\n");
            panic!("two\nlines");
        }
        let mut child = Command::new(std::env::current_exe().unwrap());
        child.arg("events_and_panics_are_json_lines_with_typed_fields").env_clear().env(IN_CHILD, "1");
        let output = child.output().unwrap();
        assert_eq!(output.status.code(), Some(101), "{output:?}");

        let log = String::from_utf8(output.stderr).unwrap();
        let lines: Vec<Value> = log.lines().map(|line| line.parse().expect(line)).collect();
        let [event, panic] = &lines[..] else { panic!("{log}") };
        assert_eq!([&event["level"], &event["code"], &event["message"]], ["WARN", "a", "c \"\n\""]);
        assert_eq!(event["fields"], json!({"level": -1, "took_ms": 2, "clean": true, "path": "/b"}));
        assert_eq!([&panic["level"], &panic["code"], &panic["message"]], ["ERROR", "panic", "panicked: two\nlines"]);
        assert!(panic["fields"]["location"].as_str().unwrap().starts_with(file!()), "{log}");
    }
}
