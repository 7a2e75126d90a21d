//! Parses the steps that a page tells its reader to follow, from its code blocks and the text around them.
//!
//! - A block of Python or Java is a file; the text before it ends with the file's name.
//! - A block of shell is a command. It runs "in a terminal of its own" if the text before it says so. `# exits with 1` gives its exit code;
//!   the default is 0.
//! - A block of text is the output of the preceding commands, line by line; differences in white space are ignored.
//! - "Ctrl-C" interrupts the last command that was started in a terminal of its own.

/// One step.
#[derive(Debug)]
pub(crate) enum Step {
    /// Save a file.
    Save { name: String, text: String },
    /// Run commands.
    Run { commands: String, in_own_terminal: bool, exit_code: i32, prints: Vec<String> },
    /// Press Ctrl-C in the terminal that was opened last.
    InterruptLast,
}

/// The steps of `page`.
pub(crate) fn steps(page: &str) -> Vec<Step> {
    let mut steps = Vec::new();
    // The parts alternate between text and code blocks, and text comes last.
    let mut parts = page.split("```");
    loop {
        let words = parts.next().expect("a fence is closed");
        if words.contains("Ctrl-C") {
            steps.push(Step::InterruptLast);
        }
        let Some(block) = parts.next() else { return steps };
        let (language, text) = block.split_once('\n').expect("a block has lines");
        match language {
            "sh" => steps.push(typed(words, text)),
            "text" => match steps.last_mut() {
                Some(Step::Run { prints, .. }) => prints.extend(text.lines().map(str::to_owned)),
                _ => panic!("nothing was typed that could print {text}"),
            },
            "python" | "java" => steps.push(Step::Save { name: named(words), text: text.to_owned() }),
            other => panic!("what is to be done with {other}?"),
        }
    }
}

fn typed(words: &str, commands: &str) -> Step {
    let exit_code = commands
        .split_once("# exits with ")
        .map_or(0, |(_, code)| code.trim().parse().unwrap_or_else(|_| panic!("{commands}: no exit code")));
    let in_own_terminal = words.contains("in a terminal of its own");
    Step::Run { commands: commands.to_owned(), in_own_terminal, exit_code, prints: Vec::new() }
}

fn named(words: &str) -> String {
    words.rsplit('`').nth(1).expect("the file has a name").to_owned()
}

#[test]
fn a_page_is_parsed_into_steps() {
    let page = "# P\n\nSave it as `a.py`:\n\n```python\nprint(1)\n```\n\nRun it, in a terminal of its own:\n\n\
                ```sh\npython a.py # exits with 3\n```\n\n```text\none\n```\n\nPress Ctrl-C.\n";
    let steps = steps(page);
    let [Step::Save { name, text }, Step::Run { commands, in_own_terminal, exit_code, prints }, Step::InterruptLast] =
        &steps[..]
    else {
        panic!("{steps:?}")
    };
    assert_eq!((name.as_str(), text.as_str()), ("a.py", "print(1)\n"));
    assert_eq!((commands.as_str(), in_own_terminal, exit_code), ("python a.py # exits with 3\n", &true, &3));
    assert_eq!(prints, &["one"]);
}
