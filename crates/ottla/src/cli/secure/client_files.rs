//! [`Client`]: the files with which Java, librdkafka and Python connect as one user, with TLS and SCRAM.

use std::path::Path;

use anyhow::ensure;
use ottla_net::transport::Endpoint;

use super::plan::TRUSTSTORE;
use super::private_files::NewFiles;

/// The file for Java, which `ottla` reads too.
pub(super) const JAVA: &str = "client.properties";

/// Everything that a client needs to connect. Name and password have only the characters of a [`plain_name`].
pub(in crate::cli) struct Client<'a> {
    pub(in crate::cli) bootstrap: &'a [Endpoint],
    /// The CA's certificate in PEM.
    pub(in crate::cli) ca: &'a str,
    pub(in crate::cli) user: &'a str,
    pub(in crate::cli) password: &'a str,
}

impl Client<'_> {
    /// Adds the client's files in `directory` to `files`.
    pub(in crate::cli) fn add_files(&self, files: &mut NewFiles, directory: &Path) -> anyhow::Result<()> {
        let ca = std::path::absolute(directory.join(TRUSTSTORE))?.display().to_string();
        let bootstrap = self.bootstrap.iter().map(Endpoint::to_string).collect::<Vec<_>>().join(",");
        files.add(directory.join(TRUSTSTORE), self.ca);
        for (name, template, ca) in [
            (JAVA, include_str!("templates/client.properties"), &escaped(&ca)),
            ("librdkafka.properties", include_str!("templates/librdkafka.properties"), &ca),
            ("client_settings.py", include_str!("templates/client_settings.py"), &ca),
        ] {
            let values =
                [("{user}", self.user), ("{password}", self.password), ("{bootstrap}", &bootstrap), ("{ca}", ca)];
            files.add(
                directory.join(name),
                &values.iter().fold(template.to_owned(), |text, (gap, value)| text.replace(gap, value)),
            );
        }
        Ok(())
    }
}

/// Checks that a user's name means the same in every kind of file.
pub(in crate::cli) fn plain_name(name: &str) -> anyhow::Result<String> {
    let is_plain = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-@".contains(c));
    ensure!(is_plain, "a user name that is written to client files may contain only letters, digits and . _ - @");
    ensure!(name != "ANONYMOUS", "ANONYMOUS is reserved for unauthenticated clients");
    Ok(name.to_owned())
}

/// `value` as in a properties file, which Java reads as Latin-1.
pub(super) fn escaped(value: &str) -> String {
    let escape = |unit| match u8::try_from(unit) {
        Ok(byte @ b' '..=b'~') if byte != b'\\' => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    value.encode_utf16().map(escape).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_path_is_read_back_from_a_properties_file() {
        let path = "/Zoë's files\\new\n/🔑";
        assert_eq!(ottla_settings::parse_properties(&format!("path={}", escaped(path))).unwrap()[0].value, path);
    }
}
