//! [`Warning`]: something about the configuration that an operator may not expect, and the lines that a log has for many of them.

use std::fmt;
use std::mem::discriminant;

use crate::error::Origin;

/// A configured setting that has no effect, or another one than its operator may expect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// The name under which the setting was configured.
    pub name: String,
    /// The rest of the sentence that begins with the name: `has no effect: …`.
    pub statement: String,
    /// The place where the setting was configured.
    pub origin: Origin,
}

impl Warning {
    /// The warning that a setting has no effect, with the reason.
    pub(crate) fn without_effect(name: &str, why: &str, origin: Origin) -> Warning {
        Warning { name: name.to_owned(), statement: format!("has no effect: {why}"), origin }
    }

    /// One line for each warning, but settings of one source that have the same fault share theirs.
    pub fn lines(warnings: &[Warning]) -> Vec<String> {
        let mut groups: Vec<Vec<&Warning>> = Vec::new();
        for warning in warnings {
            match groups.iter_mut().find(|group| group[0].shares_line_with(warning)) {
                Some(group) => group.push(warning),
                None => groups.push(vec![warning]),
            }
        }
        groups.iter().map(|group| line(group)).collect()
    }

    /// Only statements that begin with `has` have a plural.
    fn shares_line_with(&self, other: &Warning) -> bool {
        self.statement == other.statement
            && self.statement.starts_with("has ")
            && discriminant(&self.origin) == discriminant(&other.origin)
    }

    /// The name as it is written in its place.
    fn written_name(&self) -> &str {
        match &self.origin {
            Origin::Environment { variable } => variable,
            _ => &self.name,
        }
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&line(&[self]))
    }
}

/// The line for warnings with one statement: `server.properties:9,10: num.network.threads, queued.max.requests have no effect: …`.
fn line(group: &[&Warning]) -> String {
    let joined = |texts: Vec<String>, separator| texts.join(separator);
    let names = joined(group.iter().map(|warning| warning.written_name().to_owned()).collect(), ", ");
    let place = match &group[0].origin {
        Origin::Environment { .. } => String::new(),
        Origin::File { file, .. } => {
            let lines = group.iter().map(|warning| warning.origin.order().1.to_string()).collect();
            format!("{file}:{}: ", joined(lines, ","))
        }
        origin => origin.to_string(),
    };
    let statement = match group {
        [one] => one.statement.clone(),
        several => several[0].statement.replacen("has ", "have ", 1),
    };
    format!("{place}{names} {statement}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_with_the_same_fault_share_a_line() {
        let file = |line| Origin::File { file: "a".into(), line };
        let variable = |variable: &str| Origin::Environment { variable: variable.into() };
        let warnings = [
            Warning::without_effect("b", "why", file(1)),
            Warning::without_effect("c", "another", file(2)),
            Warning::without_effect("d", "why", file(7)),
            Warning { name: "e".to_owned(), statement: "is odd".to_owned(), origin: file(8) },
            Warning { name: "f".to_owned(), statement: "is odd".to_owned(), origin: file(9) },
            Warning::without_effect("g.h", "why", variable("KAFKA_G_H")),
            Warning::without_effect("i", "why", variable("KAFKA_I")),
            Warning::without_effect("j", "why", Origin::Override),
        ];
        let expected = [
            "a:1,7: b, d have no effect: why",
            "a:2: c has no effect: another",
            "a:8: e is odd",
            "a:9: f is odd",
            "KAFKA_G_H, KAFKA_I have no effect: why",
            "--override: j has no effect: why",
        ];
        assert_eq!(Warning::lines(&warnings), expected);
    }
}
