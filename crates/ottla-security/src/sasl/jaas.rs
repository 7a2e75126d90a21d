//! Reads JAAS, the syntax in which Kafka's users write credentials: a line in `sasl.jaas.config`, or a file with sections.
//!
//! ```text
//! KafkaServer {
//!     org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";
//! };
//! ```
//!
//! Errors tell a place and never the text there, which may be a password.

use std::collections::BTreeMap;

use ottla_base::CollectMap as _;
use ottla_settings::check_encoding;

use super::{Error, Mechanism, Settings, read_text};
use crate::credentials::is_placeholder;

const LINE_SETTING: &str = "sasl.jaas.config";

/// The setting for the file. It has the name of Java's property, which `KAFKA_OPTS` sets.
const FILE_SETTING: &str = "java.security.auth.login.config";

/// The options of a login module, by name.
pub(super) type Options = BTreeMap<String, String>;

/// A login module with its options.
struct Entry {
    module: String,
    options: Options,
}

/// The options for a mechanism of `listener`, or of a client if that is `None`. They are empty if nothing is configured.
pub(super) fn options(settings: Settings<'_>, listener: Option<&str>) -> Result<Options, Error> {
    let entries = entries(settings, listener)?;
    let options: Options = entries.into_iter().rev().flat_map(|entry| entry.options).collect_map();
    let is_secret = |name: &str| name == "password" || name.starts_with("user_");
    if listener.is_some() && options.iter().any(|(name, value)| is_secret(name) && is_placeholder(value)) {
        return Err(Error("a JAAS password is an unresolved placeholder, ${…}: use the literal value".to_owned()));
    }
    Ok(options)
}

fn entries(settings: Settings<'_>, listener: Option<&str>) -> Result<Vec<Entry>, Error> {
    let of_line = |line| parse_line(line).map_err(|error| Error(format!("{LINE_SETTING}: {error}")));
    // Where mechanisms share a line or a section, the module says whose users are meant.
    let fitting = |mut entries: Vec<Entry>| {
        entries.retain(|entry| entry.module.rsplit('.').next() == Some(module(settings.mechanism)));
        entries
    };
    let line = settings.get(LINE_SETTING);
    if let Some(own) = line.filter(|_| listener.is_none() || settings.of_mechanism(LINE_SETTING).is_some()) {
        return of_line(own).map(|entries| if entries.len() == 1 { entries } else { fitting(entries) });
    }
    // The file comes before a line without the mechanism's prefix. Kafka ignores such a line, so many have one that is wrong.
    if let Some(path) = settings.get(FILE_SETTING) {
        let of_file = fitting(read_section(path, listener).map_err(|error| Error(format!("{path}: {error}")))?);
        if !of_file.is_empty() {
            return Ok(of_file);
        }
    }
    Ok(fitting(line.map(of_line).transpose()?.unwrap_or_default()))
}

/// The name of a mechanism's login module. Its package may be any, or left out.
pub(super) fn module(mechanism: Mechanism) -> &'static str {
    match mechanism {
        Mechanism::Plain => "PlainLoginModule",
        Mechanism::Scram(_) => "ScramLoginModule",
        Mechanism::OAuthBearer => "OAuthBearerLoginModule",
    }
}

fn read_section(path: &str, listener: Option<&str>) -> Result<Vec<Entry>, String> {
    let mut sections = parse_file(&read_text(path)?)?;
    let section = match listener {
        Some(listener) => {
            let own = sections.remove(&format!("{}.KafkaServer", listener.to_lowercase()));
            own.or_else(|| sections.remove("KafkaServer"))
        }
        None => sections.remove("KafkaClient"),
    };
    Ok(section.unwrap_or_default())
}

fn parse_line(text: &str) -> Result<Vec<Entry>, String> {
    // Kafka's image writes its variables to a properties file, which takes the backslashes off quotes that all have one.
    let are_escaped = text.matches('"').count() == text.matches("\\\"").count();
    let text = &if are_escaped { text.replace("\\\"", "\"") } else { text.to_owned() };
    let (mut parser, mut entries) = (Parser { text, rest: text }, Vec::new());
    while !parser.is_at_end() {
        entries.push(parser.entry()?);
    }
    Ok(entries)
}

fn parse_file(text: &str) -> Result<BTreeMap<String, Vec<Entry>>, String> {
    let (mut parser, mut sections) = (Parser { text, rest: text }, BTreeMap::<_, Vec<_>>::new());
    while !parser.is_at_end() {
        let entries = sections.entry(parser.word("the name of a section")?).or_default();
        parser.expect('{')?;
        while !parser.skip('}') {
            entries.push(parser.entry()?);
        }
        parser.skip(';');
    }
    Ok(sections)
}

struct Parser<'a> {
    text: &'a str,
    rest: &'a str,
}

impl Parser<'_> {
    fn entry(&mut self) -> Result<Entry, String> {
        let module = self.word("a login module")?;
        let flag = self.word("`required`")?.to_lowercase();
        if !["required", "requisite", "sufficient", "optional"].contains(&flag.as_str()) {
            return Err(self.expected("`required` after the login module"));
        }
        let mut options = Options::new();
        // The semicolon is demanded, because a line that has lost its continuation would lose its users in silence.
        while !self.skip(';') {
            let name = self.word("an option or `;`")?;
            self.expect('=')?;
            let value = self.word("a value")?;
            if check_encoding(&name).and(check_encoding(&value)).is_err() {
                return Err(self.expected("UTF-8 in the option that ends here"));
            }
            options.insert(name, value);
        }
        Ok(Entry { module, options })
    }

    /// Reads a bare or quoted word.
    fn word(&mut self, what: &str) -> Result<String, String> {
        if let Some(quote) = ['"', '\''].into_iter().find(|quote| self.skip(*quote)) {
            return self.quoted(quote).ok_or_else(|| self.expected("a quote that ends this value"));
        }
        let end = self.rest.find(|c: char| c.is_whitespace() || "{};=\"'\\".contains(c));
        let (word, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        self.rest = rest;
        if word.is_empty() { Err(self.expected(what)) } else { Ok(word.to_owned()) }
    }

    /// Reads up to `quote`, with the escapes of Java's `StreamTokenizer`.
    fn quoted(&mut self, quote: char) -> Option<String> {
        let (mut chars, mut word) = (self.rest.chars(), String::new());
        loop {
            match chars.next()? {
                '\n' => return None,
                '\\' => word.push(unescape(&mut chars)?),
                c if c == quote => break,
                c => word.push(c),
            }
        }
        self.rest = chars.as_str();
        Some(word)
    }

    fn expect(&mut self, sign: char) -> Result<(), String> {
        if self.skip(sign) { Ok(()) } else { Err(self.expected(&format!("`{sign}`"))) }
    }

    /// Skips `sign` if it comes next.
    fn skip(&mut self, sign: char) -> bool {
        self.skip_blanks();
        self.rest.strip_prefix(sign).map(|rest| self.rest = rest).is_some()
    }

    fn is_at_end(&mut self) -> bool {
        self.skip_blanks();
        self.rest.is_empty()
    }

    /// Skips blanks, comments, and the backslashes with which compose files continue a line as properties files do.
    fn skip_blanks(&mut self) {
        loop {
            self.rest = self.rest.trim_start_matches(|c: char| c.is_whitespace() || c == '\\');
            let end = match self.rest.get(..2) {
                Some("//") => "\n",
                Some("/*") => "*/",
                _ => return,
            };
            self.rest = self.rest[2..].split_once(end).map_or("", |(_, rest)| rest);
        }
    }

    fn expected(&self, what: &str) -> String {
        let mut lines = self.text[..self.text.len() - self.rest.len()].split('\n');
        let (line, column) = (lines.clone().count(), lines.next_back().unwrap_or_default().chars().count() + 1);
        format!("line {line}, column {column}: expected {what}")
    }
}

/// Reads the character after a backslash.
fn unescape(chars: &mut std::str::Chars<'_>) -> Option<char> {
    let rest = chars.as_str();
    let octal = |digits| Some((u8::from_str_radix(rest.get(..digits)?, 8).ok()?, digits));
    if let Some((code, digits)) = (1..=3).rev().find_map(octal).filter(|_| !rest.starts_with('+')) {
        *chars = rest[digits..].chars();
        return Some(code.into());
    }
    let c = chars.next()?;
    Some("abfnrtv".find(c).map_or(c, |place| b"\x07\x08\x0c\n\r\t\x0b"[place].into()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn values(entries: &[Entry]) -> Vec<String> {
        entries.iter().flat_map(|entry| &entry.options).map(|(name, value)| format!("{name}={value}")).collect()
    }

    #[test]
    fn a_line_has_quotes_escapes_and_continuations() {
        let line = r#"a.B Required \
            a = "x;y // z" b='it"s' c=bare-1 d="\"\\\t\101" "user_e@f"="";"#;
        assert_eq!(values(&parse_line(line).unwrap()), ["a=x;y // z", "b=it\"s", "c=bare-1", "d=\"\\\tA", "user_e@f="]);
    }

    #[test]
    fn a_line_may_have_the_escapes_of_a_properties_file() {
        assert_eq!(values(&parse_line("a.B required\\\n a=\\\"x y\\\" b=z\\\n;").unwrap()), ["a=x y", "b=z"]);
    }

    #[test]
    fn another_encoding_is_harmless_in_a_comment_and_an_error_in_an_option() {
        let parse = |bytes: &[u8]| parse_file(&ottla_settings::decode_text(bytes).unwrap()).map(drop);

        assert_eq!(parse(b"A { // gr\xfcn\n a.B required x=1; };"), Ok(()));
        assert!(parse(b"A {\n a.B required x=\"gr\xfcn\"; };").unwrap_err().starts_with("line 2, "));
    }

    #[test]
    fn a_file_has_sections_and_comments() {
        let text = "// a\r\nKafkaServer{\r\n a.B required /* x=\"1\" */\r\n y=\"2\";\r\n a.C optional z=3;\r\n};\r\nClient {};";
        let sections = parse_file(text).unwrap();
        assert_eq!(values(&sections["KafkaServer"]), ["y=2", "z=3"]);
        assert!(sections["Client"].is_empty());
    }

    #[test]
    fn a_mistake_is_told_by_its_place_alone() {
        let error = |line| parse_line(line).err().unwrap();
        assert_eq!(error("a.B required p=\"secret\""), "line 1, column 24: expected an option or `;`");
        assert_eq!(error("a.B required\np=\"secret;"), "line 2, column 4: expected a quote that ends this value");
        assert_eq!(error("a.B p=secret;"), "line 1, column 6: expected `required` after the login module");
    }

    proptest! {
        #[test]
        fn any_text_is_read_or_refused_with_a_place(text in r#"(s \{ a required )?[a7é{};='"/*\\ \n]{0,20}"#) {
            prop_assert!(parse_file(&text).err().is_none_or(|error| error.starts_with("line ")));
        }
    }
}
