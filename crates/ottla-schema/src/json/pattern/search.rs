//! Runs a [`Program`] by backtracking. Each of its steps, and each character that it reads, spends the [`Allowance`].

use fancy_regex::{Assertion, LookAround};

use super::program::{Class, Program, Step, is_behind};
use crate::allowance::{Allowance, Exhausted};

/// The most entries of the trail, which take 16 bytes each. A loop over anything but one class adds one in each round.
const TRAIL_MAX: usize = 1 << 21;

/// A step of the program takes about as long as reading so many characters.
const STEP_COST: usize = 4;

/// The value of a slot before its first note.
const UNSET: u32 = u32::MAX;

pub(super) fn is_match(program: &Program, text: &str, allowance: &Allowance) -> Result<bool, Exhausted> {
    if text.len() >= UNSET as usize {
        return Err(allowance.forfeit());
    }
    allowance.spend(program.slot_count)?;

    let slots = vec![UNSET; program.slot_count];
    let mut search = Search { steps: &program.steps, text, allowance, slots, trail: Vec::new() };
    for start in (0..=text.len()).filter(|start| text.is_char_boundary(*start)) {
        if search.run(Place { step: 0, at: start }, false)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

struct Search<'a> {
    steps: &'a [Step],
    text: &'a str,
    allowance: &'a Allowance,
    slots: Vec<u32>,
    /// The way back, for when a step fails.
    trail: Vec<Entry>,
}

/// A step, and a position in the text.
#[derive(Clone, Copy)]
struct Place {
    step: usize,
    at: usize,
}

#[derive(Clone, Copy)]
enum Entry {
    Retry {
        step: u32,
        at: u32,
    },
    /// A run has reached `at`, and can give characters back as far as `least`.
    GiveBack {
        step: u32,
        at: u32,
        least: u32,
    },
    Restore {
        slot: u32,
        value: u32,
    },
}

impl Search<'_> {
    /// Returns the position at which the steps from `place` on reach their `Match`. A failure leaves no trace.
    fn run(&mut self, mut place: Place, is_backward: bool) -> Result<Option<usize>, Exhausted> {
        let base = self.trail.len();
        while !matches!(self.steps[place.step], Step::Match) {
            self.allowance.spend(STEP_COST)?;
            if self.trail.len() >= TRAIL_MAX {
                return Err(self.allowance.forfeit());
            }
            match self.advance(place, is_backward)?.or_else(|| self.backtrack(base)) {
                Some(next) => place = next,
                None => return Ok(None),
            }
        }

        // Nothing backtracks into a nested match, but its groups must be undone with it.
        self.trail.extract_if(base.., |entry| !matches!(entry, Entry::Restore { .. })).for_each(drop);
        Ok(Some(place.at))
    }

    /// Takes one step. `None` if it fails.
    fn advance(&mut self, Place { step, at }: Place, is_backward: bool) -> Result<Option<Place>, Exhausted> {
        let next_at = |at| Place { step: step + 1, at };
        let steps = self.steps;
        Ok(match steps[step] {
            Step::Run { ref class, min, max } => {
                self.take_run(class, [min, max], next_at(at), is_backward)?.map(next_at)
            }
            Step::Fork { first, second } => {
                self.trail.push(Entry::Retry { step: second as u32, at: at as u32 });
                Some(Place { step: first, at })
            }
            Step::Jump(step) => Some(Place { step, at }),
            Step::Note(slot) => {
                let value = std::mem::replace(&mut self.slots[slot], at as u32);
                self.trail.push(Entry::Restore { slot: slot as u32, value });
                Some(next_at(at))
            }
            Step::Advanced(slot) => (self.slots[slot] as usize != at).then(|| next_at(at)),
            Step::Assert(assertion) => holds(assertion, self.text.as_bytes(), at).then(|| next_at(at)),
            Step::Backreference(group) => self.take_again(group, at, is_backward)?.map(next_at),
            Step::IfCaptured { group, otherwise } => {
                Some(if self.captured(group).is_some() { next_at(at) } else { Place { step: otherwise, at } })
            }
            Step::Nested { look, next } => {
                let end = self.run(next_at(at), look.map_or(is_backward, is_behind))?;
                let at = match look {
                    None => end,
                    Some(LookAround::LookAhead | LookAround::LookBehind) => end.map(|_| at),
                    Some(LookAround::LookAheadNeg | LookAround::LookBehindNeg) => end.is_none().then_some(at),
                };
                at.map(|at| Place { step: next, at })
            }
            Step::Match => unreachable!("a run ends before this step"),
        })
    }

    /// Takes `min` to `max` characters of `class` at the position of `next`, and returns the position after them.
    fn take_run(
        &mut self,
        class: &Class,
        [min, max]: [usize; 2],
        next: Place,
        is_backward: bool,
    ) -> Result<Option<usize>, Exhausted> {
        let (mut at, mut least, mut count) = (next.at, next.at, 0);
        let mut rest = if is_backward { self.text[..at].chars() } else { self.text[at..].chars() };
        while count < max
            && let Some(character) = if is_backward { rest.next_back() } else { rest.next() }
            && class.contains(character)
        {
            at = if is_backward { at - character.len_utf8() } else { at + character.len_utf8() };
            count += 1;
            least = if count <= min { at } else { least };
        }
        self.allowance.spend(count)?;

        if count > min {
            self.trail.push(Entry::GiveBack { step: next.step as u32, at: at as u32, least: least as u32 });
        }
        Ok((count >= min).then_some(at))
    }

    /// Takes the text of `group` at `at`, and returns the position after it.
    fn take_again(&self, group: usize, at: usize, is_backward: bool) -> Result<Option<usize>, Exhausted> {
        let Some(captured) = self.captured(group) else { return Ok(None) };
        self.allowance.spend(captured.len() / 8)?;
        Ok(match is_backward {
            true => self.text[..at].strip_suffix(captured).map(str::len),
            false => self.text[at..].starts_with(captured).then_some(at + captured.len()),
        })
    }

    fn captured(&self, group: usize) -> Option<&str> {
        self.text.get(self.slots[2 * group] as usize..self.slots[2 * group + 1] as usize)
    }

    /// Undoes the trail up to its latest open choice. `None` if there is none above `base`.
    fn backtrack(&mut self, base: usize) -> Option<Place> {
        while self.trail.len() > base {
            match self.trail.pop()? {
                Entry::Restore { slot, value } => self.slots[slot as usize] = value,
                Entry::Retry { step, at } => return Some(Place { step: step as usize, at: at as usize }),
                Entry::GiveBack { step, at, least } => {
                    let at = match least < at {
                        true => self.text.floor_char_boundary(at as usize - 1),
                        false => self.text.ceil_char_boundary(at as usize + 1),
                    };
                    if at != least as usize {
                        self.trail.push(Entry::GiveBack { step, at: at as u32, least });
                    }
                    return Some(Place { step: step as usize, at });
                }
            }
        }
        None
    }
}

/// Words are ASCII, as in ECMAScript.
fn holds(assertion: Assertion, text: &[u8], at: usize) -> bool {
    let (before, after) = (text[..at].last().copied(), text.get(at).copied());
    let is_word = |byte: Option<u8>| byte.is_some_and(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    let ends_line = |byte: Option<u8>| matches!(byte, None | Some(b'\n' | b'\r'));
    match assertion {
        Assertion::StartText => before.is_none(),
        Assertion::EndText => after.is_none(),
        Assertion::EndTextIgnoreTrailingNewlines { .. } => matches!(&text[at..], [] | [b'\n']),
        Assertion::StartLine { .. } | Assertion::StartLineOniguruma { .. } => ends_line(before),
        Assertion::EndLine { .. } => ends_line(after),
        Assertion::WordBoundary => is_word(before) != is_word(after),
        Assertion::NotWordBoundary => is_word(before) == is_word(after),
        Assertion::LeftWordBoundary => !is_word(before) && is_word(after),
        Assertion::RightWordBoundary => is_word(before) && !is_word(after),
        Assertion::LeftWordHalfBoundary => !is_word(before),
        Assertion::RightWordHalfBoundary => !is_word(after),
    }
}
