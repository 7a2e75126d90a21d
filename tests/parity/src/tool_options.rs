//! The options of Kafka's console tools, from their `--help`. Ottla's tools have the list, to name those that they lack.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};

use crate::files;
use crate::pattern::Pattern;
use crate::tools::Jvm;

const PATH: &str = "../../crates/ottla/src/cli/kafka_tools/kafka_options.txt";

/// Writes the list for the tools that it names. To add a tool, add a line with its name and a colon.
pub fn record_tool_options() -> Result<()> {
    files::write(PATH, &ask_kafka(&files::read(PATH)?)?)
}

/// Fails unless the list has the options that Kafka's tools show.
pub fn check_tool_options() -> Result<()> {
    let listed = files::read(PATH)?;
    let shown = ask_kafka(&listed)?;
    ensure!(listed == shown, "{PATH} is outdated; Kafka's tools have\n{shown}");
    Ok(())
}

fn ask_kafka(listed: &str) -> Result<String> {
    let (mut jvm, mut text) = (Jvm::start()?, String::new());
    for tool in BTreeSet::from_iter(listed.lines().filter_map(|line| line.split([' ', ':']).next())) {
        let help = help_of(&mut jvm, tool)?;
        text += &line(tool, &help);
        for subcommand in subcommands(&help) {
            let command = format!("{tool} {subcommand}");
            text += &line(&command, &help_of(&mut jvm, &command)?);
        }
    }
    Ok(text)
}

fn help_of(jvm: &mut Jvm, command: &str) -> Result<String> {
    let words: Vec<String> = command.split(' ').chain(["--help"]).map(str::to_owned).collect();
    jvm.call(&words).or_else(|_| {
        // The help before this one has ended the JVM.
        *jvm = Jvm::start()?;
        jvm.call(&words)
    })
}

/// Kafka's two parsers both begin a line with the names of an option, and put at least two blanks before its description.
fn line(command: &str, help: &str) -> String {
    let (names, name) = (Pattern::fixed(r"^ {0,2}-.*?(?=  |$)"), Pattern::fixed(r"(?<=^ *|, )--?[a-zA-Z][\w.-]*"));
    let options = help.lines().flat_map(|line| names.matches(line)).flat_map(|names| name.matches(names));
    let options: Vec<_> = BTreeSet::from_iter(options).into_iter().map(|option| format!(" {option}")).collect();
    format!("{command}:{}\n", options.concat())
}

fn subcommands(help: &str) -> Vec<&str> {
    let section = help.lines().skip_while(|line| !["positional arguments:", "commands:"].contains(line));
    let entries = section.take_while(|line| !line.is_empty()).filter_map(|line| line.strip_prefix("    "));
    entries.filter_map(|entry| entry.split(' ').next()).filter(|name| !name.is_empty()).collect()
}
