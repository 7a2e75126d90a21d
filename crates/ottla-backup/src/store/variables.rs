//! [`Variables`]: the values that the clouds' own tools read, from the environment and from `bucket.credentials.directory`.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::str::FromStr;

use ottla_security::files;
use ottla_settings::Bucket;

/// The variable that names a file with Google's key. In the directory, its file may be that key.
const GOOGLE_KEY_PATH: &str = "GOOGLE_APPLICATION_CREDENTIALS";

/// The variables that the directory may have. None of them can lead to another endpoint.
const CREDENTIALS: [&str; 13] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
    "AZURE_CLIENT_ID",
    "AZURE_CLIENT_SECRET",
    "AZURE_STORAGE_ACCESS_KEY",
    "AZURE_STORAGE_ACCOUNT_KEY",
    "AZURE_STORAGE_ACCOUNT_NAME",
    "AZURE_STORAGE_SAS_KEY",
    "AZURE_STORAGE_SAS_TOKEN",
    "AZURE_TENANT_ID",
    GOOGLE_KEY_PATH,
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
        let path = directory.join(name);
        let content = match files::read(&path) {
            Ok(content) => content,
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(io::Error::other(format!("{name}: {error}"))),
        };
        values.insert(name.to_owned(), value_of(name, &path, &content));
    }
    Ok(values)
}

fn value_of(name: &str, path: &Path, content: &[u8]) -> String {
    let text = String::from_utf8_lossy(content).trim().to_owned();
    let is_google_key = name == GOOGLE_KEY_PATH && text.starts_with('{');
    if is_google_key { path.display().to_string() } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the directory is a real one")]
    fn the_directory_has_each_variable_of_the_manual() {
        let directory = tempfile::tempdir().unwrap();
        let key_path = directory.path().join(GOOGLE_KEY_PATH).display().to_string();
        for (name, content, expected) in [
            ("AZURE_STORAGE_ACCOUNT_NAME", "account\n", "account"),
            (GOOGLE_KEY_PATH, "/etc/key.json\n", "/etc/key.json"),
            (GOOGLE_KEY_PATH, r#"{"type": "service_account"}"#, key_path.as_str()),
        ] {
            std::fs::write(directory.path().join(name), content).unwrap();
            assert_eq!(read_files(directory.path()).unwrap()[name], expected);
        }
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
