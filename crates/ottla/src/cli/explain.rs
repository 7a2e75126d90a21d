//! `ottla explain`: the meaning and the remedy of a code in the log.

use anyhow::anyhow;

use super::terminal::output::Output;
use super::terminal::table::Table;
use crate::log_codes::{self, Explanation};
use crate::wrap::wrap;

/// The width of a paragraph, in characters.
const WIDTH: usize = 80;

/// The most codes that an error suggests.
const SUGGESTIONS_MAX: usize = 5;

/// The arguments of `ottla explain`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Every warning and error in the log has a code. This command needs no running node.

Examples:
    ottla explain disk-full
    ottla explain")]
pub(super) struct Explain {
    /// The code; without one, all codes are listed
    code: Option<String>,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(explain: &Explain) -> anyhow::Result<()> {
    let Some(typed) = &explain.code else {
        let mut all: Vec<&Explanation> = log_codes::all().collect();
        all.sort_by_key(|explanation| explanation.code);
        return explain.output.show(&all, &table(&all));
    };
    let explanation = find(typed)?;
    explain.output.show(explanation, &render(explanation))
}

/// The explanation of the code in `typed`. Errors: there is no such code; the message names similar ones.
fn find(typed: &str) -> anyhow::Result<&'static Explanation> {
    let code = normalize(typed);
    log_codes::all().find(|explanation| explanation.code == code).ok_or_else(|| {
        let similar = similar(&code);
        if similar.is_empty() {
            anyhow!("unknown log code {typed:?}: `ottla explain` lists all codes")
        } else {
            anyhow!("unknown log code {typed:?} (did you mean {}?)", similar.join(" or "))
        }
    })
}

/// The code as the log spells it. `typed` may have upper case, underscores or spaces, or be pasted from a text or JSON log with its key.
fn normalize(typed: &str) -> String {
    let text = typed.to_lowercase().replace('_', "-");
    let value = ["code=", "\"code\":"].into_iter().find_map(|key| text.split_once(key));
    let is_separator = |c: char| !c.is_alphanumeric() && c != '-';
    let words = value.map_or(text.as_str(), |(_, rest)| rest).split(is_separator).filter(|word| !word.is_empty());
    // Other fields may follow a pasted value.
    let count = if value.is_some() { 1 } else { usize::MAX };
    words.take(count).collect::<Vec<_>>().join("-")
}

/// The codes that contain `code` or differ from it by a typing error, the closest first.
fn similar(code: &str) -> Vec<&'static str> {
    let mut similar: Vec<(usize, &'static str)> = log_codes::all()
        .map(|explanation| (strsim::osa_distance(code, explanation.code), explanation.code))
        .filter(|&(edits, known)| edits * 4 <= known.len() || (code.len() >= 3 && known.contains(code)))
        .collect();
    similar.sort_unstable();
    similar.into_iter().take(SUGGESTIONS_MAX).map(|(_, known)| known).collect()
}

fn render(explanation: &Explanation) -> String {
    let meaning = wrap(explanation.meaning, WIDTH);
    let remedy = wrap(&format!("Remedy: {}", explanation.remedy), WIDTH);
    let more = explanation.page.map(|page| format!("\nIn the manual: docs/{page}\n")).unwrap_or_default();
    format!("{}\n\n{meaning}\n\n{remedy}\n{more}", explanation.code)
}

fn table(explanations: &[&Explanation]) -> Table {
    let mut table = Table::new(["code", "meaning"]);
    for explanation in explanations {
        table.row([explanation.code.to_owned(), explanation.summary().to_owned()]);
    }
    table
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    fn error(typed: &str) -> String {
        find(typed).unwrap_err().to_string()
    }

    #[test]
    fn every_code_is_found() {
        for explanation in log_codes::all() {
            assert_eq!(find(explanation.code).unwrap().code, explanation.code);
        }
    }

    #[test]
    fn other_spellings_and_pasted_fields_are_found() {
        for typed in [
            "DISK_FULL",
            " Disk full ",
            "`disk-full`",
            "code=disk-full",
            r#"code="disk-full""#,
            r#"WARN disk is full code="disk-full" directory=data"#,
            r#"{"level":"WARN","code": "disk-full","fields":{}}"#,
        ] {
            assert_eq!(find(typed).unwrap().code, "disk-full", "{typed}");
        }
    }

    #[test]
    fn an_unknown_code_gets_the_closest_ones() {
        assert_eq!(error("dsik-full"), r#"unknown log code "dsik-full" (did you mean disk-full?)"#);
        assert_eq!(error("clock"), r#"unknown log code "clock" (did you mean clock-jump or clock-skew?)"#);
        assert_eq!(similar("failed").len(), SUGGESTIONS_MAX);
    }

    #[test]
    fn a_code_that_resembles_none_gets_the_way_to_the_list() {
        for typed in ["", "e", "code=", "größe", "NOT_ENOUGH_REPLICAS"] {
            assert!(error(typed).ends_with("`ottla explain` lists all codes"), "{typed}");
        }
    }

    #[test]
    fn an_explanation_shows_meaning_remedy_and_page() {
        let mut explanation = Explanation { code: "a-b", meaning: "It broke. Badly.", remedy: "Fix it.", page: None };
        assert_eq!(render(&explanation), "a-b\n\nIt broke. Badly.\n\nRemedy: Fix it.\n");
        assert_eq!(table(&[&explanation]).to_string(), "CODE  MEANING\na-b   It broke\n");

        explanation.page = Some("c.md#d");
        assert!(render(&explanation).ends_with("Fix it.\n\nIn the manual: docs/c.md#d\n"));
    }

    /// A remedy must not outlive the command or the option that it names.
    #[test]
    fn explanations_name_commands_and_options_that_exist() {
        let ottla = crate::cli::Command::command();
        let texts = log_codes::all().flat_map(|explanation| [explanation.meaning, explanation.remedy]);
        for line in texts.flat_map(|text| text.split('`')).filter_map(|span| span.strip_prefix("ottla ")) {
            let mut command = &ottla;
            for word in line.split(' ') {
                if let Some(option) = word.strip_prefix("--") {
                    assert!(command.get_arguments().any(|known| known.get_long() == Some(option)), "ottla {line}");
                } else if command.has_subcommands() {
                    command = command.find_subcommand(word).unwrap_or_else(|| panic!("ottla {line}"));
                }
            }
        }
    }
}
