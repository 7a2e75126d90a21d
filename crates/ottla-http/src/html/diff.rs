//! The differences between two texts, line by line.

use maud::{Html, html};
use ottla_admin::text::counted;
use similar::{Algorithm, ChangeTag};

use super::{count, text};

/// The unchanged lines that are shown on each side of a change.
const CONTEXT_LEN: usize = 5;

/// The most rows that are shown.
const ROWS_MAX: usize = 5000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Line<'a> {
    Kept(&'a str),
    Removed(&'a str),
    Added(&'a str),
}

/// The changed lines with those around them; `None` if the texts have the same lines.
pub(crate) fn show(old: &str, new: &str) -> Option<Html> {
    let lines = compare(&Vec::from_iter(old.lines()), &Vec::from_iter(new.lines()));
    let is_change = |line: &Line<'_>| !matches!(line, Line::Kept(_));
    if !lines.iter().any(is_change) {
        return None;
    }
    let around = |at: usize| &lines[at.saturating_sub(CONTEXT_LEN)..lines.len().min(at + CONTEXT_LEN + 1)];
    let is_shown = |at: usize| around(at).iter().any(is_change);
    let marked = Vec::from_iter(lines.iter().enumerate().map(|(at, line)| is_shown(at).then_some(*line)));
    let mut rows = marked.chunk_by(|one, next| one.is_none() && next.is_none());
    Some(html! {
        pre.diff tabindex="0" { code { @for run in rows.by_ref().take(ROWS_MAX) { (row(run)) } } }
        @if rows.next().is_some() { p.faint { "These are the first " (count(ROWS_MAX)) " lines." } }
    })
}

/// One line, or a run of hidden ones. The sign says what the colour does.
fn row(run: &[Option<Line<'_>>]) -> Html {
    match run[0] {
        Some(Line::Kept(line)) => html! { span { "  " (text::block(line)) } },
        Some(Line::Removed(line)) => html! { del.bad { "- " (text::block(line)) } },
        Some(Line::Added(line)) => html! { ins.good { "+ " (text::block(line)) } },
        None => html! { span.fold { "  " (counted(count(run.len()), "unchanged line", "unchanged lines")) } },
    }
}

/// All lines of both texts. The search is bounded as Git's is, so very different texts may get more changes than they need.
fn compare<'a>(old: &[&'a str], new: &[&'a str]) -> Vec<Line<'a>> {
    let operations = similar::capture_diff_slices(Algorithm::Myers, old, new);
    let changes = operations.iter().flat_map(|operation| operation.iter_changes(old, new));
    Vec::from_iter(changes.map(|change| match change.tag() {
        ChangeTag::Equal => Line::Kept(change.value()),
        ChangeTag::Delete => Line::Removed(change.value()),
        ChangeTag::Insert => Line::Added(change.value()),
    }))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn sides<'a>(lines: &[Line<'a>]) -> [Vec<&'a str>; 2] {
        let mut sides = [Vec::new(), Vec::new()];
        for line in lines {
            match *line {
                Line::Kept(text) => sides.iter_mut().for_each(|side| side.push(text)),
                Line::Removed(text) => sides[0].push(text),
                Line::Added(text) => sides[1].push(text),
            }
        }
        sides
    }

    fn any_lines() -> impl Strategy<Value = Vec<&'static str>> {
        proptest::collection::vec(proptest::sample::select(vec!["a", "b", "c"]), 0..9)
    }

    proptest! {
        #[test]
        fn both_texts_are_restored(old in any_lines(), new in any_lines()) {
            let lines = compare(&old, &new);
            prop_assert_eq!(sides(&lines), [old, new]);
        }
    }

    #[test]
    fn distant_lines_are_folded_and_markup_is_text() {
        let shown = show(&("x\n".repeat(7) + "<a>"), &("x\n".repeat(7) + "<b>")).unwrap().into_string();
        assert!(shown.contains("  2 unchanged lines</span><span>  x"), "{shown}");
        assert!(shown.contains(r#"- &lt;a&gt;</del><ins class="good">+ &lt;b&gt;</ins>"#), "{shown}");
        assert!(show("a\r\nb", "a\nb\n").is_none());
    }
}
