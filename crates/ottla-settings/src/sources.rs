//! The values of a properties file, the environment and `--override`s, laid over each other.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::environment::{Environment, listeners_as_advertised, reason_to_leave_out};
use crate::error::{Error, Origin};
use crate::files::Files;
use crate::layers::{Layer, RawValue};
use crate::listener_variables::{mentioned_listeners, respell};
use crate::load::PropertiesFile;
use crate::properties::{Property, parse_properties};
use crate::providers::{Filled, PROVIDERS, Providers, Variables};
use crate::quotes::{LOG_DIRECTORIES, without_quotes};
use crate::table::Table;
use crate::text::decode_text;
use crate::typed::Endpoint;
use crate::warning::Warning;

/// The end of the one setting of a listener whose empty value has a meaning.
const NAME_CHECK_OF_LISTENER: &str = ".ssl.endpoint.identification.algorithm";

const PEM_BEGIN: &str = "-----BEGIN";

/// The strongest value of each name, and the values that it wins over.
#[derive(Debug)]
pub(crate) struct Sources<'a> {
    table: &'a Table,
    /// The values as they are written, weakest first, until [`Sources::merge`] takes them.
    written: Vec<(String, RawValue)>,
    pub(crate) layer: Layer,
    /// The names whose values have a placeholder that is not filled in, each with the reason.
    pub(crate) unresolved: BTreeMap<String, String>,
    /// The values that have no effect because a stronger source, or a later line, has another.
    pub(crate) overridden: Vec<Warning>,
    /// The name and the text of each value that another one of that name has replaced.
    pub(crate) replaced: Vec<(String, String)>,
    pub(crate) warnings: Vec<Warning>,
    pub(crate) errors: Vec<Error>,
}

impl Sources<'_> {
    pub(crate) fn new(table: &Table) -> Sources<'_> {
        let (written, layer, unresolved, overridden, replaced, warnings, errors) = Default::default();
        Sources { table, written, layer, unresolved, overridden, replaced, warnings, errors }
    }

    pub(crate) fn add_file(&mut self, file: PropertiesFile<'_>) {
        let name: Arc<str> = file.name.into();
        let at = |line| Origin::File { file: Arc::clone(&name), line };
        let syntax = |line, what: &str| Error::Syntax { origin: at(line), what: what.to_owned() };
        let Some(text) = decode_text(file.content) else {
            return self.errors.push(syntax(1, "not a text file in UTF-8"));
        };
        let properties = match parse_properties(&text) {
            Ok(properties) => properties,
            Err(error) => return self.errors.push(syntax(error.line, error.what)),
        };
        let table = self.table;
        let is_foreign = |property: &Property| table.is_foreign(name_of(&property.key), &at(property.line));
        if let Some(first) = properties.first().filter(|_| properties.iter().all(is_foreign)) {
            return self
                .errors
                .push(syntax(first.line, "this file is not for a broker: no name in it is a broker's setting"));
        }
        let mut is_within_fragments = false;
        for property in properties {
            let origin = at(property.line);
            let follows_fragment = is_within_fragments;
            is_within_fragments = is_fragment(&property) && is_foreign(&property);
            if is_within_fragments {
                if !follows_fragment {
                    self.warn("this line", FRAGMENT, &origin);
                }
                continue;
            }
            let name = name_of(&property.key);
            if self.is_shown(name) && (property.value.contains(" #") || property.value.contains("\t#")) {
                self.warn(name, "has a # in the value: a comment needs a line of its own", &origin);
            }
            self.written.push((name.to_owned(), RawValue { text: property.value, origin }));
        }
    }

    pub(crate) fn add_environment(&mut self, environment: Environment) {
        self.warnings.extend(environment.warnings);
        self.errors.extend(environment.errors);
        self.written.extend(environment.values);
    }

    pub(crate) fn add_override(&mut self, text: &str) {
        match text.split_once('=') {
            Some((name, value)) if !name.trim().is_empty() && !name.contains(PEM_BEGIN) => {
                let value = RawValue { text: value.to_owned(), origin: Origin::Override };
                self.written.push((name.trim().to_owned(), value));
            }
            _ => {
                // The rest of the text is left out, because it may be a secret.
                let name = text.split([' ', ':', '=']).next().filter(|name| !name.is_empty()).unwrap_or("this");
                self.errors.push(Error::Syntax { origin: Origin::Override, what: format!("{name} is not name=value") });
            }
        }
    }

    /// Fills in the placeholders of all values that were added, and lays the values over each other.
    pub(crate) fn merge(&mut self, variables: &Variables, files: &dyn Files) {
        let written = std::mem::take(&mut self.written);
        let providers = Providers::new(written.iter().map(|(name, it)| (&**name, &*it.text)), variables, files);
        let filled: Vec<_> =
            written.iter().map(|(name, value)| fill_in(&providers, files, name, &value.text)).collect();
        let listeners = mentioned_listeners(written.iter().zip(&filled).map(|((name, _), it)| (&**name, &*it.text)));
        let mut as_advertised = None;
        for ((name, RawValue { origin, .. }), Filled { text, unresolved }) in written.into_iter().zip(filled) {
            let is_variable = matches!(origin, Origin::Environment { .. });
            let name = respell(self.table, &listeners, &name).filter(|_| is_variable).unwrap_or(name);
            let value = self.cleaned(&name, RawValue { text, origin });
            if is_variable && self.leaves_out(&name, &value) {
                continue;
            }
            if is_variable && name == "advertised.listeners" {
                as_advertised = listeners_as_advertised(&value);
            }
            self.set(name.clone(), value);
            self.unresolved.extend(unresolved.map(|why| (name, why)));
        }
        // For a node that is a controller only, the apache/kafka image derives no `listeners` from the advertised ones.
        let is_controller_only = self.layer.get("process.roles").is_some_and(|roles| roles.text.trim() == "controller");
        if let Some(listeners) = as_advertised.filter(|_| !is_controller_only) {
            self.layer.entry("listeners".to_owned()).or_insert(listeners);
        }
        if let Some(RawValue { origin, .. }) = self.layer.get(PROVIDERS).cloned() {
            for why in providers.declared.values().filter_map(|provider| provider.as_ref().err()) {
                self.warn(PROVIDERS, &format!("names a provider that cannot be used: {why}"), &origin);
            }
        }
    }

    /// Adds `added` to the merged value of `listeners`, in place of a listener with its name.
    pub(crate) fn add_listener(&mut self, added: &Endpoint) {
        let default = self.table.broker("listeners").and_then(|setting| setting.default).expect("it has a default");
        let unset = RawValue { text: default.to_owned(), origin: Origin::Override };
        let RawValue { text, .. } = self.layer.entry("listeners".to_owned()).or_insert(unset);
        let prefix = format!("{}://", added.listener);
        let is_kept = |own: &&str| !own.is_empty() && !own.to_uppercase().starts_with(&prefix);
        let kept = text.split(',').map(str::trim).filter(is_kept).map(str::to_owned);
        *text = kept.chain([added.to_string()]).collect::<Vec<_>>().join(",");
    }

    /// Sets a value, which wins over all that were set before.
    pub(crate) fn set(&mut self, name: String, value: RawValue) {
        let (winner, text) = (value.origin.clone(), value.text.clone());
        self.unresolved.remove(&name);
        if let Some(weaker) = self.layer.insert(name.clone(), value) {
            // Layers are there to override each other. Two values in one file are more likely a line that was forgotten.
            let is_forgotten = matches!((&weaker.origin, &winner), (Origin::File { .. }, Origin::File { .. }));
            let list = if is_forgotten && weaker.text != text { &mut self.warnings } else { &mut self.overridden };
            list.push(Warning::without_effect(&name, &format!("{} takes precedence", winner.place()), weaker.origin));
            self.replaced.push((name, weaker.text));
        }
    }

    /// The value without the quotes around it, and without a private key where messages and DescribeConfigs would show one.
    fn cleaned(&mut self, name: &str, mut value: RawValue) -> RawValue {
        let is_known = self.table.broker_or_prefixed(name).is_some();
        if let Some(text) = without_quotes(name, &value.text).filter(|_| is_known) {
            value.text = text.to_owned();
            self.warn(name, "has quotes around the value, which are ignored", &value.origin);
        }
        if let Some((before, _)) = value.text.split_once(PEM_BEGIN).filter(|_| self.is_shown(name)) {
            value.text = format!("{before}{PEM_BEGIN} [hidden]");
        }
        value
    }

    /// True if a variable is not meant for this node. Warns of that, unless it asks for nothing.
    fn leaves_out(&mut self, name: &str, value: &RawValue) -> bool {
        let Some(setting) = self.table.broker(name) else {
            return value.text.trim().is_empty() && !name.ends_with(NAME_CHECK_OF_LISTENER);
        };
        let why = reason_to_leave_out(self.table, setting, &value.text);
        self.warnings.extend(why.map(|why| Warning::without_effect(name, why, value.origin.clone())));
        why.is_some()
    }

    fn is_shown(&self, name: &str) -> bool {
        self.table.broker_or_prefixed(name).is_some_and(|setting| !setting.is_sensitive())
    }

    fn warn(&mut self, name: &str, statement: &str, origin: &Origin) {
        self.warnings.push(Warning { name: name.to_owned(), statement: statement.to_owned(), origin: origin.clone() });
    }
}

/// Fills in the value of `name`. A version without providers took the placeholder for the name of a log directory, and the records in
/// such a directory must not vanish.
fn fill_in(providers: &Providers<'_>, files: &dyn Files, name: &str, text: &str) -> Filled {
    let filled = providers.fill_in(text);
    let is_in_use = |path: &str| path.contains("${") && files.exists(path.trim());
    let has_placeholder = filled.text != text || filled.unresolved.is_some();
    if LOG_DIRECTORIES.contains(&name) && has_placeholder && text.split(',').any(is_in_use) {
        return Filled { text: text.to_owned(), unresolved: Some(FOLDER_IN_USE.to_owned()) };
    }
    filled
}

/// The only reason for which a log directory may keep a placeholder.
pub(crate) const FOLDER_IN_USE: &str =
    "a directory is named like the placeholder and may hold records; stop the node, and rename it";

const FRAGMENT: &str = "is not a setting, and is ignored with similar lines after it: a value such as a PEM key needs \\n\\ at the end \
     of each line but its last";

/// True if `property` looks like a line of a value that has lost its backslashes. Its name may be a part of a private key.
fn is_fragment(Property { key, value, .. }: &Property) -> bool {
    let has_no_value = value.trim_matches(['=', '"', '\'', ' ', '\t', '\r', '\n']).is_empty();
    key.contains("-----") || !key.contains('.') && (has_no_value || key.len() >= 40 || value.contains("-----END"))
}

/// The name that a key in a file stands for.
fn name_of(key: &str) -> &str {
    key.trim_matches(is_invisible)
}

/// True for blanks, and for characters without width that text copied from a web page may have.
fn is_invisible(c: char) -> bool {
    c.is_whitespace() || matches!(c, '\u{200b}'..='\u{200f}' | '\u{2060}')
}

#[cfg(test)]
mod tests {
    use crate::testing::{errors, examine_with, warnings};

    /// Each line of its body has `SeCr`.
    const KEY: &str = "-----BEGIN PRIVATE KEY-----
MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg+/SeCrSeCrSeCrSe
SeCrSeCrSeCrSeCrSeCrSeCrSeCrSeCrSeCrSeCrSeCrSeCrSeCrSeCrSeCrSeCr
SeCrAw==
-----END PRIVATE KEY-----";

    #[test]
    fn a_key_that_is_pasted_over_several_lines_is_shown_nowhere() {
        let continued = KEY.replace('\n', "\\n\\\n");
        for pasted in [
            format!("ssl.keystore.key={KEY}"),
            format!("ssl.keystore.key=\"{}\"", KEY.replace('\n', "\r\n    ")),
            format!("ssl.keystore.key=\n{KEY}"),
            format!("#ssl.keystore.key={KEY}"),
            format!("#ssl.keystore.key={continued}"),
            format!("ssl.keystore.key={}", KEY.replace('\n', "\\n\n")),
            format!("ssl.keystore.key={}", KEY.replace('\n', " \\\n").replacen('\\', "", 1)),
            format!("ssl.keystore.key{}", KEY.replace(' ', "").replace('\n', "\\\n")),
            format!("ssl.key.location={continued}"),
            format!("listener.name.a.ssl.client.auth={continued}"),
        ] {
            let examination = examine_with(&format!("num.partitions=2\n{pasted}\nnode.id=3"), &[], &[]);
            let shown = format!("{}{}{:?}", warnings(&examination), errors(&examination), examination.changes());
            assert!(!shown.contains("SeCr") && shown.contains("node.id"), "{pasted}\n{shown}");
        }
        let examination = examine_with(&format!("listeners=SSL://:1\nssl.keystore.key={KEY}"), &[], &[]);
        assert_eq!(warnings(&examination), format!("a:3: this line {}", super::FRAGMENT));
        let examination = examine_with("", &[("KAFKA_SSL_KEYSTORE_LOCATION", KEY)], &[]);
        assert_eq!(examination.changes()[0].value.as_deref(), Some("-----BEGIN [hidden]"));
    }
}
