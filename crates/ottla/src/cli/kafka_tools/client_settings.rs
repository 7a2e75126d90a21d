//! [`ClientSettings`]: the settings that Kafka's tools pass on to their client, from a file and from options.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use ottla_settings::parse_properties;
use ottla_storage::disk::{OsDisk, read_file};

/// The largest file that is read, in bytes.
const FILE_LEN_MAX: u64 = 1 << 20;

/// Settings of a client, by name. Those that no tool asks for have no effect.
#[derive(Debug, Default)]
pub(super) struct ClientSettings(BTreeMap<String, String>);

/// The names and values in a properties file.
pub(super) fn read_properties(path: &Path) -> anyhow::Result<BTreeMap<String, String>> {
    let name = path.display();
    let content = read_file(&OsDisk, path, FILE_LEN_MAX)?.with_context(|| format!("{name}: no such file"))?;
    let properties = parse_properties(&String::from_utf8_lossy(&content)).with_context(|| name.to_string())?;
    Ok(properties.into_iter().map(|property| (property.key, property.value.trim().to_owned())).collect())
}

impl ClientSettings {
    /// Reads `file`, and then `options`, which win. Errors: the file cannot be read, or the settings ask for TLS or SASL.
    pub(super) fn read(file: Option<&Path>, options: &[(String, String)]) -> anyhow::Result<ClientSettings> {
        let mut settings = file.map(read_properties).transpose()?.unwrap_or_default();
        settings.extend(options.iter().cloned());
        let settings = ClientSettings(settings);
        let protocol = settings.get("security.protocol").unwrap_or("PLAINTEXT");
        ensure!(
            protocol.eq_ignore_ascii_case("PLAINTEXT"),
            "security.protocol={protocol} is not served yet: only PLAINTEXT is"
        );
        Ok(settings)
    }

    /// The value of a setting, if it has one.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// The value of a switch. Errors: it is neither `true` nor `false`.
    pub(super) fn is_on(&self, name: &str) -> anyhow::Result<bool> {
        let value = self.get(name).unwrap_or("false").to_lowercase();
        value.parse().with_context(|| format!("{name}={value} is neither true nor false"))
    }

    /// The value of a setting that is a time in milliseconds. Errors: it is no such time.
    pub(super) fn milliseconds(&self, name: &str) -> anyhow::Result<Option<Duration>> {
        let milliseconds =
            |text: &str| text.parse().map(Duration::from_millis).with_context(|| format!("{name}={text}"));
        self.get(name).map(milliseconds).transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(options: &[(&str, &str)]) -> anyhow::Result<ClientSettings> {
        let options: Vec<_> = options.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        ClientSettings::read(None, &options)
    }

    #[test]
    fn encryption_and_authentication_are_refused() {
        assert!(of(&[("security.protocol", "plaintext")]).is_ok());
        let refusal = of(&[("security.protocol", "SASL_SSL")]).unwrap_err().to_string();
        assert_eq!(refusal, "security.protocol=SASL_SSL is not served yet: only PLAINTEXT is");
    }

    #[test]
    fn values_are_checked_where_they_are_asked_for() {
        let settings = of(&[("on", "True"), ("time", "1500"), ("word", "soon"), ("empty", "")]).unwrap();
        assert!(settings.is_on("on").unwrap() && !settings.is_on("absent").unwrap());
        assert!(settings.is_on("word").is_err() && settings.milliseconds("word").is_err());
        assert_eq!(settings.milliseconds("time").unwrap(), Some(Duration::from_millis(1500)));
        assert_eq!(settings.get("empty"), None);
    }
}
