//! The suite of kafka-python. Its source distribution contains integration tests, which pytest runs.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result};

use super::{ClientSuite, Outcomes, limited};
use crate::binary;
use crate::home::{Home, make_folder, read_file, run as run_to_end, text_files, write_file};

const PACKAGE: &str = "kafka-python==3.0.13";
const FOLDER: &str = "kafka_python-3.0.13";

/// The Kafka version that the client and its tests assume. It is the one that the client infers from the versions of our APIs.
const KAFKA_VERSION: &str = "4.3.0";

/// Far longer than any test takes; one of them waits for ten seconds.
const TEST_LIMIT_SECONDS: &str = "60";

/// The common prefix of the tests' names.
const COMMON: &str = "test/integration/";

/// The tests that start brokers of their own, and skip themselves or fail if they are given one.
const WITH_OWN_BROKERS: [&str; 2] =
    ["test/integration/test_sasl_integration.py", "test/integration/test_ssl_integration.py"];

/// Attempts after a failure, because of a race in the client. If a consumer without a group subscribes while a metadata response about no
/// topic is on its way, it takes that response for one about its topic, does not ask again, and reads nothing. A defect of the broker would
/// show in every attempt.
const RERUNS_MAX: &str = "5";

pub(super) fn run(suite: ClientSuite, bootstrap: &str) -> Result<Outcomes> {
    let home = suite.home();
    install(suite, &home)?;
    let written = home.path.join("outcomes");
    write_file(&written, "")?;
    let mut others = pytest(suite, &home, &written);
    others.arg(COMMON).args(WITH_OWN_BROKERS.iter().flat_map(|file| ["--ignore", file]));
    suite.run_tests(others.env("KAFKA_URI", format!("kafka://{bootstrap}")))?;
    let mut secured = pytest(suite, &home, &written);
    suite.run_tests(secured.args(WITH_OWN_BROKERS).args(["-p", "own_brokers"]).env("OTTLA_BIN", binary()))?;
    parse(&read_file(&written).context("read the outcomes")?)
}

/// A run of pytest that adds its outcomes to the file `written`.
fn pytest(suite: ClientSuite, home: &Home, written: &Path) -> Command {
    let mut pytest = limited(home.path.join("venv/bin/pytest"));
    pytest.args(["-p", "outcomes", "-p", "no:cacheprovider", "-q", "--tb=short", "--show-capture=no"]);
    pytest.args(["--reruns", RERUNS_MAX, "--rerun-except", "IncompatibleBrokerVersion"]);
    pytest.args(["--timeout", TEST_LIMIT_SECONDS, "--timeout-method=signal"]).current_dir(home.path.join(FOLDER));
    pytest.env("PYTHONPATH", suite.sources()).env("PYTHONDONTWRITEBYTECODE", "1").env("OUTCOMES", written);
    // The tests demand a folder of Kafka's, although nothing in it is run.
    pytest.env("KAFKA_ROOT", home.path.join("no-kafka")).env("KAFKA_VERSION", KAFKA_VERSION);
    pytest
}

/// Parses lines of `OUTCOME TEST`, several for each test.
fn parse(text: &str) -> Result<Outcomes> {
    let mut outcomes = Outcomes::default();
    for line in text.lines() {
        let (outcome, test) = line.split_once(' ').with_context(|| format!("an outcome: {line}"))?;
        outcomes.add(test.strip_prefix(COMMON).unwrap_or(test), outcome == "passed");
    }
    Ok(outcomes)
}

pub(super) fn install(suite: ClientSuite, home: &Home) -> Result<()> {
    let sources = suite.sources();
    home.install(&text_files(&sources, &["txt", "py"])?, || {
        home.python_packages(&sources.join("requirements.txt"))?;
        let download = ["download", "--no-deps", "--no-binary", ":all:", PACKAGE];
        run_to_end(home.pip()?.args(download).current_dir(&home.path))?;
        run_to_end(Command::new("tar").args(["-xzf", &format!("{FOLDER}.tar.gz")]).current_dir(&home.path))?;
        // These files are missing in the distribution.
        let tests = home.path.join(FOLDER).join("test");
        write_file(&tests.join("__init__.py"), "")?;
        write_file(&tests.join("service.py"), &read_file(&sources.join("service.py")).context("read service.py")?)?;
        make_folder(&home.path.join("no-kafka"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_fails_if_any_of_its_parts_does() {
        let text = "passed test/integration/a.py::t\npassed test/integration/a.py::t\nfailed test/integration/a.py::t\n\
                    skipped test/integration/b.py::t[x]\npassed test/integration/c.py::t\n";
        let outcomes = parse(text).unwrap();
        assert_eq!((outcomes.passed(), outcomes.not_passed()), (1, 2));
        assert!(parse("passed\n").is_err());
    }
}
