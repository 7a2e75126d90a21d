//! [`KafkaTools`]: Apache Kafka's command-line tools and classes, including its broker. Maven downloads them once into the target
//! directory.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};

use crate::home::{Home, run, run_text, text_files};
use crate::jvm::{QUICK_JVM, class_archive};

/// The folder that holds the releases.
const KIND: &str = "kafka";
const VERSION: &str = "4.4.0";
/// The last line of releases that runs with ZooKeeper.
const ZOOKEEPER_KAFKA_VERSION: &str = "3.9.1";
/// Artifacts of `org.apache.kafka`; Maven adds their dependencies.
const ARTIFACTS: [&str; 2] = ["kafka-tools", "kafka_2.13"];
const AVRO_VERSION: &str = "1.12.2";
/// Longer than any tool takes that talks to a broker.
const LIMIT_SECONDS: &str = "60";
/// The options of a JVM that does little work.
pub(crate) const QUICK: [&str; 3] = [QUICK_JVM[0], QUICK_JVM[1], "-Xmx256m"];
const DUMP_LOG: &str = "org.apache.kafka.tools.DumpLogSegments";

/// The folder with the tools' jars. The first use needs Maven, every use Java.
#[derive(Debug)]
pub struct KafkaTools {
    libs: PathBuf,
    /// Further options of the JVM of a tool.
    tool_options: Vec<String>,
}

impl KafkaTools {
    /// Returns the tools, after downloading them if necessary.
    pub fn get() -> Result<Self> {
        let tools = Self::of_release(VERSION)?;
        Ok(Self { tool_options: class_archive(&Home::new(KIND, VERSION))?.into(), ..tools })
    }

    /// The tools of another release than the tests use.
    pub fn of_release(version: &str) -> Result<Self> {
        Self::download(version, &ARTIFACTS.map(|artifact| dependency("org.apache.kafka", artifact, version)).concat())
    }

    /// The tools with Streams, MirrorMaker and Connect's file connectors. Unlike the tools alone, they write their log to standard error.
    pub fn with_applications() -> Result<Self> {
        let artifacts = ARTIFACTS.into_iter().chain(["connect-file", "connect-mirror", "kafka-streams"]);
        let kafkas: String = artifacts.map(of_kafka).collect();
        let log = dependency("org.slf4j", "slf4j-simple", "1.7.36");
        Self::download(&format!("{VERSION}-applications"), &(kafkas + &log))
    }

    /// The broker of Kafka 3.9, and ZooKeeper.
    pub(crate) fn with_zookeeper() -> Result<Self> {
        Self::download(ZOOKEEPER_KAFKA_VERSION, &dependency("org.apache.kafka", "kafka_2.13", ZOOKEEPER_KAFKA_VERSION))
    }

    /// Kafka's broker, and its test fixtures, which have `LocalTieredStorage`.
    pub(crate) fn with_tiered_storage() -> Result<Self> {
        let fixtures =
            of_kafka("kafka-storage").replace("</version>", "</version><classifier>test-fixtures</classifier>");
        Self::download(&format!("{VERSION}-tiering"), &(of_kafka("kafka_2.13") + &fixtures))
    }

    /// Apache Avro's library in place of Kafka's classes, for [`KafkaTools::program`].
    pub fn avro() -> Result<Self> {
        Self::download(&format!("avro-{AVRO_VERSION}"), &dependency("org.apache.avro", "avro", AVRO_VERSION))
    }

    fn download(name: &str, dependencies: &str) -> Result<Self> {
        let (home, files) = (Home::new(KIND, name), [("pom.xml".into(), pom(dependencies))]);
        home.install(&files, || home.copy(&files).and_then(|()| home.maven(&[]))).context("get Kafka")?;
        Ok(Self { libs: home.jars(), tool_options: Vec::new() })
    }

    /// Runs `kafka-dump-log` over `files` and returns its output. The exit code is success even for damaged files; only the output shows
    /// damage.
    pub fn dump_log(&self, arguments: &[&str], files: &[PathBuf]) -> Result<String> {
        let mut command = self.java();
        command.arg(DUMP_LOG).args(arguments).arg("--files");
        command.arg(files.iter().map(|file| file.display().to_string()).collect::<Vec<_>>().join(","));
        run_text(&mut command)
    }

    /// Runs the tool `class` with `input`, and returns its standard output.
    pub fn run_class(&self, class: &str, arguments: &[&str], input: &[u8]) -> Result<String> {
        let mut command = Command::new("timeout");
        let java = self.java();
        command.args(["--signal=KILL", LIMIT_SECONDS]).arg(java.get_program()).args(java.get_args());
        command.arg(class).args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().with_context(|| format!("run {class}"))?;
        child
            .stdin
            .take()
            .expect("it was asked for")
            .write_all(input)
            .with_context(|| format!("give {class} input"))?;
        let output = child.wait_with_output().with_context(|| format!("wait for {class}"))?;
        let words = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{class} {}: {}\n{words}", arguments.join(" "), output.status);
        String::from_utf8(output.stdout).with_context(|| format!("{class} wrote no UTF-8"))
    }

    /// Compiles and runs a Java source file that uses Kafka's classes, and returns its output.
    pub fn run_source(&self, file: &Path) -> Result<String> {
        let mut command = self.java();
        command.arg(file);
        run_text(&mut command)
    }

    /// Compiles the Java files in `sources`, unless they are unchanged, and returns the command that runs their class `main`.
    pub fn program(&self, sources: &Path, main: &str) -> Result<Command> {
        let (home, files) = (Home::new("java", main), text_files(sources, &["java"])?);
        let class_path = format!("{}/*:{}", self.libs.display(), home.path.display());
        home.install(&files, || {
            let mut javac = Command::new("javac");
            javac.args(QUICK.map(|option| format!("-J{option}"))).args(["-proc:none", "-cp", &class_path, "-d"]);
            run(javac.arg(&home.path).args(files.iter().map(|(path, _)| sources.join(path))))
        })?;
        let mut command = self.java();
        // The last class path counts.
        command.args(["-cp", &class_path, main]);
        Ok(command)
    }

    pub(crate) fn java(&self) -> Command {
        let mut java = self.jvm(&QUICK);
        java.args(&self.tool_options);
        java
    }

    /// A JVM with `options` and Kafka's classes. Performance data are off, because the JVM prints problems with their file among the tool's
    /// output.
    pub(crate) fn jvm(&self, options: &[&str]) -> Command {
        let mut command = Command::new("java");
        command.args(options).args(["-XX:-UsePerfData", "-cp"]).arg(format!("{}/*", self.libs.display()));
        command
    }
}

fn of_kafka(artifact: &str) -> String {
    dependency("org.apache.kafka", artifact, VERSION)
}

fn dependency(group: &str, artifact: &str, version: &str) -> String {
    format!(
        "<dependency><groupId>{group}</groupId><artifactId>{artifact}</artifactId><version>{version}</version></dependency>"
    )
}

fn pom(dependencies: &str) -> String {
    format!(
        r#"<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>local</groupId>
  <artifactId>kafka-here</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>{dependencies}</dependencies>
</project>
"#
    )
}
