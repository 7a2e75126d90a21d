//! Tells a misspelt field, which must not be ignored, from a harmless unknown one, such as a cache-buster.

/// The longest name that is compared. The client chooses it, and a comparison takes time for each character.
const NAME_BYTES_MAX: usize = 64;

/// Our fields with their names in other tools, in lower case and without separators.
const SYNONYMS: [(&str, &[&str]); 8] = [
    ("from", &["offset", "start", "startoffset", "since", "after"]),
    ("group", &["consumergroup", "sharegroup"]),
    ("isolation", &["readcommitted", "committed"]),
    ("key", &["partitionkey", "messagekey", "recordkey"]),
    ("limit", &["max", "count", "maxrecords", "maxmessages"]),
    ("q", &["query", "search", "filter", "regex", "jsonpath"]),
    ("value", &["payload", "data", "message", "body"]),
    ("wait", &["timeout", "timeoutms", "maxwait", "maxwaitms"]),
];

/// An unknown field that stands for a known one.
#[derive(Debug, thiserror::Error)]
#[error("unknown field `{name}` (did you mean `{meant}`?)")]
pub struct Misspelt {
    name: String,
    meant: &'static str,
}

/// Errors: one of the `given` names is not `known`, and is [near] a known one that is not given.
pub fn check(given: &[impl AsRef<str>], known: &[&'static str]) -> Result<(), Misspelt> {
    let names = || given.iter().map(AsRef::<str>::as_ref);
    let missing = Vec::from_iter(known.iter().copied().filter(|known| names().all(|name| name != *known)));
    for name in names().filter(|name| !known.contains(name)) {
        if let Some(meant) = near(name, known).filter(|meant| missing.contains(meant)) {
            return Err(Misspelt { name: name.to_owned(), meant });
        }
    }
    Ok(())
}

/// The `known` name that `name` stands for: in another case, mistyped, abbreviated, with more words, or as a synonym.
pub fn near(name: &str, known: &[&'static str]) -> Option<&'static str> {
    if name.len() > NAME_BYTES_MAX {
        return None;
    }
    let whole = folded(name);
    let first_word = folded(first_word(name));
    let is_synonym = |known: &str| SYNONYMS.iter().any(|(ours, theirs)| *ours == known && theirs.contains(&&*whole));
    let shares_start = |known: &str| {
        is_typo(&first_word, known)
            || whole.len() >= 3 && known.starts_with(&whole)
            || known.len() >= 5 && whole.starts_with(known)
    };
    let find = |is_near: &dyn Fn(&str) -> bool| known.iter().copied().find(|known| is_near(&folded(known)));
    find(&|known| is_typo(&whole, known)).or_else(|| find(&is_synonym)).or_else(|| find(&shares_start))
}

fn is_typo(name: &str, known: &str) -> bool {
    let edits_max = match known.len() {
        0..3 => 0,
        3..7 => 1,
        _ => 2,
    };
    name.len().abs_diff(known.len()) <= edits_max && strsim::osa_distance(name, known) <= edits_max
}

fn folded(name: &str) -> String {
    name.chars().filter(|c| c.is_alphanumeric()).map(|c| c.to_ascii_lowercase()).collect()
}

/// The start of `name`, up to a separator or a capital letter.
fn first_word(name: &str) -> &str {
    name.char_indices().skip(1).find(|(_, c)| !c.is_lowercase()).map_or(name, |(end, _)| &name[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    const KNOWN: &[&str] = &["from", "q", "isolation", "partition", "key", "key_base64", "wait"];

    #[test]
    fn a_near_name_is_found() {
        for (meant, names) in [
            ("isolation", "isolation_level isolation.level isolatonLevel ISOLATION_LEVEL iso read_committed"),
            ("from", "From form fromOffset offset"),
            ("partition", "partitions partiton partition[]"),
            ("key", "kye keys partitionKey"),
            ("key_base64", "keyBase64"),
        ] {
            names.split(' ').for_each(|name| assert_eq!(near(name, KNOWN), Some(meant), "{name}"));
        }
    }

    #[test]
    fn other_names_are_harmless() {
        let harmless = ["", "_", "t", "v", "ts", "cb", "nocache", "timestamp", "utm_source", "api_key", "17", "ü"];
        check(&harmless, KNOWN).unwrap();
        check(&["key", "key_size"], KNOWN).unwrap();
        assert_eq!(check(&["Key"], KNOWN).unwrap_err().to_string(), "unknown field `Key` (did you mean `key`?)");
    }
}
