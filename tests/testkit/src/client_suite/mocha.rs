//! The suite of node-rdkafka. Its package contains end-to-end tests, which mocha runs.

use std::ffi::OsString;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result};
use serde_json::Value;

use super::{ClientSuite, Outcomes, limited};
use crate::home::{Home, read_file, run as run_to_end, text_files, write_file};

/// The test files, each of which runs in a process of its own. `both` and `groups` are left out: the client crashes or hangs in them, with
/// Apache Kafka too.
const FILES: [&str; 4] = ["admin", "consumer", "producer", "producer-transaction"];

const TEST_LIMIT_MS: &str = "60000";

/// A `make` that limits the number of parallel jobs, because the package would start one compiler per file of librdkafka. The outer
/// makefile, which node-gyp calls with a `BUILDTYPE`, gets a single job: it does not declare that the compilation depends on the output of
/// its configure step.
const LIMITED_MAKE: &str = r#"#!/bin/sh
case "$*" in
    *BUILDTYPE=*) jobs=1 ;;
    *) jobs=2 ;;
esac
exec /usr/bin/make "$@" -j$jobs
"#;

pub(super) fn run(suite: ClientSuite, bootstrap: &str) -> Result<Outcomes> {
    let home = suite.home();
    install(suite, &home)?;
    let mut outcomes = Outcomes::default();
    for file in FILES {
        let report = home.path.join(file).with_extension("json");
        write_file(&report, "")?;
        let mut mocha = limited("node");
        mocha.args(["node_modules/mocha/bin/mocha.js", "--exit", "--timeout", TEST_LIMIT_MS, "--reporter", "json"]);
        mocha.arg("--reporter-option").arg(format!("output={}", report.display()));
        mocha.arg(format!("node_modules/node-rdkafka/e2e/{file}.spec.js")).current_dir(&home.path);
        suite.run_tests(mocha.env("KAFKA_HOST", bootstrap))?;
        let report = read_file(&report).with_context(|| format!("read the report on {file}"))?;
        add_outcomes(&mut outcomes, &report).with_context(|| format!("read the report on {file}"))?;
    }
    Ok(outcomes)
}

/// Parses a report in mocha's JSON. A failed hook appears in it as a failed test, and the tests that depend on the hook are missing.
fn add_outcomes(outcomes: &mut Outcomes, report: &str) -> Result<()> {
    let report: Value = serde_json::from_str(report).context("it did not come to its end")?;
    for (kind, passed) in [("passes", true), ("failures", false), ("pending", false)] {
        for test in report[kind].as_array().with_context(|| format!("a report has {kind}"))? {
            outcomes.add(test["fullTitle"].as_str().context("a test has a title")?, passed);
        }
    }
    Ok(())
}

fn install(suite: ClientSuite, home: &Home) -> Result<()> {
    let files = text_files(&suite.sources(), &["json"])?;
    home.install(&files, || {
        home.copy(&files)?;
        let programs = home.path.join("bin");
        write_file(&programs.join("make"), LIMITED_MAKE)?;
        run_to_end(Command::new("chmod").arg("+x").arg(programs.join("make")))?;
        let mut npm = Command::new("npm");
        npm.args(["ci", "--no-audit", "--no-fund"]).env("PATH", path_beginning_with(&programs));
        // Unlike the workspace (.cargo/config.toml), this package needs a real C++ compiler.
        npm.env_remove("CXX");
        run_to_end(npm.current_dir(&home.path))
    })
}

fn path_beginning_with(folder: &Path) -> OsString {
    let mut path = folder.as_os_str().to_owned();
    path.push(":");
    path.push(std::env::var_os("PATH").unwrap_or_default());
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outcomes_are_read_from_mochas_report() {
        let report = r#"{"passes": [{"fullTitle": "A does"}], "pending": [{"fullTitle": "A may"}],
                         "failures": [{"fullTitle": "A \"before each\" hook for \"does more\""}]}"#;
        let expected = [("A does", true), ("A may", false), ("A \"before each\" hook for \"does more\"", false)];
        let mut outcomes = Outcomes::default();
        add_outcomes(&mut outcomes, report).unwrap();
        assert_eq!(outcomes, expected.into_iter().collect());
        assert!(add_outcomes(&mut outcomes, "").is_err());
    }
}
