//! [`Fault`]: a problem in nested values, with the path to it.

use std::fmt::Display;

use crate::Error;

/// A problem on its way out of nested values. It collects its path on the way, so that success costs nothing.
#[derive(Debug)]
pub(crate) struct Fault {
    /// The steps to the place, innermost first, such as `.zip` and `[3]`.
    pub(crate) steps: Vec<String>,
    pub(crate) problem: String,
}

impl Fault {
    pub(crate) fn new(problem: impl Into<String>) -> Fault {
        Fault { steps: Vec::new(), problem: problem.into() }
    }

    pub(crate) fn in_field(mut self, name: &str) -> Fault {
        self.steps.push(format!(".{name}"));
        self
    }

    pub(crate) fn in_element(mut self, key: impl Display) -> Fault {
        self.steps.push(format!("[{key}]"));
        self
    }

    /// The error, whose path begins with `root_name`. That is empty for a type without a name.
    pub(crate) fn into_error(self, root_name: &str) -> Error {
        let mut path = root_name.to_owned();
        path.extend(self.steps.into_iter().rev());

        match path.trim_start_matches('.') {
            "" => Error(self.problem),
            path => Error(format!("{path}: {}", self.problem)),
        }
    }
}
