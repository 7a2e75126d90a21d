//! Checks that every `ottla` command in the `sh` blocks of the README and the manual parses.
#![expect(clippy::disallowed_methods, reason = "reads the pages of the tree")]

use std::path::{Path, PathBuf};

use clap::Parser as _;

use super::Command;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// The directories in `docs/` that are no part of the manual.
const FOR_CONTRIBUTORS: &[&str] = &["adr", "internals"];

/// Values for the shell expansions whose own text is no valid argument.
const EXPANSIONS: &[(&str, &str)] = &[("$((${LAST_DELIVERED_ID#*-} + 1))", "1"), ("$since", "1h")];

/// The words that end a command's arguments.
const OPERATORS: &[&str] = &["|", "||", "&", "&&", ";", "<", ">", ">>", "2>"];

/// The words that may stand before a command, besides assignments.
const PREFIXES: &[&str] = &["do", "if", "sudo", "then", "until", "while"];

/// The pages of the manual in and below `directory`.
fn pages(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(directory).expect("the directory can be listed") {
        let path = entry.expect("the directory can be listed").path();
        if path.extension().is_some_and(|extension| extension == "md") {
            found.push(path);
        } else if path.is_dir() && !FOR_CONTRIBUTORS.iter().any(|name| path.ends_with(name)) {
            found.extend(pages(&path));
        }
    }
    found
}

/// The words of `line` before any comment, without their quotes.
fn words(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;

    for character in line.chars() {
        match (quote, character) {
            (None, '#') if word.is_none() => break,
            (None, ' ') => words.extend(word.take()),
            (None, '\'' | '"') => {
                quote = Some(character);
                word.get_or_insert_default();
            }
            (Some(open), _) if open == character => quote = None,
            _ => word.get_or_insert_default().push(character),
        }
    }

    assert!(quote.is_none(), "a quote is not closed: {line}");
    words.extend(word);
    words
}

/// The words of each `ottla` command in the `sh` blocks of `page`.
fn commands(page: &str) -> Vec<Vec<String>> {
    let script: String = page.split("```").filter_map(|block| block.strip_prefix("sh\n")).collect();
    let mut script = script.replace("\\\n", " ").replace(';', " ; ");
    for &(expansion, value) in EXPANSIONS {
        script = script.replace(expansion, value);
    }

    let is_prefix = |word: &str| PREFIXES.contains(&word) || word.contains('=');
    let mut found = Vec::new();
    for line in script.lines().filter(|line| line.contains("ottla ")) {
        let words = words(line);
        for command in words.split(|word| OPERATORS.contains(&word.as_str())) {
            let mut command: Vec<String> =
                command.iter().skip_while(|word| is_prefix(word.as_str())).cloned().collect();
            // A variable is no address.
            if let Some(option) = command.iter().position(|word| word == "--bootstrap-server")
                && let Some(address) = command.get_mut(option + 1).filter(|address| address.starts_with('$'))
            {
                "localhost:9092".clone_into(address);
            }
            if command.first().is_some_and(|program| program == "ottla") {
                found.push(command);
            }
        }
    }
    found
}

#[test]
fn every_command_in_the_manual_parses() {
    let mut paths = pages(&Path::new(ROOT).join("docs"));
    paths.push(Path::new(ROOT).join("README.md"));

    let (mut count, mut errors) = (0, Vec::new());
    for path in paths {
        for words in commands(&std::fs::read_to_string(&path).expect("the page can be read")) {
            count += 1;
            // clap also returns an error for --help and --version, which it would print to standard output.
            if let Some(error) = Command::try_parse_from(&words).err().filter(clap::Error::use_stderr) {
                errors.push(format!("{}: {}\n{error}", path.display(), words.join(" ")));
            }
        }
    }
    assert!(errors.is_empty(), "{}", errors.join("\n"));
    assert!(count > 100, "only {count} commands were found");
}

#[test]
fn commands_are_found_in_pipes_loops_and_continued_lines() {
    let page = "ottla in prose\n```sh\n\
        echo 'a b' | ottla produce t  # not ottla this\n\
        until A=1 ottla topic \\\n list 2> log; do ottla health & done\n\
        docker build -t ottla .\n```\n";
    let found: Vec<String> = commands(page).iter().map(|words| words.join(" ")).collect();
    assert_eq!(found, ["ottla produce t", "ottla topic list", "ottla health"]);
}
