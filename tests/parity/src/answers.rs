//! The recorded answers of a step, as the lines that stand below it.
//!
//! One answer stands for all neighbouring versions that differ only by the fields that they have. If more than one is needed, each begins
//! with its range of versions. `api` is the step's API if the step is played in several versions.

use anyhow::{Context as _, Result};

use crate::protocol::{Api, Kind};
use crate::script::{Action, Step};
use crate::value::{Fields, Value};
use crate::versions::Versions;

/// The answers of a step, each with its version, in ascending order.
pub(crate) type ByVersion = Vec<(i16, Value)>;

/// Returns the lines for `answers`.
pub(crate) fn store(answers: &[(i16, Value)], api: Option<&Api>) -> Vec<String> {
    if let Some((_, Value::List(lines))) = answers.first() {
        return lines.iter().map(|line| line.text().into_owned()).collect();
    }
    let mut lines = Vec::new();
    let mut rest = answers;
    while let Some((last, newest)) = rest.last() {
        let (mut start, mut shared) = (rest.len() - 1, newest.clone());
        while start > 0 {
            let wider = union(&shared, &rest[start - 1].1);
            if rest[start - 1..].iter().any(|(version, answer)| narrow(&wider, api, *version) != *answer) {
                break;
            }
            (start, shared) = (start - 1, wider);
        }
        let range = match rest.len() - start {
            count if count == answers.len() => String::new(),
            1 => format!("{last}: "),
            _ => format!("{}-{last}: ", rest[start].0),
        };
        lines.splice(..0, format!("{range}{shared}").lines().map(str::to_owned));
        rest = &rest[..start];
    }
    lines
}

/// Returns the step's answer in one version.
pub(crate) fn load(step: &Step, api: Option<&Api>, version: i16) -> Result<Value> {
    if step.action == Action::Tool {
        return Ok(step.answer.iter().map(|line| line.as_str().into()).collect());
    }
    for lines in step.answer.chunk_by(|_, next| next.starts_with(' ')) {
        let text = lines.concat();
        let (range, answer) = match text.split_once(": ") {
            Some((range, answer)) if range.starts_with(|c: char| c.is_ascii_digit()) => (range.parse()?, answer),
            _ => (Versions::ALL, text.as_str()),
        };
        if range.contains(version) {
            return Ok(narrow(&answer.parse().with_context(|| step.place.clone())?, api, version));
        }
    }
    Ok(Value::NOTHING)
}

/// Returns the newer answer, preceded at each depth by the fields that only the older one has.
fn union(newer: &Value, older: &Value) -> Value {
    match newer {
        Value::List(elements) => {
            let olders = older.elements().iter().chain(std::iter::repeat(&Value::Null));
            elements.iter().zip(olders).map(|(newer, older)| union(newer, older)).collect()
        }
        Value::Struct(fields) => {
            let dropped = older.fields().filter(|(name, _)| !fields.contains_key(*name));
            let mut all: Fields = dropped.map(|(name, value)| (name.clone(), value.clone())).collect();
            all.extend(fields.iter().map(|(name, value)| (name.clone(), union(value, older.get(name)))));
            Value::Struct(all)
        }
        _ => newer.clone(),
    }
}

/// Returns the answer without the fields that the version lacks.
fn narrow(answer: &Value, api: Option<&Api>, version: i16) -> Value {
    let mut answer = answer.clone();
    if let Some(api) = api {
        drop_absent_fields(&mut answer, &api.response.kind, version);
    }
    answer
}

fn drop_absent_fields(value: &mut Value, kind: &Kind, version: i16) {
    match value {
        Value::List(elements) => elements.iter_mut().for_each(|element| drop_absent_fields(element, kind, version)),
        Value::Struct(fields) => fields.retain(|name, value| {
            let Some(field) = kind.field(name) else { return true };
            drop_absent_fields(value, &field.kind, version);
            field.versions.contains(version)
        }),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::Protocol;
    use crate::script::Script;

    #[test]
    fn versions_that_differ_only_by_their_fields_share_an_answer() {
        let protocol = Protocol::read().unwrap();
        let api = protocol.api("SyncGroup").ok();
        let texts = ["closed", "{assignment: a}", "{protocolName: range, assignment: a}"];
        let answers: ByVersion = (3..).zip(texts.map(|text| text.parse().unwrap())).collect();

        let mut script = Script::parse("file", "= title\n> SyncGroup {}").unwrap();
        let step = &mut script.conversations[0].steps[0];
        step.answer = store(&answers, api);
        assert_eq!(step.answer, ["3: closed", "4-5: {protocolName: range, assignment: a}"]);
        for (version, answer) in answers {
            assert_eq!(load(step, api, version).unwrap(), answer);
        }
    }
}
