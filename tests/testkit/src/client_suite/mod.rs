//! [`ClientSuite`]: the tests that client libraries ship in their packages, run unchanged against a broker.

mod cargo;
mod mocha;
mod outcomes;
mod pytest;

use std::ffi::OsStr;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result};

pub use outcomes::Outcomes;

use cargo::Crate;

use crate::home::{Home, append, write_file};
use crate::{Broker, Launcher, requests};

/// The folder that holds the suites' homes.
const KIND: &str = "suites";

/// Kafka's default port, which one of the tests demands.
const PORT: u16 = 9092;

/// Longer than any suite takes on a machine that is busy with other tests.
const LIMIT_SECONDS: &str = "900";

const RDKAFKA: Crate = Crate {
    version: "0.39.0",
    updates: &[],
    variables: &[("KAFKA_VERSION", "4.0.0")],
    // tests/suites/README.md has the reasons.
    skipped_tests: &["test_base_producer_timeout", "test_produce_consume_message_queue_nonempty_callback"],
    broker_variable: "KAFKA_HOST",
};

const RSKAFKA: Crate = Crate {
    version: "0.6.0",
    updates: &[("rsasl", "2.2.1")],
    variables: &[("TEST_INTEGRATION", "1"), ("TEST_BROKER_IMPL", "kafka")],
    skipped_tests: &[],
    broker_variable: "KAFKA_CONNECT",
};

/// The test suite of a client library in one version. `tests/suites/README.md` names their sources.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientSuite {
    /// The suite of kafka-python.
    KafkaPython,
    /// The suite of the rdkafka crate, over librdkafka.
    Rdkafka,
    /// The suite of rskafka, which compares it with an older librdkafka.
    Rskafka,
    /// The end-to-end tests of node-rdkafka, over librdkafka.
    NodeRdkafka,
}

impl ClientSuite {
    /// The suite's name, which its files have too.
    pub fn name(self) -> &'static str {
        match self {
            Self::KafkaPython => "kafka-python",
            Self::Rdkafka => "rdkafka",
            Self::Rskafka => "rskafka",
            Self::NodeRdkafka => "node-rdkafka",
        }
    }

    /// Starts a broker with the settings and topics that the suite expects.
    pub fn start_broker(self) -> Result<Broker> {
        let address = SocketAddr::from((self.host(), PORT));
        let launcher = Launcher::default().listen_at(address).setting("group.initial.rebalance.delay.ms", 0);
        let launcher = match self {
            Self::KafkaPython => launcher
                .setting("node.id", 0)
                .setting("num.partitions", 4)
                .setting("group.min.session.timeout.ms", 2_000)
                .setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
                .setting("allow.everyone.if.no.acl.found", true)
                // The suite checks the value of this broker setting.
                .setting("advertised.listeners", format!("PLAINTEXT://{address}")),
            Self::Rdkafka => launcher.setting("node.id", 0).setting("num.partitions", 3),
            Self::Rskafka => launcher.setting("auto.create.topics.enable", false),
            Self::NodeRdkafka => launcher.setting("num.partitions", 1),
        };
        let broker = launcher.start()?;
        if self == Self::NodeRdkafka {
            requests::make_topic(&mut broker.client()?, "test", 1, &[]);
        }
        Ok(broker)
    }

    /// A loopback address for each suite, so that their brokers do not collide.
    fn host(self) -> Ipv4Addr {
        match self {
            // Some of these tests connect to localhost whatever they are configured with.
            Self::Rdkafka => Ipv4Addr::LOCALHOST,
            Self::KafkaPython => Ipv4Addr::new(127, 0, 9, 1),
            Self::Rskafka => Ipv4Addr::new(127, 0, 9, 2),
            Self::NodeRdkafka => Ipv4Addr::new(127, 0, 9, 3),
        }
    }

    /// Installs the suite of kafka-python ahead of its run. The others are built by their runs.
    pub fn install_kafka_python() -> Result<()> {
        pytest::install(Self::KafkaPython, &Self::KafkaPython.home())
    }

    /// Runs the whole suite against the broker at `bootstrap`, after installing and building it if necessary. Errors: the suite cannot be
    /// run. A failing test is not an error.
    pub fn run(self, bootstrap: &str) -> Result<Outcomes> {
        write_file(&self.log_path(), "")?;
        let outcomes = match self {
            Self::KafkaPython => pytest::run(self, bootstrap),
            Self::Rdkafka => cargo::run(self, &RDKAFKA, bootstrap),
            Self::Rskafka => cargo::run(self, &RSKAFKA, bootstrap),
            Self::NodeRdkafka => mocha::run(self, bootstrap),
        };
        outcomes.with_context(|| format!("run the suite of {}", self.name()))
    }

    /// The path of the log with the output of the last run.
    pub fn log_path(self) -> PathBuf {
        self.home().beside("log")
    }

    fn home(self) -> Home {
        Home::new(KIND, self.name())
    }

    /// The folder with the files that install this suite.
    fn sources(self) -> PathBuf {
        sources().join(self.name())
    }

    /// Runs `command` and returns its standard output. A failing exit code is not an error, since it only means that tests fail. All output
    /// is appended to the log at [`ClientSuite::log_path`].
    fn run_tests(self, command: &mut Command) -> Result<String> {
        let output = command.stdin(Stdio::null()).output().with_context(|| format!("run {command:?}"))?;
        append(&self.log_path(), &[&output.stdout, &output.stderr])?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

/// Runs `program` under a time limit, after which it is killed.
fn limited(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("timeout");
    command.args(["--signal=KILL", LIMIT_SECONDS]).arg(program);
    command
}

/// The folder with the files that install the suites.
fn sources() -> PathBuf {
    PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../suites"))
}
