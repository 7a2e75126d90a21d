//! [`Operator`]: runs the commands of `docs/operating/migration.md` and `second-site.md`, and others, in a shell.

use std::cell::RefCell;

use serde_json::Value;
use tempfile::TempDir;
use testkit::wait;

use crate::manual::{commands, run};

const PAGE: &str = include_str!("../../../../../docs/operating/migration.md");

const SECOND_SITE: &str = include_str!("../../../../../docs/operating/second-site.md");

/// The functions `original` and `copy` run `ottla` against the two clusters.
const FUNCTIONS: &str = r#"
    original() { ottla "$@" --bootstrap-server "$KAFKA"; }
    copy() { ottla "$@" --bootstrap-server "$OTTLA"; }
"#;

/// Follows the page in one directory.
pub(crate) struct Operator {
    directory: TempDir,
    source: String,
    copy: String,
    transcript: RefCell<String>,
}

/// The blocks of commands in the section `heading` of the page on migration.
pub(crate) fn section<const N: usize>(heading: &str) -> [&'static str; N] {
    commands(PAGE, heading)
}

/// The command with which a second site takes over.
pub(crate) fn failover_command() -> &'static str {
    commands::<1>(SECOND_SITE, "Fail over")[0]
}

impl Operator {
    /// An operator of the clusters with these bootstrap servers.
    pub(crate) fn new(source: &str, copy: &str) -> Operator {
        let directory = tempfile::tempdir().expect("a temporary directory");
        Operator { directory, source: source.to_owned(), copy: copy.to_owned(), transcript: RefCell::default() }
    }

    /// Returns the output of `commands`, as an error if any fails.
    pub(crate) fn attempt(&self, commands: &str) -> Result<String, String> {
        let (source, copy) = (self.source.as_str(), self.copy.as_str());
        let variables = [("KAFKA", source), ("OTTLA", copy), ("STANDBY", copy), ("PASSWORD", "secret")];
        let outcome = run(self.directory.path(), &variables, &format!("{FUNCTIONS}{commands}"));
        let (Ok(output) | Err(output)) = &outcome;
        self.transcript.borrow_mut().push_str(output);
        outcome
    }

    /// Returns the output of `commands`, which must succeed.
    #[track_caller]
    pub(crate) fn run(&self, commands: &str) -> String {
        match self.attempt(commands) {
            Ok(output) => output,
            Err(output) => panic!("{commands}\n{output}"),
        }
    }

    /// Returns the JSON that `command` prints.
    #[track_caller]
    pub(crate) fn json(&self, command: &str) -> Value {
        let output = self.run(&format!("{command} --json"));
        output.parse().unwrap_or_else(|error| panic!("{command}: {error}\n{output}"))
    }

    /// Waits until the description of `mirror` meets `condition`, and returns it.
    #[track_caller]
    pub(crate) fn wait_for(&self, mirror: &str, condition: impl Fn(&Value) -> bool) -> Value {
        let describe = || self.json(&format!("copy mirror describe {mirror}"));
        let found = wait::for_up_to(wait::TIMEOUT, || Some(describe()).filter(&condition));
        assert!(found.is_some(), "{:#}", describe());
        found.unwrap_or_default()
    }

    /// Asserts that the copy has the source's ACLs, except those on the cluster. Returns them.
    #[track_caller]
    pub(crate) fn assert_acls_are_copied(&self) -> String {
        let mut expected = self.json("original acl list");
        expected.as_array_mut().expect("a list").retain(|acl| acl["resource_type"] != "CLUSTER");
        wait::for_up_to(wait::TIMEOUT, || (self.json("copy acl list") == expected).then_some(()));
        assert_eq!(self.json("copy acl list"), expected);
        expected.to_string()
    }

    /// The output of all commands so far.
    pub(crate) fn transcript(&self) -> String {
        self.transcript.borrow().clone()
    }
}
