//! Maven projects, and the JVMs that run them. Most run for seconds only, and so spend their time starting.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::home::{Home, run, run_text, write_file};

/// The options for such a JVM: a cheap collector and a quick compiler.
pub const QUICK_JVM: [&str; 2] = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"];

/// The classes of which every program on Kafka's client loads many.
const CLIENT_PACKAGES: [&str; 2] = ["org/apache/kafka/clients/", "org/apache/kafka/common/"];

impl Home {
    /// Runs `goals` of the Maven project in the folder, and copies its dependencies to [`Home::jars`].
    pub(crate) fn maven(&self, goals: &[&str]) -> Result<()> {
        write_file(&self.path.join(".mvn/jvm.config"), &QUICK_JVM.join("\n"))?;
        let mut maven = Command::new("mvn");
        maven.args(["--batch-mode", "--quiet"]).args(goals);
        maven.args(["dependency:copy-dependencies", "-DincludeScope=runtime"]);
        run(maven.arg(format!("-DoutputDirectory={}", self.jars().display())).current_dir(&self.path))
    }

    /// The folder with the dependencies of a Maven project.
    pub(crate) fn jars(&self) -> PathBuf {
        self.path.join("libs")
    }
}

/// The options with which a JVM maps the classes of Kafka's client from an archive, instead of loading and verifying each. Its class path
/// must begin with the jars of `project`. The archive is made at the first call, which takes as long as a dozen starts save.
pub(crate) fn class_archive(project: &Home) -> Result<[String; 2]> {
    let home = Home { path: project.path.join("archive") };
    let archive = format!("-XX:SharedArchiveFile={}", home.path.join("classes.jsa").display());
    home.install(&[], || {
        let list = home.path.join("classes.txt");
        write_file(&list, &client_classes(&project.jars())?)?;

        let mut java = Command::new("java");
        java.args(QUICK_JVM).args(["-Xshare:dump", &archive, "-cp"]).arg(project.jars().join("*"));
        run(java.arg(format!("-XX:ExtraSharedClassListFile={}", list.display())))
    })?;

    // Another JDK ignores the archive, and would say so among the program's output.
    Ok([archive, "-Xlog:disable".to_owned()])
}

/// The names of the classes in [`CLIENT_PACKAGES`], one in each line.
fn client_classes(jars: &Path) -> Result<String> {
    let entries = run_text(Command::new("jar").args(["--list", "--file"]).arg(client_jar(jars)?))?;
    let classes = entries.lines().filter_map(|entry| entry.strip_suffix(".class"));
    let of_client = classes.filter(|class| CLIENT_PACKAGES.iter().any(|package| class.starts_with(package)));
    Ok(of_client.map(|class| format!("{class}\n")).collect())
}

fn client_jar(jars: &Path) -> Result<PathBuf> {
    let mut entries = jars.read_dir()?.flatten();
    let jar = entries.find(|entry| entry.file_name().to_string_lossy().starts_with("kafka-clients-"));
    Ok(jar.with_context(|| format!("{} has no kafka-clients", jars.display()))?.path())
}
