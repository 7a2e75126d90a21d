//! Reads and writes `sasl.scram.initial.users`, whose entries are the arguments of Kafka's `kafka-storage.sh format --add-scram`:
//!
//! ```text
//! SCRAM-SHA-256=[name=alice,password=secret], SCRAM-SHA-512=[name=bob,iterations=8192,salt="…",saltedpassword="…"]
//! ```

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use ottla_base::Entropy;
use ottla_metadata::{AddInitialUsers, ScramCredential, ScramCredentials, ScramMechanism};

use crate::credentials::{SaltedPassword, hash, is_placeholder, random_salt};

/// The name of the setting.
pub const SETTING: &str = "sasl.scram.initial.users";

const FORM: &str =
    "write it as SCRAM-SHA-512=[name=NAME,password=PASSWORD], with a value in double quotes if it has , or ]";

/// An entry that cannot be read. The message repeats nothing of it, because any part may be a password.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{SETTING}: entry {number}: {advice}")]
pub struct Error {
    number: usize,
    advice: &'static str,
}

type Fields<'a> = BTreeMap<&'a str, &'a str>;

/// Reads the setting's value. Each password takes milliseconds.
pub fn parse(mut text: &str, entropy: &dyn Entropy) -> Result<AddInitialUsers, Error> {
    let mut users = BTreeMap::<String, ScramCredentials>::new();
    for number in 1.. {
        text = text.trim_start_matches([',', ';', ' ', '\t', '\r', '\n']);
        if text.is_empty() {
            break;
        }
        let error = |advice| Error { number, advice };
        let (mechanism, mut fields) = take_entry(&mut text).ok_or(error(FORM))?;
        let name = fields.remove("name").ok_or(error("it needs a name"))?;
        let credential = salted_password(mechanism, fields, entropy).map_err(error)?.credential();
        if users.entry(name.to_owned()).or_default().insert(mechanism, credential).is_some() {
            return Err(error("an earlier entry has the same name and mechanism"));
        }
    }
    Ok(AddInitialUsers { users })
}

/// The entry for the user `name`, which has no double quote.
pub fn entry(name: &str, password: &SaltedPassword) -> String {
    let SaltedPassword { mechanism, salt, iterations, bytes } = password;
    let (salt, salted) = (BASE64_STANDARD.encode(salt), BASE64_STANDARD.encode(bytes));
    format!(r#"{mechanism}=[name="{name}",iterations={iterations},salt="{salt}",saltedpassword="{salted}"]"#)
}

/// Takes the first entry off `text`.
fn take_entry<'a>(text: &mut &'a str) -> Option<(ScramMechanism, Fields<'a>)> {
    let (mechanism, rest) = text.split_once('=')?;
    let (mut rest, mut fields) = (rest.trim_start().strip_prefix('[')?, Fields::new());
    loop {
        let (key, from_value) = rest.split_once('=')?;
        let (value, after) = match from_value.trim_start().strip_prefix('"') {
            Some(quoted) => quoted.split_once('"')?,
            None => from_value.find([',', ']']).map(|end| (from_value[..end].trim(), &from_value[end..]))?,
        };
        if value.is_empty() || fields.insert(key.trim(), value).is_some() {
            return None;
        }
        if let Some(after) = after.trim_start().strip_prefix(']') {
            *text = after;
            return Some((ScramMechanism::from_name(mechanism.trim())?, fields));
        }
        rest = after.trim_start().strip_prefix(',')?;
    }
}

fn salted_password(
    mechanism: ScramMechanism,
    mut fields: Fields<'_>,
    entropy: &dyn Entropy,
) -> Result<SaltedPassword, &'static str> {
    let iterations =
        fields.remove("iterations").map_or(Some(ScramCredential::ITERATIONS_DEFAULT), |it| it.parse().ok());
    let iterations = iterations.filter(|count| ScramCredential::ITERATIONS.contains(count));
    let iterations = iterations.ok_or("iterations must be from 4096 to 16384")?;
    let mut decoded = |key| {
        let bytes = fields.remove(key).map(|text| BASE64_STANDARD.decode(text));
        bytes.transpose().map_err(|_| "salt and saltedpassword must be in base64")
    };
    match (decoded("salt")?, decoded("saltedpassword")?, fields.remove("password")) {
        _ if !fields.is_empty() => Err("it may have only name, password, iterations, salt and saltedpassword"),
        (_, _, Some(password)) if is_placeholder(password) => {
            Err("its password is an unresolved placeholder, ${…}: use the literal value")
        }
        (salt, None, Some(password)) => {
            Ok(SaltedPassword::new(mechanism, password, salt.unwrap_or_else(|| random_salt(entropy)), iterations))
        }
        (_, Some(bytes), _) if bytes.len() != hash(mechanism, &[]).len() => {
            Err("its saltedpassword does not fit its mechanism")
        }
        (Some(salt), Some(bytes), None) => Ok(SaltedPassword { mechanism, salt, iterations, bytes }),
        _ => Err("it needs either a password, or a salt and a saltedpassword"),
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::SeededEntropy;

    use super::*;

    #[test]
    fn a_password_and_its_salted_form_give_the_same_credential() {
        let salted = SaltedPassword::new(ScramMechanism::Sha256, "a,]=b", b"salt".into(), 4096);
        let text = format!(r#"SCRAM-SHA-256 = [password="a,]=b", salt=c2FsdA==, name=a], {};"#, entry("b", &salted));
        let users = parse(&text, &SeededEntropy::new(1)).unwrap().users;
        let expected = ScramCredentials::from([(ScramMechanism::Sha256, salted.credential())]);
        assert_eq!(users, [("a".to_owned(), expected.clone()), ("b".to_owned(), expected)].into());
    }

    #[test]
    fn an_error_gives_advice_and_no_password() {
        for (text, advice) in [
            ("admin:hunter2", "entry 1: write it as"),
            ("SCRAM-SHA-1=[name=a,password=hunter2]", "write it as"),
            ("SCRAM-SHA-256=[name=a,password=hunter2", "write it as"),
            ("SCRAM-SHA-256=[name=a,password=]", "write it as"),
            ("SCRAM-SHA-256=[name=a,password=x]hunter2]", "entry 2: write it as"),
            ("SCRAM-SHA-256=[name=a,password=x,hunter2=y]", "may have only"),
            ("SCRAM-SHA-256=[password=hunter2]", "needs a name"),
            ("SCRAM-SHA-256=[name=a]", "needs either"),
            ("SCRAM-SHA-256=[name=a,password=${env:hunter2}]", "unresolved placeholder"),
            ("SCRAM-SHA-256=[name=a,password=hunter2,iterations=1]", "from 4096"),
            ("SCRAM-SHA-256=[name=a,salt=c2FsdA==,saltedpassword=hunter22]", "does not fit its mechanism"),
        ] {
            let message = parse(text, &SeededEntropy::new(1)).unwrap_err().to_string();
            assert!(message.contains(advice) && !message.contains("hunter2"), "{text}: {message}");
        }
    }
}
