//! Errors in the configuration, by cause. Each message names the setting, the value and what is allowed.

use std::fmt;
use std::sync::Arc;

use crate::environment::variable_name;

/// The place where a value was configured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// A line of a properties file, counted from 1.
    File {
        /// The file as the user named it.
        file: Arc<str>,
        /// The line on which the property begins.
        line: usize,
    },
    /// A variable of the environment.
    Environment {
        /// The variable as the user named it.
        variable: Arc<str>,
    },
    /// `--override` on the command line.
    Override,
    /// The configs of a topic, or of brokers in the metadata. Messages name no place: the request that sets them is known.
    Request,
}

impl Origin {
    /// The name of a setting as it is written in such a place: `KAFKA_LOG_DIRS` in the environment, `log.dirs` elsewhere.
    pub(crate) fn name_of(&self, setting: &str) -> String {
        match self {
            Origin::Environment { .. } => variable_name(setting),
            _ => setting.to_owned(),
        }
    }

    /// The order in which messages about several places are shown: lines of the file first, then the environment.
    pub(crate) fn order(&self) -> (u8, usize) {
        match self {
            Origin::File { line, .. } => (0, *line),
            Origin::Environment { .. } => (1, 0),
            Origin::Override => (2, 0),
            Origin::Request => (3, 0),
        }
    }

    /// The place itself: a file's line, a variable, or `--override`.
    pub fn place(&self) -> String {
        match self {
            Origin::File { file, line } => format!("{file}:{line}"),
            Origin::Environment { variable } => variable.to_string(),
            Origin::Override => "--override".to_owned(),
            Origin::Request => "request".to_owned(),
        }
    }
}

impl fmt::Display for Origin {
    /// Writes the prefix of a message, with its colon and blank; nothing for [`Origin::Request`].
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Request => Ok(()),
            configured => write!(f, "{}: ", configured.place()),
        }
    }
}

/// One error in the configuration. If Kafka has a message for the cause, this one begins with Kafka's words, as clients
/// see it together with `INVALID_CONFIG`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// No setting has this name.
    #[error("{origin}Unknown {scope} config name: {name}{}", in_brackets(hint))]
    UnknownName {
        /// The unknown name.
        name: String,
        /// `broker`, `topic` or `group`.
        scope: &'static str,
        /// The setting that the user probably meant, or the place where the name belongs.
        hint: Option<String>,
        /// The place of the name.
        origin: Origin,
    },
    /// The setting does not take this value.
    #[error("{origin}Invalid value {read} for configuration {name}: {allowed}")]
    InvalidValue {
        /// The name under which the setting was configured.
        name: String,
        /// The value; `[hidden]` if it is a secret.
        read: String,
        /// The allowed values.
        allowed: String,
        /// The place of the value.
        origin: Origin,
    },
    /// Values that are allowed each by itself but contradict each other, or a rule.
    #[error("{0}")]
    Conflict(String),
    /// A change in a running cluster that Kafka answers with `INVALID_REQUEST`, and not with `INVALID_CONFIG`.
    #[error("{0}")]
    Refused(String),
    /// The errors in one request.
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    Several(Vec<Error>),
    /// A line, variable or override that cannot be parsed.
    #[error("{origin}{what}")]
    Syntax {
        /// The place of the malformed text.
        origin: Origin,
        /// The description of the error.
        what: String,
    },
}

impl Error {
    /// The place of the error; `None` for a contradiction between several.
    pub(crate) fn origin(&self) -> Option<&Origin> {
        match self {
            Error::UnknownName { origin, .. } | Error::InvalidValue { origin, .. } | Error::Syntax { origin, .. } => {
                Some(origin)
            }
            Error::Conflict(_) | Error::Refused(_) | Error::Several(_) => None,
        }
    }
}

fn in_brackets(hint: &Option<String>) -> String {
    hint.as_ref().map(|hint| format!(" ({hint})")).unwrap_or_default()
}

/// All errors in the configuration, so that one attempt to start shows every one. Never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Errors(pub(crate) Vec<Error>);

impl Errors {
    /// The errors, by the place of the setting.
    pub fn iter(&self) -> impl Iterator<Item = &Error> {
        self.0.iter()
    }
}

impl From<Error> for Errors {
    fn from(error: Error) -> Errors {
        Errors(vec![error])
    }
}

impl fmt::Display for Errors {
    /// Writes one line for each error.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, error) in self.0.iter().enumerate() {
            if i > 0 {
                f.write_str("\n")?;
            }
            error.fmt(f)?;
        }
        Ok(())
    }
}

impl std::error::Error for Errors {}
