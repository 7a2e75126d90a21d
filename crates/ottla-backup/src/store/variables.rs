//! [`Variables`]: the values that the clouds' own tools read, from the environment and from `bucket.credentials.directory`.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::str::FromStr;

use ottla_security::files;
use ottla_settings::Bucket;

/// The variables that the directory may have. None of them can lead to another bucket's address.
const CREDENTIALS: [&str; 9] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
    "AZURE_CLIENT_SECRET",
    "AZURE_STORAGE_ACCESS_KEY",
    "AZURE_STORAGE_ACCOUNT_KEY",
    "AZURE_STORAGE_SAS_KEY",
    "AZURE_STORAGE_SAS_TOKEN",
    "GOOGLE_SERVICE_ACCOUNT_KEY",
];

pub(super) struct Variables(BTreeMap<String, String>);

impl Variables {
    /// Waits for the disk. Errors: a message for the operator.
    pub(super) fn read(settings: &Bucket) -> Result<Variables, String> {
        let environment = std::env::vars_os();
        let environment = environment.filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        let mut variables = Variables(environment.collect());

        if let Some(directory) = &settings.credentials_directory {
            let files = read_files(Path::new(directory));
            variables.overlay(files.map_err(|error| format!("bucket.credentials.directory={directory}: {error}"))?);
        }
        let key_id = settings.access_key_id.expose().trim();
        if !key_id.is_empty() {
            variables.overlay([("AWS_ACCESS_KEY_ID".to_owned(), key_id.to_owned())].into());
        }
        Ok(variables)
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// The variables that begin with `prefix` and are options of the library.
    pub(super) fn options<K: FromStr>(&self, prefix: &str) -> impl Iterator<Item = (K, &str)> {
        let own = self.0.iter().filter(move |(name, _)| name.starts_with(prefix));
        own.filter_map(|(name, value)| Some((name.to_ascii_lowercase().parse().ok()?, value.as_str())))
    }

    fn overlay(&mut self, newer: BTreeMap<String, String>) {
        // A session token belongs to the key beside it.
        if let Some(former) = self.get("AWS_ACCESS_KEY_ID")
            && newer.get("AWS_ACCESS_KEY_ID").is_some_and(|key_id| key_id != former)
        {
            self.0.remove("AWS_SESSION_TOKEN");
        }
        self.0.extend(newer);
    }
}

fn read_files(directory: &Path) -> io::Result<BTreeMap<String, String>> {
    if !directory.is_dir() {
        return Err(io::Error::other("it is not a directory"));
    }

    let mut values = BTreeMap::new();
    for name in CREDENTIALS {
        let content = match files::read(&directory.join(name)) {
            Ok(content) => content,
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(io::Error::other(format!("{name}: {error}"))),
        };
        values.insert(name.to_owned(), String::from_utf8_lossy(&content).trim().to_owned());
    }
    Ok(values)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn a_session_token_is_not_sent_with_another_key() {
        for (former_key, expected) in [("other", None), ("own", Some("token")), ("", Some("token"))] {
            let mut variables = Variables(map(&[("AWS_ACCESS_KEY_ID", former_key), ("AWS_SESSION_TOKEN", "token")]));
            variables.overlay(map(&[("AWS_ACCESS_KEY_ID", "own")]));
            assert_eq!(variables.get("AWS_SESSION_TOKEN"), expected);
        }
    }
}
