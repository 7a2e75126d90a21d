//! `docs/using/first-hour.md`, executed word for word in an empty folder: the test saves its files, runs its commands in a shell, and looks
//! for the output that it shows.
#![expect(clippy::disallowed_methods, reason = "saves and reads files as a newcomer does, outside of any simulation")]

mod script;

use script::Step;
use testkit::QUICK_JVM;

use crate::terminal::Terminal;

const PAGE: &str = include_str!("../../../../../docs/using/first-hour.md");

#[test]
fn the_first_hour_works_as_written() {
    let _ports = crate::default_ports();
    let folder = tempfile::tempdir().expect("an empty folder");
    let quick_jvm = format!("export JAVA_TOOL_OPTIONS='{}'", QUICK_JVM.join(" "));
    let mut terminals = Vec::new();
    for step in script::steps(PAGE) {
        match step {
            Step::Save { name, text } => {
                std::fs::write(folder.path().join(&name), text).unwrap_or_else(|error| panic!("save {name}: {error}"));
            }
            Step::InterruptLast => terminals.pop().map(Terminal::interrupt).expect("something runs in a terminal"),
            Step::Run { commands, in_own_terminal, exit_code, prints } => {
                let mut terminal = Terminal::run(folder.path(), &format!("{quick_jvm}\n{commands}"));
                if !in_own_terminal {
                    assert_eq!(terminal.end(), exit_code, "{commands}\n{}", terminal.output());
                }
                prints.iter().for_each(|line| terminal.wait_for(line));
                if in_own_terminal {
                    terminals.push(terminal);
                }
            }
        }
    }
    assert!(!terminals.is_empty(), "the page starts a node");

    // The page shows only the job that has failed. The other one must not be dead too.
    let mut letters = Terminal::run(folder.path(), "ottla consume dlq.mail --exit");
    assert_eq!(letters.end(), 0, "{}", letters.output());
    assert_eq!(letters.output(), "nowhere\n");
}
