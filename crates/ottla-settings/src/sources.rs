//! The values of a properties file, the environment and `--override`s, laid over each other.

use std::sync::Arc;

use crate::environment::{Environment, reason_to_leave_out};
use crate::error::{Error, Origin};
use crate::layers::{Layer, RawValue};
use crate::load::PropertiesFile;
use crate::properties::{Property, parse_properties};
use crate::table::Table;
use crate::text::{NotText, Text};
use crate::warning::Warning;

/// The settings whose values are paths, in which a quote is a character like any other. Without it, another folder would be opened.
const PATHS: &[&str] = &["log.dir", "log.dirs", "metadata.log.dir"];

/// The end of the one setting of a listener whose empty value has a meaning.
const NAME_CHECK_OF_LISTENER: &str = ".ssl.endpoint.identification.algorithm";

/// The strongest value of each name, and the values that it wins over.
#[derive(Debug)]
pub(crate) struct Sources<'a> {
    table: &'a Table,
    pub(crate) layer: Layer,
    /// The values that have no effect because a stronger source, or a later line, has another.
    pub(crate) overridden: Vec<Warning>,
    pub(crate) warnings: Vec<Warning>,
    pub(crate) errors: Vec<Error>,
}

impl Sources<'_> {
    pub(crate) fn new(table: &Table) -> Sources<'_> {
        let (layer, overridden, warnings, errors) = Default::default();
        Sources { table, layer, overridden, warnings, errors }
    }

    /// Leaves out the quotes around a value: a shell removes them, but properties files and some compose files keep them. Only a password
    /// or a path may begin and end with one.
    fn without_quotes(&mut self, name: &str, mut value: RawValue) -> RawValue {
        let is_plain =
            self.table.broker(name).is_some_and(|setting| !setting.is_sensitive() && !PATHS.contains(&setting.name));
        if let Some(text) = unquoted(&value.text).filter(|_| is_plain) {
            value.text = text.to_owned();
            let statement = "has quotes around the value, which are left out".to_owned();
            self.warnings.push(Warning { name: name.to_owned(), statement, origin: value.origin.clone() });
        }
        value
    }

    /// Sets a value, which wins over all that were set before.
    fn set(&mut self, name: String, value: RawValue) {
        let (winner, text) = (value.origin.clone(), value.text.clone());
        if let Some(weaker) = self.layer.insert(name.clone(), value) {
            // Layers are there to override each other. Two values in one file are more likely a line that was forgotten.
            let is_forgotten = matches!((&weaker.origin, &winner), (Origin::File { .. }, Origin::File { .. }));
            let list = if is_forgotten && weaker.text != text { &mut self.warnings } else { &mut self.overridden };
            list.push(Warning::without_effect(&name, &format!("{} wins", winner.place()), weaker.origin));
        }
    }

    pub(crate) fn add_file(&mut self, file: PropertiesFile<'_>) {
        let name: Arc<str> = file.name.into();
        let at = |line| Origin::File { file: Arc::clone(&name), line };
        let syntax = |line, what: &str| Error::Syntax { origin: at(line), what: what.to_owned() };
        let Text { text, guessed_lines } = match Text::decode(file.content) {
            Ok(text) => text,
            Err(NotText) => return self.errors.push(syntax(1, "this is no text file")),
        };
        let properties = match parse_properties(&text) {
            Ok(properties) => properties,
            Err(error) => {
                let what = "\\u is not followed by four hexadecimal digits; a backslash in a value is written twice";
                return self.errors.push(syntax(error.line, what));
            }
        };
        let is_foreign = |property: &Property| self.table.is_foreign(name_of(&property.key), &at(property.line));
        if let Some(first) = properties.first().filter(|_| properties.iter().all(is_foreign)) {
            return self
                .errors
                .push(syntax(first.line, "this file is not for a broker: no name in it is a broker's setting"));
        }
        for property in properties {
            let origin = at(property.line);
            let name = name_of(&property.key);
            if guessed_lines.range(property.line..=property.last_line).next().is_some() {
                let statement = "has bytes that are not UTF-8, and are read as Windows-1252".to_owned();
                self.warnings.push(Warning { name: name.to_owned(), statement, origin: origin.clone() });
            }
            let is_shown = self.table.broker(name).is_some_and(|setting| !setting.is_sensitive());
            if is_shown && (property.value.contains(" #") || property.value.contains("\t#")) {
                let statement = "has a # in the value: a comment needs a line of its own".to_owned();
                self.warnings.push(Warning { name: name.to_owned(), statement, origin: origin.clone() });
            }
            let value = self.without_quotes(name, RawValue { text: property.value, origin });
            self.set(name.to_owned(), value);
        }
    }

    pub(crate) fn add_environment(&mut self, environment: Environment) {
        self.warnings.extend(environment.warnings);
        self.errors.extend(environment.errors);
        for (name, value) in environment.values {
            let value = self.without_quotes(&name, value);
            match self.table.broker(&name).map(|setting| reason_to_leave_out(self.table, setting, &value.text)) {
                Some(Some(why)) => self.warnings.push(Warning::without_effect(&name, why, value.origin)),
                // An empty variable of another program, or for a setting of old, asks for nothing.
                None if value.text.trim().is_empty() && !name.ends_with(NAME_CHECK_OF_LISTENER) => {}
                _ => self.set(name, value),
            }
        }
    }

    pub(crate) fn add_override(&mut self, text: &str) {
        match text.split_once('=') {
            Some((name, value)) if !name.trim().is_empty() => {
                let (name, value) = (name.trim(), RawValue { text: value.to_owned(), origin: Origin::Override });
                let value = self.without_quotes(name, value);
                self.set(name.to_owned(), value);
            }
            _ => {
                // The rest of the text is left out, because it may be a secret.
                let name = text.split([' ', ':', '=']).next().filter(|name| !name.is_empty()).unwrap_or("this");
                self.errors.push(Error::Syntax { origin: Origin::Override, what: format!("{name} is not name=value") });
            }
        }
    }
}

/// The name that a key in a file stands for.
fn name_of(key: &str) -> &str {
    key.trim_matches(is_invisible)
}

/// The text within the quotes that surround `text`. A list of quoted elements has no such quotes.
fn unquoted(text: &str) -> Option<&str> {
    let within = |quote| text.trim().strip_prefix(quote)?.strip_suffix(quote).filter(|text| !text.contains(quote));
    within('"').or_else(|| within('\''))
}

/// True for blanks, and for characters without width that text copied from a web page may have.
fn is_invisible(c: char) -> bool {
    c.is_whitespace() || matches!(c, '\u{200b}'..='\u{200f}' | '\u{2060}')
}
