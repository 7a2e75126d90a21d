//! The differences between two texts, line by line.
//!
//! Source: Myers, "An O(ND) Difference Algorithm and Its Variations", 1986.

use maud::{Markup, html};
use ottla_admin::text::counted;

use super::{count, text};

/// The most added and removed lines that are matched up. The search takes memory in proportion to the square.
const EDITS_MAX: usize = 1000;

/// The most comparisons of lines.
const STEPS_MAX: usize = 5_000_000;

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
pub(crate) fn show(old: &str, new: &str) -> Option<Markup> {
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
fn row(run: &[Option<Line<'_>>]) -> Markup {
    match run[0] {
        Some(Line::Kept(line)) => html! { span { "  " (text::block(line)) } },
        Some(Line::Removed(line)) => html! { del.bad { "- " (text::block(line)) } },
        Some(Line::Added(line)) => html! { ins.good { "+ " (text::block(line)) } },
        None => html! { span.fold { "  " (counted(count(run.len()), "unchanged line", "unchanged lines")) } },
    }
}

/// All lines of both texts. Beyond the limits, everything between the first and the last change counts as replaced.
fn compare<'a>(old: &[&'a str], new: &[&'a str]) -> Vec<Line<'a>> {
    let (head, old) = old.split_at(old.iter().zip(new).take_while(|(one, other)| one == other).count());
    let new = &new[head.len()..];
    let tail_len = old.iter().rev().zip(new.iter().rev()).take_while(|(one, other)| one == other).count();
    let (old, tail) = old.split_at(old.len() - tail_len);
    let new = &new[..new.len() - tail_len];
    let middle = match search(old, new) {
        Some(rounds) => trace_back(old, new, &rounds),
        None => old.iter().copied().map(Line::Removed).chain(new.iter().copied().map(Line::Added)).collect(),
    };
    head.iter().copied().map(Line::Kept).chain(middle).chain(tail.iter().copied().map(Line::Kept)).collect()
}

/// `rounds[edits][added]` is the furthest position in `old` that so many edits reach, if `added` of them add a line.
/// The last entry of the last round has reached the end of both texts.
fn search(old: &[&str], new: &[&str]) -> Option<Vec<Vec<usize>>> {
    let mut rounds: Vec<Vec<usize>> = Vec::new();
    let mut steps = 0;
    for edits in 0..=EDITS_MAX {
        let mut round = Vec::with_capacity(edits + 1);
        for added in 0..=edits {
            let start = rounds.last().map_or(0, |previous| last_edit(previous, added).0);
            let new_start = start + added - (edits - added);
            let pairs = old.iter().skip(start).zip(new.iter().skip(new_start));
            let same = pairs.take_while(|(one, other)| one == other).count();
            round.push(start + same);
            if start + same == old.len() && new_start + same == new.len() {
                rounds.push(round);
                return Some(rounds);
            }
            steps += same + 1;
            if steps > STEPS_MAX {
                return None;
            }
        }
        rounds.push(round);
    }
    None
}

/// The position in the old text after the best edit that follows the round `previous`, and true if it adds a line.
fn last_edit(previous: &[usize], added: usize) -> (usize, bool) {
    let by_adding = added.checked_sub(1).map(|before| (previous[before], true));
    let by_removing = previous.get(added).map(|position| (position + 1, false));
    by_adding.max(by_removing).unwrap_or_default()
}

fn trace_back<'a>(old: &[&'a str], new: &[&'a str], rounds: &[Vec<usize>]) -> Vec<Line<'a>> {
    let mut lines = Vec::new();
    let mut end = old.len();
    let mut added = rounds.last().map_or(0, |last| last.len() - 1);
    for (edits_before, previous) in rounds.iter().enumerate().rev().skip(1) {
        let (start, is_added) = last_edit(previous, added);
        lines.extend(old[start..end].iter().rev().copied().map(Line::Kept));
        if is_added {
            added -= 1;
            end = start;
            lines.push(Line::Added(new[end + added - (edits_before - added)]));
        } else {
            end = start - 1;
            lines.push(Line::Removed(old[end]));
        }
    }
    lines.extend(old[..end].iter().rev().copied().map(Line::Kept));
    lines.reverse();
    lines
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

    /// The length of the longest common subsequence, by its definition.
    fn common_len(old: &[&str], new: &[&str]) -> usize {
        match (old, new) {
            ([one, old @ ..], [other, new @ ..]) if one == other => 1 + common_len(old, new),
            ([_, old_rest @ ..], [_, new_rest @ ..]) => common_len(old_rest, new).max(common_len(old, new_rest)),
            _ => 0,
        }
    }

    fn any_lines() -> impl Strategy<Value = Vec<&'static str>> {
        proptest::collection::vec(proptest::sample::select(vec!["a", "b", "c"]), 0..9)
    }

    proptest! {
        #[test]
        fn both_texts_are_restored_with_the_fewest_edits(old in any_lines(), new in any_lines()) {
            let lines = compare(&old, &new);
            prop_assert_eq!(lines.iter().filter(|line| matches!(line, Line::Kept(_))).count(), common_len(&old, &new));
            prop_assert_eq!(sides(&lines), [old, new]);
        }
    }

    #[test]
    fn too_many_edits_replace_the_middle() {
        let [old, new] = ["a", "b"].map(|line| [&["first"][..], &[line; EDITS_MAX], &["last"]].concat());
        let lines = compare(&old, &new);
        assert_eq!(lines[..2], [Line::Kept("first"), Line::Removed("a")]);
        assert_eq!(sides(&lines), [old, new]);
    }

    #[test]
    fn distant_lines_are_folded_and_markup_is_text() {
        let shown = show(&("x\n".repeat(7) + "<a>"), &("x\n".repeat(7) + "<b>")).unwrap().into_string();
        assert!(shown.contains("  2 unchanged lines</span><span>  x"), "{shown}");
        assert!(shown.contains(r#"- &lt;a&gt;</del><ins class="good">+ &lt;b&gt;</ins>"#), "{shown}");
        assert!(show("a\r\nb", "a\nb\n").is_none());
    }
}
