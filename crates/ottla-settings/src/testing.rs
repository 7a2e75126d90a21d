//! Short ways for tests to examine a configuration.

use crate::files::FilesInMemory;
use crate::{Examination, PropertiesFile, Warning};

/// Examines the file `a` with `text`.
pub(crate) fn examine_with(text: &str, variables: &[(&str, &str)], files: &[(&str, &str)]) -> Examination {
    let file = PropertiesFile { name: "a", content: text.as_bytes() };
    let variables = variables.iter().map(|(name, value)| (name.into(), value.into()));
    Examination::with_files(Some(file), variables, &[], &FilesInMemory(files))
}

/// The configured text; `unset` if there is none.
pub(crate) fn value<'a>(examination: &'a Examination, name: &str) -> &'a str {
    examination.layers.statics.get(name).map_or("unset", |value| &value.text)
}

pub(crate) fn warnings(examination: &Examination) -> String {
    Warning::lines(&examination.warnings).join("\n")
}

pub(crate) fn errors(examination: &Examination) -> String {
    examination.errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
}
