//! [`KafkaApplication`]: a program on Kafka's libraries that runs until it is ended, such as a worker of Connect.

use std::process::{Child, Stdio};

use anyhow::{Context as _, Result};
use tempfile::TempDir;

use crate::KafkaTools;
use crate::home::{make_file, write_file};
use crate::kafka_tools::QUICK;

/// A JVM, and a folder for its log and its temporary files. Dropping it kills the process.
#[derive(Debug)]
pub struct KafkaApplication {
    main: String,
    child: Child,
    folder: TempDir,
}

impl KafkaApplication {
    /// Starts `main`, a class or a source file, with a file of `settings` as its argument, in a small JVM. `tools` are those of
    /// [`KafkaTools::with_applications`].
    pub fn start(tools: &KafkaTools, main: &str, settings: &str) -> Result<KafkaApplication> {
        KafkaApplication::start_in(tools, &QUICK, main, settings)
    }

    /// Does the same as [`KafkaApplication::start`] in a JVM with the options `jvm`.
    pub fn start_in(tools: &KafkaTools, jvm: &[&str], main: &str, settings: &str) -> Result<KafkaApplication> {
        let folder = tempfile::tempdir().context("make a folder")?;
        let (file, log) = (folder.path().join("settings"), make_file(&folder.path().join("log"))?);
        write_file(&file, settings)?;
        let mut java = tools.jvm(jvm);
        java.arg(format!("-Djava.io.tmpdir={}", folder.path().display())).arg(main).arg(file);
        let child = java.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn();
        Ok(KafkaApplication { main: main.to_owned(), child: child.with_context(|| format!("start {main}"))?, folder })
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Everything that it has logged so far.
    #[expect(clippy::disallowed_methods, reason = "reads what a process under test wrote, outside of any simulation")]
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(self.folder.path().join("log")).expect("it was made")).into_owned()
    }

    /// Checks that it runs, logs, and has logged no error.
    ///
    /// # Panics
    /// Otherwise, with the log from the first error on.
    pub fn assert_healthy(&mut self) {
        let (main, log) = (&self.main, self.log());
        let is_error = |line: &str| line.contains("] ERROR ") || line.starts_with("Exception in thread");
        let errors: Vec<&str> = log.lines().skip_while(|line| !is_error(line)).take(100).collect();
        assert!(errors.is_empty(), "{main}:\n{}", errors.join("\n"));
        assert!(log.contains("] INFO "), "{main} has no log in which errors would show:\n{log}");
        assert!(matches!(self.child.try_wait(), Ok(None)), "{main} has ended:\n{log}");
    }
}

impl Drop for KafkaApplication {
    fn drop(&mut self) {
        // The process may have ended by itself; then there is nothing to kill.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
