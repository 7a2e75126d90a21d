//! Messages, help texts and documents use the words that a Kafka engineer searches for.

use tidy::rust::literals;
use tidy::{Source, assert_none, sources};

/// Words to avoid, and the words to use instead.
const GLOSSARY: &[(&[&str], &str)] = &[
    (&["refuse", "refuses", "refused", "refusing", "refusal", "refusals"], "reject, deny"),
    (&["turn away", "turns away", "turned away"], "reject"),
    (&["try again", "tries again", "tried again", "trying again"], "retry"),
    (&["the lead", "its lead", "their lead"], "leadership"),
    (&["founds", "founded", "founding", "founder", "founders"], "bootstrap"),
    (&["is told", "are told"], "advertise, receive"),
    (&["room"], "disk space, memory"),
    (&["folder", "folders"], "directory"),
    (&["figures"], "metrics"),
    (&["heard from", "heard of"], "reachable"),
    (&["stand still", "stands still", "stood still"], "pause"),
    (&["cut off", "cut back", "is cut", "are cut", "was cut"], "truncate, disconnect"),
    (&["last run", "earlier run"], "before the restart, previous registration"),
    (&["unanswered", "no answer", "not answer", "not answered"], "response, respond"),
    (&["give up", "gives up", "gave up", "given up"], "abort, time out, expire"),
    (&["go on without", "goes on without"], "continue without, remove from the ISR"),
    (&["anew"], "again"),
    (&["stranger", "strangers"], "unauthenticated client"),
    (&["newcomer", "newcomers"], "new broker"),
    (&["hindrance"], "fault"),
    (&["out of account"], "ignore"),
];

/// Established phrases that contain a word to avoid.
const ESTABLISHED: &[&str] = &["connection refused"];

/// The words of `text` in lower case, each between two spaces. Code in backticks and `{placeholders}` are left out, and names such as
/// `a_b` or `a.b` stay whole.
fn prose(text: &str) -> String {
    let outside_code: Vec<&str> = text.split('`').step_by(2).collect();
    let text = outside_code.join(" | ").to_lowercase();
    let words = text.split(|c: char| c.is_whitespace() || "\"\\()[]*".contains(c));
    let words = words.filter(|word| !word.is_empty()).map(|word| match word.strip_suffix(['.', ',', ':', ';', '?']) {
        Some(word) => format!("{word} |"),
        None => word.to_owned(),
    });
    let prose = format!(" {} ", words.collect::<Vec<_>>().join(" "));
    ESTABLISHED.iter().fold(prose, |prose, phrase| prose.replace(phrase, "|"))
}

/// A finding for each word of the glossary in `text`.
fn findings(text: &str) -> Vec<String> {
    let prose = prose(text);
    let all = GLOSSARY.iter().flat_map(|(avoided, better)| avoided.iter().map(move |word| (word, better)));
    let used = all.filter(|(word, _)| prose.contains(&format!(" {word} ")));
    used.map(|(word, better)| format!("\"{word}\": write {better}")).collect()
}

/// The string literals that are sentences. A single word is a key, a label or a path, and those do not change.
fn messages(source: &Source) -> Vec<(usize, String)> {
    let sentences = literals(source.without_tests()).into_iter().filter(|literal| literal.text.contains(' '));
    sentences.map(|literal| (literal.start, literal.text)).collect()
}

/// The doc comments that clap turns into help texts.
fn help_texts(source: &Source) -> Vec<(usize, String)> {
    let is_clap = |item: &str| {
        let mut derives = item.lines().filter(|line| line.starts_with("#[derive("));
        derives.any(|line| ["Parser", "Args", "Subcommand", "ValueEnum"].iter().any(|name| line.contains(name)))
    };
    let comments = |item: &str| -> String {
        item.lines().filter_map(|line| line.strip_prefix("    ")?.trim().strip_prefix("///")).collect()
    };
    let items = pieces(source.without_tests(), "\n}\n").filter(|(_, item)| is_clap(item));
    items.map(|(start, item)| (start, comments(item))).collect()
}

/// The paragraphs of a page. The content of a code block counts as prose, for its comments and quoted messages.
fn paragraphs(source: &Source) -> Vec<(usize, String)> {
    pieces(&source.text, "\n\n").map(|(start, paragraph)| (start, paragraph.replace("```", ""))).collect()
}

/// The pieces of `text` between `separator`s, each with its position.
fn pieces<'a>(text: &'a str, separator: &'a str) -> impl Iterator<Item = (usize, &'a str)> {
    text.split(separator).scan(0, move |next, piece| {
        let start = *next;
        *next += piece.len() + separator.len();
        Some((start, piece))
    })
}

fn check(is_checked: fn(&Source) -> bool, texts: fn(&Source) -> Vec<(usize, String)>) {
    let mut found = Vec::new();
    for source in sources().into_iter().filter(is_checked) {
        for (start, text) in texts(&source) {
            found.extend(findings(&text).iter().map(|finding| format!("{}: {finding}", source.place(start))));
        }
    }
    assert_none(&found, "use Kafka's vocabulary");
}

#[test]
fn messages_follow_the_glossary() {
    check(Source::is_product, messages);
}

#[test]
fn help_texts_follow_the_glossary() {
    check(Source::is_product, help_texts);
}

#[test]
fn documents_follow_the_glossary() {
    check(|source| source.path.ends_with(".md"), paragraphs);
}

#[test]
fn only_whole_words_of_prose_count() {
    assert_eq!(findings("The client is Turned\naway."), ["\"turned away\": write reject"]);
    for fine in ["the leader", "Connection refused", "a `refused` label", "{refusal}", "a_refused_total", "try. Again"]
    {
        assert!(findings(fine).is_empty(), "{fine}");
    }
}
