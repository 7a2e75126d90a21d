//! [`Program`]: a pattern as steps for `search.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;

use fancy_regex::{Assertion, Expr, LookAround};
use regex_syntax::hir::{self, HirKind};

/// The most parts of a pattern, with its counted repetitions written out.
const PARTS_MAX: usize = 100_000;

const INVALID: &str = "is not a regular expression of ECMAScript";

#[derive(Debug)]
pub(in crate::json) struct Program {
    pub(super) steps: Box<[Step]>,
    /// The number of positions that a search notes: the start and end of each group, and then those of loops.
    pub(super) slot_count: usize,
}

/// A step that succeeds goes on to the next one, unless it names another.
#[derive(Debug)]
pub(super) enum Step {
    /// Takes as many characters as it can, and gives them back one by one.
    Run {
        class: Arc<Class>,
        min: usize,
        max: usize,
    },
    /// Goes to `first`, and to `second` if that fails.
    Fork {
        first: usize,
        second: usize,
    },
    Jump(usize),
    /// Notes the position in a slot.
    Note(usize),
    /// Fails at the position of a slot, so that a loop ends once it takes nothing.
    Advanced(usize),
    Assert(Assertion),
    Backreference(usize),
    IfCaptured {
        group: usize,
        otherwise: usize,
    },
    /// Runs the following steps up to their own `Match`, and never backtracks into them. `None` is an atomic group.
    Nested {
        look: Option<LookAround>,
        next: usize,
    },
    Match,
}

/// A set of characters, as ascending ranges.
#[derive(Debug)]
pub(super) struct Class(Box<[(char, char)]>);

/// The classes of a schema by their text. One such as `\p{L}` takes kilobytes.
#[derive(Debug, Default)]
pub(super) struct Classes {
    by_text: BTreeMap<String, Arc<Class>>,
    bytes: usize,
}

struct Builder<'a> {
    steps: Vec<Step>,
    classes: &'a mut Classes,
    /// The number of each group by the address of its content. Empty if nothing refers to a group.
    groups: BTreeMap<*const Expr, usize>,
    slot_count: usize,
    parts: usize,
    /// True within a lookbehind, which is matched from right to left.
    is_backward: bool,
}

/// The error continues the sentence "the pattern …".
type Result<T = ()> = std::result::Result<T, &'static str>;

impl Program {
    pub(super) fn compile(pattern: &str, classes: &mut Classes) -> Result<Program> {
        let translated = jsonschema_regex::to_rust_regex(pattern).map_err(|()| INVALID)?;
        let root = Expr::parse_tree(&translated).map_err(|_| INVALID)?.expr;

        let mut groups = BTreeMap::new();
        if root.has_descendant_or_self(|it| matches!(it, Expr::Backref { .. })) {
            number_groups(&root, &mut groups);
        }

        let slot_count = 2 * (groups.len() + 1);
        let mut builder = Builder { steps: Vec::new(), classes, groups, slot_count, parts: 0, is_backward: false };
        builder.add(&root)?;
        builder.steps.push(Step::Match);
        Ok(Program { steps: builder.steps.into(), slot_count: builder.slot_count })
    }
}

impl Builder<'_> {
    /// The parser has bounded the depth of `expr`.
    fn add(&mut self, expr: &Expr) -> Result {
        self.parts += 1;
        if self.parts > PARTS_MAX {
            return Err("is too large with its repetitions written out");
        }

        match expr {
            Expr::Empty => (),
            _ if is_one_character(expr) => self.run(expr, 1, 1)?,
            Expr::Concat(parts) if self.is_backward => parts.iter().rev().try_for_each(|part| self.add(part))?,
            Expr::Concat(parts) => parts.iter().try_for_each(|part| self.add(part))?,
            Expr::Alt(choices) => self.alternation(choices)?,
            Expr::Group(content) => self.group(content)?,
            Expr::Repeat { child, lo, hi, greedy: true } if is_one_character(child) => self.run(child, *lo, *hi)?,
            Expr::Repeat { child, lo, hi, greedy } => self.repetition(child, *lo, *hi, *greedy)?,
            Expr::LookAround(content, look) => self.nested(content, Some(*look))?,
            Expr::AtomicGroup(content) => self.nested(content, None)?,
            Expr::Assertion(assertion) => self.steps.push(Step::Assert(*assertion)),
            Expr::Backref { group, casei: false } => self.steps.push(Step::Backreference(self.checked(*group)?)),
            Expr::Conditional { condition, true_branch, false_branch } => {
                self.conditional(condition, true_branch, false_branch)?;
            }
            _ => return Err(INVALID),
        }
        Ok(())
    }

    fn run(&mut self, character: &Expr, min: usize, max: usize) -> Result {
        let class = self.classes.of(character)?;
        self.steps.push(Step::Run { class, min, max });
        Ok(())
    }

    fn alternation(&mut self, choices: &[Expr]) -> Result {
        let Some((last, others)) = choices.split_last() else { return Ok(()) };
        let mut exits = Vec::new();
        for choice in others {
            let fork = self.placeholder();
            self.add(choice)?;
            exits.push(self.placeholder());
            self.steps[fork] = Step::Fork { first: fork + 1, second: self.steps.len() };
        }
        self.add(last)?;

        let end = self.steps.len();
        exits.into_iter().for_each(|exit| self.steps[exit] = Step::Jump(end));
        Ok(())
    }

    fn group(&mut self, content: &Expr) -> Result {
        let Some(&group) = self.groups.get(&std::ptr::from_ref(content)) else { return self.add(content) };
        self.steps.push(Step::Note(2 * group + usize::from(self.is_backward)));
        self.add(content)?;
        self.steps.push(Step::Note(2 * group + usize::from(!self.is_backward)));
        Ok(())
    }

    fn repetition(&mut self, content: &Expr, min: usize, max: usize, is_greedy: bool) -> Result {
        (0..min).try_for_each(|_| self.add(content))?;

        let mut forks = Vec::new();
        if max == usize::MAX {
            forks.push(self.placeholder());
            self.advancing(content)?;
            self.steps.push(Step::Jump(forks[0]));
        } else {
            for _ in min..max {
                forks.push(self.placeholder());
                self.advancing(content)?;
            }
        }

        let end = self.steps.len();
        for fork in forks {
            let (first, second) = if is_greedy { (fork + 1, end) } else { (end, fork + 1) };
            self.steps[fork] = Step::Fork { first, second };
        }
        Ok(())
    }

    /// Adds `content` so that it fails if it takes no character.
    fn advancing(&mut self, content: &Expr) -> Result {
        if takes_a_character(content) {
            return self.add(content);
        }
        let slot = self.slot_count;
        self.slot_count += 1;
        self.steps.push(Step::Note(slot));
        self.add(content)?;
        self.steps.push(Step::Advanced(slot));
        Ok(())
    }

    fn nested(&mut self, content: &Expr, look: Option<LookAround>) -> Result {
        let was_backward = self.is_backward;
        self.is_backward = look.map_or(was_backward, is_behind);
        let start = self.placeholder();
        self.add(content)?;
        self.steps.push(Step::Match);

        self.steps[start] = Step::Nested { look, next: self.steps.len() };
        self.is_backward = was_backward;
        Ok(())
    }

    /// The translation wraps each backreference in one, because in ECMAScript a group that has not matched is empty.
    fn conditional(&mut self, condition: &Expr, then: &Expr, otherwise: &Expr) -> Result {
        let Expr::BackrefExistsCondition { group, .. } = condition else { return Err(INVALID) };
        let test = self.placeholder();
        self.add(then)?;
        let exit = self.placeholder();
        self.add(otherwise)?;

        self.steps[test] = Step::IfCaptured { group: self.checked(*group)?, otherwise: exit + 1 };
        self.steps[exit] = Step::Jump(self.steps.len());
        Ok(())
    }

    fn checked(&self, group: usize) -> Result<usize> {
        if (1..=self.groups.len()).contains(&group) { Ok(group) } else { Err(INVALID) }
    }

    /// Adds a step whose target is not known yet, and returns its index.
    fn placeholder(&mut self) -> usize {
        self.steps.push(Step::Match);
        self.steps.len() - 1
    }
}

impl Class {
    pub(super) fn contains(&self, character: char) -> bool {
        let next = self.0.get(self.0.partition_point(|(_, last)| *last < character));
        next.is_some_and(|(first, _)| *first <= character)
    }
}

impl Classes {
    pub(super) fn size_in_bytes(&self) -> usize {
        self.bytes
    }

    fn of(&mut self, character: &Expr) -> Result<Arc<Class>> {
        let mut text = String::new();
        character.to_str(&mut text, 0);
        if let Some(class) = self.by_text.get(&text) {
            return Ok(class.clone());
        }

        let ranges: Box<[_]> = match regex_syntax::parse(&text).map_err(|_| INVALID)?.into_kind() {
            HirKind::Literal(hir::Literal(bytes)) => {
                String::from_utf8_lossy(&bytes).chars().map(|it| (it, it)).collect()
            }
            HirKind::Class(hir::Class::Unicode(class)) => class.iter().map(|it| (it.start(), it.end())).collect(),
            HirKind::Class(hir::Class::Bytes(class)) => {
                class.iter().map(|it| (char::from(it.start()), char::from(it.end()))).collect()
            }
            _ => return Err(INVALID),
        };
        self.bytes += text.len() + size_of_val(&*ranges);
        Ok(self.by_text.entry(text).or_insert(Arc::new(Class(ranges))).clone())
    }
}

pub(super) fn is_behind(look: LookAround) -> bool {
    matches!(look, LookAround::LookBehind | LookAround::LookBehindNeg)
}

fn number_groups(expr: &Expr, groups: &mut BTreeMap<*const Expr, usize>) {
    if let Expr::Group(content) = expr {
        groups.insert(Arc::as_ptr(content), groups.len() + 1);
    }
    expr.children_iter().for_each(|child| number_groups(child, groups));
}

fn is_one_character(expr: &Expr) -> bool {
    match expr {
        Expr::Literal { val, .. } => val.chars().count() == 1,
        _ => matches!(expr, Expr::Any { .. } | Expr::Delegate { .. }),
    }
}

/// True only if every match of `expr` does.
fn takes_a_character(expr: &Expr) -> bool {
    match expr {
        Expr::Concat(parts) => parts.iter().any(takes_a_character),
        Expr::Alt(choices) => choices.iter().all(takes_a_character),
        Expr::Group(content) => takes_a_character(content),
        Expr::Repeat { child, lo: 1.., .. } => takes_a_character(child),
        _ => is_one_character(expr),
    }
}
