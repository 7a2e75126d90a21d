//! Tells an option of Kafka's that a tool lacks from one that is misspelt.

use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, Error, ErrorKind};

/// All options of Kafka's tools, with a line for each tool and each subcommand. `cargo xtask parity record` takes them from `--help`.
const KAFKA_OPTIONS: &str = include_str!("kafka_options.txt");

/// Replacements for options that are not supported.
const ADVICE: &[(&str, &str)] = &[
    ("--bootstrap-controller", "use --bootstrap-server with a broker's address"),
    ("--consumer-config", "use --command-config"),
    ("--add-scram", "set sasl.scram.initial.users to its value"),
    ("-S", "set sasl.scram.initial.users to its value"),
];

/// The options of one of Kafka's tools, or of one of its subcommands.
struct Usage {
    subcommand: Option<&'static str>,
    options: Vec<&'static str>,
}

fn usages(tool: &str) -> impl Iterator<Item = Usage> {
    KAFKA_OPTIONS.lines().filter_map(move |line| {
        let (command, options) = line.split_once(':')?;
        let mut words = command.split(' ');
        let options = options.split_whitespace().collect();
        (words.next() == Some(tool)).then(|| Usage { subcommand: words.next(), options })
    })
}

/// Returns the line for the user if `error` is about an option or a subcommand in `line` that Kafka's tool has.
pub(super) fn explain(tool: &Command, line: &[OsString], error: &Error) -> Option<String> {
    let tool = tool.get_name();
    if error.kind() == ErrorKind::InvalidSubcommand {
        let word = error.get(ContextKind::InvalidSubcommand)?.to_string();
        let is_kafkas = usages(tool).any(|usage| usage.subcommand == Some(word.as_str()));
        return is_kafkas.then(|| format!("{tool}: Kafka's command {word} is not supported"));
    }
    let word = error.get(ContextKind::InvalidArg).filter(|_| error.kind() == ErrorKind::UnknownArgument)?.to_string();
    // A tool with subcommands takes its own options only before them, so these are not mixed with those of the subcommand.
    let before =
        line.iter().map(|it| it.to_string_lossy()).take_while(|it| it.split('=').next() != Some(word.as_str()));
    let subcommand =
        before.filter_map(|it| usages(tool).find_map(|usage| usage.subcommand.filter(|name| *name == it))).next();
    let options = usages(tool).find(|usage| usage.subcommand == subcommand)?.options;
    let abbreviated: Vec<_> = options.iter().filter(|option| option.starts_with(&word)).collect();
    let option = match abbreviated[..] {
        [only] => only,
        _ => options.iter().find(|option| **option == word)?,
    };
    let advice = ADVICE.iter().find(|(name, _)| name == option).map(|(_, advice)| format!(": {advice}"));
    Some(format!("{tool}: Kafka's option {option} is not supported{}", advice.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::super::tests::commands;
    use super::*;

    fn explained(line: &str) -> Option<String> {
        let line: Vec<OsString> = line.split(' ').map(Into::into).collect();
        let tool = commands().into_iter().find(|tool| line[0] == tool.get_name()).unwrap();
        explain(&tool, &line, &tool.clone().try_get_matches_from(&line).err()?)
    }

    fn built(command: &Command) -> Command {
        let mut command = command.clone();
        command.build();
        command
    }

    fn has(command: &Command, option: &str) -> bool {
        built(command).get_arguments().any(|argument| {
            let longs = argument.get_long().into_iter().chain(argument.get_all_aliases().unwrap_or_default());
            let short = argument.get_short().map(|short| format!("-{short}"));
            longs.map(|long| format!("--{long}")).chain(short).any(|name| name == option)
        })
    }

    /// This also finds an option that would be taken for the abbreviation of another.
    #[test]
    fn each_option_of_kafkas_tools_is_supported_or_named() {
        let mut unnamed = Vec::new();
        // Kafka's start script has no --help, and passes its options on.
        for tool in commands().iter().filter(|tool| tool.get_name() != "kafka-server-start") {
            let name = tool.get_name();
            assert!(usages(name).next().is_some(), "{name} is not in kafka_options.txt");
            for Usage { subcommand, options } in usages(name) {
                let start = subcommand.map_or(name.to_owned(), |subcommand| format!("{name} {subcommand}"));
                match subcommand.map_or(Some(tool), |subcommand| tool.find_subcommand(subcommand)) {
                    Some(command) => {
                        let lines = options.iter().filter(|it| !has(command, it)).map(|it| format!("{start} {it}"));
                        unnamed.extend(lines.filter(|line| explained(line).is_none()));
                    }
                    // The tool names it itself.
                    None if built(tool).is_allow_external_subcommands_set() => {}
                    None => unnamed.extend(explained(&start).is_none().then_some(start)),
                }
            }
        }
        assert!(unnamed.is_empty(), "{unnamed:#?}");
    }

    #[test]
    fn only_what_kafka_has_in_this_place_is_named() {
        let named = "kafka-features: Kafka's option --bootstrap-controller is not supported: use --bootstrap-server with a broker's address";
        assert_eq!(explained("kafka-features --bootstrap-controller=a:1 describe").as_deref(), Some(named));
        assert_eq!(explained("kafka-features --bootstrap-c a:1 describe").as_deref(), Some(named));
        assert_eq!(explained("kafka-topics --list --topc t"), None);
        assert_eq!(explained("kafka-features --bootstrap-server a:1 describe --command-config file"), None);
        assert_eq!(explained("kafka-storage formt"), None);
    }
}
