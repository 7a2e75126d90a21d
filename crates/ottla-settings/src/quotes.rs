//! Quotes around a value: a shell removes them, but properties files and some compose files keep them.

/// The settings whose values are paths of log directories. Without a quote in one, another folder would be opened.
pub(crate) const LOG_DIRECTORIES: &[&str] = &["log.dir", "log.dirs", "metadata.log.dir"];

/// The ends of the names of passwords, which may begin and end with a quote.
const PASSWORDS: &[&str] = &[".credentials", ".passphrase", ".password", ".secret", ".secret.key"];

/// The value of the setting `name` without the quotes around it; `None` if it has none, or if they may be meant.
pub(crate) fn without_quotes<'a>(name: &str, text: &'a str) -> Option<&'a str> {
    if LOG_DIRECTORIES.contains(&name) || PASSWORDS.iter().any(|end| name.ends_with(end)) {
        return None;
    }
    // JAAS has quotes of its own, and ends with a semicolon.
    let jaas = |quote| within(text, quote).filter(|text| text.trim_end().ends_with(';'));
    if name.ends_with("sasl.jaas.config") { QUOTES.into_iter().find_map(jaas) } else { unquoted(text) }
}

const QUOTES: [char; 2] = ['"', '\''];

/// The text within the quotes that surround `text`. A list of quoted elements has no such quotes.
pub(crate) fn unquoted(text: &str) -> Option<&str> {
    QUOTES.into_iter().find_map(|quote| within(text, quote).filter(|text| !text.contains(quote)))
}

fn within(text: &str, quote: char) -> Option<&str> {
    text.trim().strip_prefix(quote)?.strip_suffix(quote)
}

#[cfg(test)]
mod tests {
    use crate::testing::{examine_with, value};

    #[test]
    fn quotes_are_left_out_under_a_listeners_prefix_and_around_jaas() {
        for (name, written, expected) in [
            ("listener.name.a.ssl.client.auth", "\"required\"", "required"),
            ("listener.name.a.ssl.keystore.location", "'/a b'", "/a b"),
            ("listener.name.a.ssl.keystore.password", "\"a\"", "\"a\""),
            ("listener.name.a.plain.sasl.jaas.config", "\"M required a=\"b\";\"", "M required a=\"b\";"),
            ("sasl.jaas.config", "\"M\" required a=\"b\";", "\"M\" required a=\"b\";"),
            ("ssl.truststore.certificates", "'-----BEGIN'", "-----BEGIN"),
            ("delegation.token.secret.key", "'a'", "'a'"),
        ] {
            assert_eq!(value(&examine_with(&format!("{name}={written}"), &[], &[]), name), expected);
        }
    }
}
