//! [`Properties`]: the settings of one listener or of a client, which have the same names for TLS and SASL.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;

use ottla_base::CollectMap as _;

use crate::files::Files;
use crate::layers::Layers;
use crate::providers::{Filled, Providers, Variables};
use crate::quotes::without_quotes;
use crate::table::prefixed_names::split_listener;

/// Configured values by name, without defaults. `Debug` shows none of them.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Properties {
    /// The values that have the listener's prefix, by the rest of their names.
    own: BTreeMap<String, String>,
    common: BTreeMap<String, String>,
}

impl Properties {
    /// The settings of a client, read as a node reads its own: config providers fill in placeholders, and quotes around values are left
    /// out. The last value of a name counts. Errors: providers are named, and leave a placeholder in a setting of TLS or SASL.
    pub fn of_client(
        settings: impl IntoIterator<Item = (String, String)>,
        variables: impl IntoIterator<Item = (OsString, OsString)>,
        files: &dyn Files,
    ) -> Result<Properties, String> {
        let (settings, variables) = (settings.collect_map(), Variables::from_iter(variables));
        let providers = Providers::new(settings.iter().map(|(name, text)| (&**name, &**text)), &variables, files);
        let read = |(name, text): (&String, &String)| {
            let Filled { text, unresolved } = providers.fill_in(text);
            let is_needed = !providers.declared.is_empty() && (name.starts_with("ssl.") || name.starts_with("sasl."));
            match unresolved.filter(|_| is_needed) {
                Some(why) => Err(format!("{name} has an unresolved placeholder: {why}")),
                None => Ok((name.clone(), without_quotes(name, &text).unwrap_or(&text).to_owned())),
            }
        };
        settings.iter().map(read).collect()
    }

    /// The value without the blanks around it; `None` if it is not set or empty.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.text(name).filter(|text| !text.is_empty())
    }

    /// The same for a setting whose empty value has a meaning.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.own.get(name).or_else(|| self.common.get(name)).map(|text| text.trim())
    }

    /// The elements of a list.
    pub fn list(&self, name: &str) -> impl Iterator<Item = &str> {
        self.text(name).unwrap_or_default().split(',').map(str::trim).filter(|element| !element.is_empty())
    }

    /// True if the value is set with the listener's prefix.
    pub fn is_own(&self, name: &str) -> bool {
        self.own.contains_key(name)
    }

    /// Keeps the names that begin with `prefix`.
    pub fn starting_with(mut self, prefix: &str) -> Properties {
        self.own.retain(|name, _| name.starts_with(prefix));
        self.common.retain(|name, _| name.starts_with(prefix));
        self
    }
}

impl Layers {
    /// The settings of a listener. A value with the prefix `listener.name.NAME.` wins over one without, whatever their layers are.
    pub fn of_listener(&self, listener: &str) -> Properties {
        let mut properties = Properties::default();
        for (name, value) in self.by_precedence().into_iter().rev().flat_map(|(_, layer)| layer) {
            let (values, name) = match split_listener(name) {
                Some((named, rest)) if named.eq_ignore_ascii_case(listener) => (&mut properties.own, rest),
                Some(_) => continue,
                None => (&mut properties.common, name.as_str()),
            };
            values.insert(name.to_owned(), value.text.clone());
        }
        properties
    }
}

/// A client's settings. The last value of a name counts.
impl<N: Into<String>, V: Into<String>> FromIterator<(N, V)> for Properties {
    fn from_iter<I: IntoIterator<Item = (N, V)>>(values: I) -> Properties {
        let common = values.into_iter().map(|(name, value)| (name.into(), value.into())).collect_map();
        Properties { own: BTreeMap::new(), common }
    }
}

impl fmt::Debug for Properties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.own.keys()).entries(self.common.keys()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::FilesInMemory;

    #[test]
    fn a_clients_settings_are_read_as_a_nodes() {
        let read = |username: &str| {
            let settings = [
                ("config.providers", "env"),
                ("config.providers.env.class", "org.apache.kafka.common.config.provider.EnvVarConfigProvider"),
                ("security.protocol", "\"SASL_SSL\""),
                ("sasl.username", username),
                ("sasl.password", "'a'"),
            ];
            let settings = settings.map(|(name, text)| (name.to_owned(), text.to_owned()));
            Properties::of_client(settings, [("USER".into(), "ida".into())], &FilesInMemory(&[]))
        };
        let properties = read("${env:USER}").unwrap();
        let values = ["security.protocol", "sasl.username", "sasl.password"].map(|name| properties.get(name).unwrap());
        assert_eq!(values, ["SASL_SSL", "ida", "'a'"]);
        assert!(read("${env:NONE}").unwrap_err().ends_with("NONE is not set"));
    }

    #[test]
    fn a_listeners_own_value_wins_also_over_a_stronger_layer() {
        let layers = crate::load(None, &["listener.name.a.ssl.key.password=own".to_owned()]).unwrap().layers;
        let layers = layers.with_broker_configs(&[("ssl.key.password".into(), "common".into())].into());
        assert_eq!(layers.of_listener("A").get("ssl.key.password"), Some("own"));
        assert_eq!(layers.of_listener("B").get("ssl.key.password"), Some("common"));
        assert_eq!(format!("{:?}", layers.of_listener("B")), r#"{"ssl.key.password"}"#);
    }

    #[test]
    fn an_empty_variable_turns_off_a_listeners_check_of_names() {
        let variables = [("KAFKA_LISTENER_NAME_A_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM".into(), "".into())];
        let layers = crate::load_with_environment(None, variables, &[]).unwrap().layers;
        assert_eq!(layers.of_listener("A").text("ssl.endpoint.identification.algorithm"), Some(""));
    }
}
