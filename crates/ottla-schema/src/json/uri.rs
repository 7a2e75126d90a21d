//! The URIs of `$id` and `$ref`. They are only names: nothing is fetched.

use crate::json_value::Json;

/// Resolves `reference`, which has no fragment, against `base` (RFC 3986, section 5.2). The base may be relative too.
pub(super) fn join(base: &str, reference: &str) -> String {
    let (base_origin, base_path) = split_origin(base);
    let (origin, path) = split_origin(reference);
    if origin.starts_with("//") {
        let scheme = base_origin.split("//").next().unwrap_or_default();
        return format!("{scheme}{origin}{}", without_dots(path));
    }
    if !origin.is_empty() {
        return format!("{origin}{}", without_dots(path));
    }
    let directory = match base_path.rfind('/') {
        _ if path.starts_with('/') => "",
        Some(slash) => &base_path[..=slash],
        None if base_origin.contains("//") => "/",
        None => "",
    };
    format!("{base_origin}{}", without_dots(&format!("{directory}{path}")))
}

/// Replaces each `%XX`. `None` if one is malformed.
pub(super) fn percent_decoded(text: &str) -> Option<String> {
    let mut pieces = text.split('%');
    let mut bytes = pieces.next()?.as_bytes().to_vec();
    for piece in pieces {
        let (digits, rest) = piece.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend(rest.as_bytes());
    }
    String::from_utf8(bytes).ok()
}

/// Follows a JSON pointer (RFC 6901) in a value whose keys are sorted.
pub(super) fn follow<'a>(root: &'a Json, pointer: &str) -> Option<&'a Json> {
    pointer.split('/').skip(1).try_fold(root, |value, token| match value {
        Json::Array(items) => items.get(token.parse::<usize>().ok()?),
        _ => member(value, &token.replace("~1", "/").replace("~0", "~")),
    })
}

/// The value of `key` in an object whose keys are sorted.
pub(super) fn member<'a>(object: &'a Json, key: &str) -> Option<&'a Json> {
    let members = object.as_object()?;
    let position = members.binary_search_by(|(name, _)| name.as_str().cmp(key)).ok()?;
    Some(&members[position].1)
}

/// Splits a URI into its scheme and authority, and the rest.
fn split_origin(uri: &str) -> (&str, &str) {
    let scheme_end = uri.find([':', '/']).filter(|at| uri[*at..].starts_with(':')).map_or(0, |colon| colon + 1);
    let authority = uri[scheme_end..].strip_prefix("//");
    uri.split_at(scheme_end + authority.map_or(0, |rest| "//".len() + rest.find('/').unwrap_or(rest.len())))
}

fn without_dots(path: &str) -> String {
    let mut segments = Vec::new();
    for segment in path.split('/') {
        match (segment, segments.as_slice()) {
            (".", _) | ("..", [""]) => {}
            ("..", [.., last]) if *last != ".." => drop(segments.pop()),
            _ => segments.push(segment),
        }
    }
    segments.join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_resolve_against_their_base() {
        for (base, reference, expected) in [
            ("http://a/b/c.json", "d.json", "http://a/b/d.json"),
            ("http://a/b/c.json", "../../d/./e.json", "http://a/d/e.json"),
            ("http://a/b/c.json", "/d", "http://a/d"),
            ("http://a/b/c.json", "//d/e", "http://d/e"),
            ("http://a/b/c.json", "urn:d:e", "urn:d:e"),
            ("http://a", "d", "http://a/d"),
            ("", "./d.json", "d.json"),
            ("b/c.json", "../../d.json", "../d.json"),
        ] {
            assert_eq!(join(base, reference), expected);
        }
    }
}
