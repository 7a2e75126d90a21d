//! Decides if a reader can read all data of a writer, by the specification's "Schema Resolution".
//!
//! The verdicts are those of Java's `SchemaCompatibility` (the proof `avro-compatibility`), so logical types do not count.
//! The rules have Java's names too. A problem within a branch of a union is reported where it is, not as a missing branch.

use std::collections::BTreeSet;

use super::types::{Enum, Field, Record, Type, TypeId, Types, Union};
use super::warnings::{self, Warning};
use super::{Schema, some_of};
use crate::Incompatibility;
use crate::limits::{DEPTH_MAX, INCOMPATIBILITIES_MAX, STEPS_MAX};

/// The steps that a report counts as. Reports about a branch that is then not chosen take time too.
const REPORT_STEPS: usize = 100;

/// The reasons why `reader` cannot read all data of `writer`.
pub(super) fn check(reader: &Schema, writer: &Schema) -> Vec<Incompatibility> {
    run(reader, writer, None).found
}

/// The warnings about the types that [`check`] compares.
pub(super) fn warn(reader: &Schema, writer: &Schema) -> Vec<Incompatibility> {
    run(reader, writer, Some(Vec::new())).warnings.unwrap_or_default()
}

fn run<'a>(reader: &'a Schema, writer: &'a Schema, warnings: Option<Vec<Incompatibility>>) -> Check<'a> {
    let mut check = Check {
        reader: &reader.types,
        writer: &writer.types,
        path: vec![reader.root_name()],
        entered: BTreeSet::new(),
        entry_order: Vec::new(),
        steps: 0,
        found: Vec::new(),
        warnings,
    };
    if let Err(TooComplex) = check.compare(reader.root, writer.root) {
        let problem = format!("the comparison exceeds {STEPS_MAX} steps or {DEPTH_MAX} levels");
        check.report("SCHEMA_TOO_COMPLEX", problem, "simplify the schema, or use the level NONE".to_owned());
    }
    check
}

struct TooComplex;

struct Check<'a> {
    reader: &'a Types,
    writer: &'a Types,
    /// The reader's name, and then names of fields, `[]` for items and `{}` for the values of a map.
    path: Vec<&'a str>,
    /// The pairs of named types that need no second look: they are compatible, reported, or still being compared.
    entered: BTreeSet<(TypeId, TypeId)>,
    entry_order: Vec<(TypeId, TypeId)>,
    steps: usize,
    found: Vec<Incompatibility>,
    /// `None` unless they are wanted.
    warnings: Option<Vec<Incompatibility>>,
}

impl<'a> Check<'a> {
    fn compare(&mut self, reader_id: TypeId, writer_id: TypeId) -> Result<(), TooComplex> {
        self.spend(1)?;
        if self.found.len() == INCOMPATIBILITIES_MAX {
            return Ok(());
        }
        match (&self.reader[reader_id], &self.writer[writer_id]) {
            (_, Type::Union(writer)) => {
                return writer.branches.iter().try_for_each(|branch| self.compare(reader_id, *branch));
            }
            (Type::Union(reader), _) => return self.choose_branch(reader, writer_id),
            (Type::Array(reader), Type::Array(writer)) => return self.descend("[]", *reader, *writer),
            (Type::Map(reader), Type::Map(writer)) => return self.descend("{}", *reader, *writer),
            (reader, writer) if !kinds_match(reader, writer) => self.report_types(reader, writer),
            (reader, writer) => {
                self.warn(|| warnings::of_types(reader, writer));
                if reader.named().is_some() {
                    return self.compare_named(reader_id, writer_id);
                }
            }
        }
        Ok(())
    }

    fn descend(&mut self, step: &'a str, reader_id: TypeId, writer_id: TypeId) -> Result<(), TooComplex> {
        if self.path.len() > DEPTH_MAX {
            return Err(TooComplex);
        }
        self.path.push(step);
        self.compare(reader_id, writer_id)?;
        self.path.pop();
        Ok(())
    }

    fn compare_named(&mut self, reader_id: TypeId, writer_id: TypeId) -> Result<(), TooComplex> {
        if !self.entered.insert((reader_id, writer_id)) {
            return Ok(());
        }
        self.entry_order.push((reader_id, writer_id));
        let reader = &self.reader[reader_id];
        let writer = &self.writer[writer_id];
        if !names_match(reader, writer) {
            let problem = format!("the reader has {reader}, and the writer {writer}");
            let remedy = format!("keep the name, or add \"{}\" to the reader's aliases", writer.name());
            self.report("NAME_MISMATCH", problem, remedy);
        }
        match (reader, writer) {
            (Type::Record(reader), Type::Record(writer)) => {
                reader.fields.iter().try_for_each(|field| self.compare_field(field, writer))
            }
            (Type::Enum(reader), Type::Enum(writer)) => self.compare_symbols(reader, writer),
            (Type::Fixed(reader), Type::Fixed(writer)) if reader.size != writer.size => {
                let problem = format!("the reader's size is {}, and the writer's {}", reader.size, writer.size);
                self.report(
                    "FIXED_SIZE_MISMATCH",
                    problem,
                    "keep the size, and add a field for the new one".to_owned(),
                );
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn compare_field(&mut self, field: &'a Field, writer: &Record) -> Result<(), TooComplex> {
        self.spend(1 + field.aliases.len())?;
        let names = [&field.name].into_iter().chain(&field.aliases);
        let mut sources = names.filter_map(|name| writer.positions.get(name)).map(|position| &writer.fields[*position]);
        let source = sources.next();
        let other = sources.find(|other| source.is_some_and(|source| source.name != other.name));
        let (rule, problem, remedy) = match (source, other) {
            (Some(source), None) => return self.descend(&field.name, field.type_id, source.type_id),
            (None, _) if field.default.is_some() => {
                self.path.push(&field.name);
                self.warn(|| warnings::of_default(self.reader, field));
                self.path.pop();
                return Ok(());
            }
            (None, _) => (
                "READER_FIELD_MISSING_DEFAULT_VALUE",
                "the reader's field has no default, and the writer does not have the field".to_owned(),
                "give the field a default, or an alias if it was renamed; remove only fields that have a default",
            ),
            // Java throws an exception here.
            (Some(source), Some(other)) => (
                "AMBIGUOUS_FIELD_ALIAS",
                format!("the reader's field matches the writer's fields {} and {}", source.name, other.name),
                "remove an alias from the reader's field",
            ),
        };
        self.path.push(&field.name);
        self.report(rule, problem, remedy.to_owned());
        self.path.pop();
        Ok(())
    }

    fn compare_symbols(&mut self, reader: &Enum, writer: &Enum) -> Result<(), TooComplex> {
        self.spend(writer.symbols.len())?;
        let missing = some_of(writer.symbols.iter().filter(|symbol| !reader.positions.contains_key(*symbol)));
        if !missing.is_empty() && !reader.has_default {
            let problem = format!("the reader's enum {} lacks the writer's symbols {missing}", reader.named.name);
            let remedy = "keep the symbols the same, or give the reader's enum a \"default\" symbol";
            self.report("MISSING_ENUM_SYMBOLS", problem, remedy.to_owned());
        }
        Ok(())
    }

    /// Looks for a branch that reads the writer's type. If none does, it reports the problems of the most similar one.
    fn choose_branch(&mut self, union: &Union, writer_id: TypeId) -> Result<(), TooComplex> {
        let readers = self.reader;
        let writer = &self.writer[writer_id];
        // The branch of the same name comes first, which spares a large union the search.
        let namesake = union.positions.get(&writer.name()).map(|position| union.branches[*position]);
        let others = union.branches.iter().copied().filter(|branch| Some(*branch) != namesake);
        let mut closest = None;
        for branch in namesake.into_iter().chain(others) {
            self.spend(1)?;
            if kinds_match(&readers[branch], writer) && names_match(&readers[branch], writer) {
                let problems = self.attempt(branch, writer_id)?;
                if problems.is_empty() {
                    return Ok(());
                }
                closest.get_or_insert(problems);
            }
        }
        match closest {
            Some(problems) => self.found.extend(problems),
            None => {
                let problem = format!("the reader's union has no branch for the writer's {writer}");
                self.report("MISSING_UNION_BRANCH", problem, format!("keep or add {writer} in the reader's union"));
            }
        }
        Ok(())
    }

    /// Compares a pair, and takes back its problems. Pairs that were entered on the way to a problem may have relied on
    /// the failed one, so they are forgotten.
    fn attempt(&mut self, reader_id: TypeId, writer_id: TypeId) -> Result<Vec<Incompatibility>, TooComplex> {
        let found_before = self.found.len();
        let entered_before = self.entry_order.len();
        self.compare(reader_id, writer_id)?;
        if self.found.len() > found_before {
            for pair in self.entry_order.drain(entered_before..) {
                self.entered.remove(&pair);
            }
        }
        Ok(self.found.split_off(found_before))
    }

    fn spend(&mut self, steps: usize) -> Result<(), TooComplex> {
        self.steps += steps;
        if self.steps > STEPS_MAX { Err(TooComplex) } else { Ok(()) }
    }

    fn report_types(&mut self, reader: &Type, writer: &Type) {
        let problem = format!("the reader's {reader} cannot read the writer's {writer}");
        let remedy = format!("give the reader the type {writer} or a union with it, or add a new field instead");
        self.report("TYPE_MISMATCH", problem, remedy);
    }

    fn report(&mut self, rule: &'static str, problem: String, remedy: String) {
        self.steps += REPORT_STEPS;
        if self.found.len() == INCOMPATIBILITIES_MAX {
            return;
        }
        self.found.push(Incompatibility { path: self.place(), rule, problem, remedy });
    }

    fn warn(&mut self, find: impl FnOnce() -> Option<Warning>) {
        let is_wanted = self.warnings.as_ref().is_some_and(|all| all.len() < INCOMPATIBILITIES_MAX);
        if is_wanted && let Some(Warning { rule, problem, remedy }) = find() {
            let warning = Incompatibility { path: self.place(), rule, problem, remedy: remedy.to_owned() };
            self.warnings.get_or_insert_default().push(warning);
        }
    }

    fn place(&self) -> String {
        let mut path = String::new();
        for step in &self.path {
            if !path.is_empty() && !step.starts_with(['[', '{']) {
                path.push('.');
            }
            path.push_str(step);
        }
        if path.is_empty() { "the schema".to_owned() } else { path }
    }
}

/// True if the types are of one kind, or the writer's is promoted to the reader's.
fn kinds_match(reader: &Type, writer: &Type) -> bool {
    match (reader, writer) {
        (Type::Long(_), Type::Int(_))
        | (Type::Float, Type::Int(_) | Type::Long(_))
        | (Type::Double, Type::Int(_) | Type::Long(_) | Type::Float)
        | (Type::String(_), Type::Bytes(_))
        | (Type::Bytes(_), Type::String(_)) => true,
        _ => reader.keyword() == writer.keyword(),
    }
}

/// Namespaces count only in aliases. Types without names match.
fn names_match(reader: &Type, writer: &Type) -> bool {
    let names = reader.named().zip(writer.named());
    names.is_none_or(|(reader, writer)| {
        reader.name.simple == writer.name.simple || reader.aliases.contains(&writer.name)
    })
}
