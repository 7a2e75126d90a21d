//! [`ClientSettings`]: the settings of the client that a command uses, from a file and from options.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use ottla_base::CollectMap as _;
use ottla_security::client::ClientSecurity;
use ottla_settings::{Properties, decode_text, parse_properties};
use ottla_storage::disk::{OsDisk, read_file};

use crate::cli::config::sources::OsFiles;

/// The variable that names the file if no option does.
pub(in crate::cli) const FILE_VARIABLE: &str = "OTTLA_COMMAND_CONFIG";

/// The largest file that is read, in bytes.
const FILE_LEN_MAX: u64 = 1 << 20;

/// Settings of a client, by name. Those that no tool asks for have no effect.
#[derive(Clone, Debug, Default)]
pub(in crate::cli) struct ClientSettings(Properties);

/// The text of a small file.
pub(in crate::cli) fn read_text(path: &Path) -> anyhow::Result<String> {
    let name = path.display();
    let content = read_file(&OsDisk, path, FILE_LEN_MAX)?.with_context(|| format!("{name}: no such file"))?;
    decode_text(&content).with_context(|| format!("{name} is not a text file in UTF-8"))
}

/// The names and values in a properties file, for a request. Errors: it has lines of PEM, which would be logged and stored as names.
pub(in crate::cli) fn read_properties(path: &Path) -> anyhow::Result<BTreeMap<String, String>> {
    let properties = read_all_properties(path)?;
    anyhow::ensure!(
        !properties.keys().any(|name| name.contains("-----")),
        "{}: a PEM value needs \\n\\ at the end of each line except the last",
        path.display()
    );
    Ok(properties)
}

/// The values of `KAFKA_OPTS`, `file` and `options`, weakest first.
fn read_sources(file: Option<&Path>, options: &[(String, String)]) -> anyhow::Result<Vec<(String, String)>> {
    let jaas_file = std::env::var("KAFKA_OPTS").ok().and_then(|options| ottla_settings::jaas_file_setting(&options));
    let mut settings = Vec::from_iter(jaas_file);
    settings.extend(file.map(read_all_properties).transpose()?.unwrap_or_default());
    settings.extend(options.iter().cloned());
    Ok(settings)
}

fn read_all_properties(path: &Path) -> anyhow::Result<BTreeMap<String, String>> {
    let properties = parse_properties(&read_text(path)?).with_context(|| path.display().to_string())?;
    Ok(properties.into_iter().map(|property| (property.key, property.value.trim().to_owned())).collect_map())
}

impl ClientSettings {
    /// Reads `file`, and then `options`, which take precedence. Values stay as they are: a separator may be a quote. Errors: the file
    /// cannot be read.
    pub(in crate::cli) fn read(file: Option<&Path>, options: &[(String, String)]) -> anyhow::Result<ClientSettings> {
        Ok(ClientSettings(read_sources(file, options)?.into_iter().collect()))
    }

    /// Like [`ClientSettings::read`], with the file that [`FILE_VARIABLE`] names if there is no other. Quotes and placeholders in values
    /// are read as a node reads them.
    pub(in crate::cli) fn of_client(
        file: Option<&Path>,
        options: &[(String, String)],
    ) -> anyhow::Result<ClientSettings> {
        let settings = match std::env::var_os(FILE_VARIABLE).filter(|path| file.is_none() && !path.is_empty()) {
            Some(path) => read_sources(Some(&PathBuf::from(path)), options).context(FILE_VARIABLE)?,
            None => read_sources(file, options)?,
        };
        Properties::of_client(settings, std::env::vars_os(), &OsFiles).map(ClientSettings).map_err(anyhow::Error::msg)
    }

    /// TLS and SASL as the settings ask for them. Errors: a setting is missing or wrong, or a file that one names.
    pub(in crate::cli) fn security(&self) -> anyhow::Result<ClientSecurity> {
        Ok(ClientSecurity::of_client(&self.0)?)
    }

    /// The value of `security.protocol`, in upper case.
    pub(in crate::cli) fn security_protocol(&self) -> String {
        self.get("security.protocol").unwrap_or("PLAINTEXT").to_uppercase()
    }

    /// The value of a setting, if it has one.
    pub(in crate::cli) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name)
    }

    /// The value of a switch. Errors: it is neither `true` nor `false`.
    pub(in crate::cli) fn is_on(&self, name: &str) -> anyhow::Result<bool> {
        let value = self.get(name).unwrap_or("false").to_lowercase();
        value.parse().with_context(|| format!("invalid {name}={value}: expected true or false"))
    }

    /// The value of a setting that is a time in milliseconds. Errors: it is not a number.
    pub(in crate::cli) fn milliseconds(&self, name: &str) -> anyhow::Result<Option<Duration>> {
        let milliseconds = |text: &str| {
            text.parse()
                .map(Duration::from_millis)
                .with_context(|| format!("invalid {name}={text}: expected milliseconds"))
        };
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
    fn values_are_checked_where_they_are_asked_for() {
        let settings = of(&[("on", "True"), ("time", "1500"), ("word", "soon"), ("empty", "")]).unwrap();
        assert!(settings.is_on("on").unwrap() && !settings.is_on("absent").unwrap());
        assert!(settings.is_on("word").is_err() && settings.milliseconds("word").is_err());
        assert_eq!(settings.milliseconds("time").unwrap(), Some(Duration::from_millis(1500)));
        assert_eq!(settings.get("empty"), None);
    }
}
