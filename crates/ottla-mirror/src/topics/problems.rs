//! [`TopicProblems`]: gathers topics by the cause of their problem, because one missing right can concern thousands.

use std::collections::{BTreeMap, BTreeSet};

use ottla_admin::mirrors::Problem;

/// The most topics that a message names.
const NAMES_MAX: usize = 5;

/// The same before a mirror is created. The operator needs the names to exclude them.
const BLOCKERS_MAX: usize = 100;

/// The topics that have each problem.
#[derive(Debug, Default)]
pub(super) struct TopicProblems(BTreeMap<Problem, BTreeSet<String>>);

impl TopicProblems {
    pub(super) fn add(&mut self, topic: &str, cause: Problem) {
        self.0.entry(cause).or_default().insert(topic.to_owned());
    }

    /// Each topic with its problem.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &Problem)> {
        self.0.iter().flat_map(|(cause, topics)| topics.iter().map(move |topic| (topic.as_str(), cause)))
    }

    /// One problem for each cause.
    pub(super) fn summary(&self) -> Vec<Problem> {
        self.naming(NAMES_MAX)
    }

    /// Like [`TopicProblems::summary`], with up to [`BLOCKERS_MAX`] names each.
    pub(super) fn blockers(&self) -> Vec<Problem> {
        self.naming(BLOCKERS_MAX)
    }

    fn naming(&self, names_max: usize) -> Vec<Problem> {
        let problem = |(cause, topics): (&Problem, &BTreeSet<String>)| {
            Problem::new(cause.kind, format!("{}: {}", enumerate(topics, names_max), cause.message))
        };
        self.0.iter().map(problem).collect()
    }
}

/// The problem with `what` in front of its message.
pub(super) fn about(what: &str, cause: Problem) -> Problem {
    Problem::new(cause.kind, format!("{what}: {}", cause.message))
}

fn enumerate(topics: &BTreeSet<String>, names_max: usize) -> String {
    let names = Vec::from_iter(topics.iter().take(names_max).map(String::as_str)).join(", ");
    match topics.len() {
        1 => format!("topic {names}"),
        count if count <= names_max => format!("topics {names}"),
        count => format!("topics {names} and {} more", count - names_max),
    }
}

#[cfg(test)]
mod tests {
    use ottla_admin::mirrors::ProblemKind;

    use super::*;

    #[test]
    fn topics_with_one_cause_share_a_short_message() {
        let mut problems = TopicProblems::default();
        problems.add("a", Problem::new(ProblemKind::TopicMissing, "missing"));
        for number in 0..8 {
            problems.add(&format!("t{number}"), Problem::new(ProblemKind::AccessDenied, "denied"));
        }
        let expected = [
            Problem::new(ProblemKind::AccessDenied, "topics t0, t1, t2, t3, t4 and 3 more: denied"),
            Problem::new(ProblemKind::TopicMissing, "topic a: missing"),
        ];
        assert_eq!(problems.summary(), expected);
    }
}
