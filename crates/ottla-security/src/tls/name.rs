//! Spells a certificate's subject as Java's `X500Principal.getName` does (RFC 2253), because ACLs that come from Kafka have that spelling.

use x509_parser::asn1_rs::{Any, Class, Tag};
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

use super::der;

/// The attributes that have a name. All others, an e-mail address too, are written as numbers and hexadecimal bytes.
const KEYWORDS: &[(&str, &str)] = &[
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

pub(super) fn spell(name: &X509Name<'_>) -> String {
    let mut parts: Vec<_> = name.iter().map(|part| part.iter().map(attribute).collect::<Vec<_>>().join("+")).collect();
    parts.reverse();
    parts.join(",")
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> String {
    let (oid, value) = (attribute.attr_type().to_id_string(), attribute.attr_value());
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == oid).map(|(_, keyword)| *keyword);
    if let Some((keyword, text)) = keyword.zip(text(value)) {
        return format!("{keyword}={}", escape(&text));
    }
    let tag = (value.class() as u8) << 6 | u8::from(value.header.is_constructed()) << 5 | value.tag().0 as u8;
    let digits: Vec<_> = der::value(tag, &[value.data]).iter().map(|byte| format!("{byte:02x}")).collect();
    format!("{}=#{}", keyword.unwrap_or(&oid), digits.concat())
}

/// The text of a string; `None` if it is none or is malformed, so that no two names get one spelling.
fn text(value: &Any<'_>) -> Option<String> {
    match (value.class() == Class::Universal).then_some(value.tag())? {
        Tag::Utf8String | Tag::PrintableString | Tag::Ia5String | Tag::GeneralString => {
            String::from_utf8(value.data.to_vec()).ok()
        }
        Tag::T61String => Some(value.data.iter().copied().map(char::from).collect()),
        Tag::BmpString => {
            let (units, []) = value.data.as_chunks() else { return None };
            char::decode_utf16(units.iter().copied().map(u16::from_be_bytes)).map(Result::ok).collect()
        }
        _ => None,
    }
}

fn escape(text: &str) -> String {
    let blanks = [' ', '\r'];
    let inner = text.len() - text.trim_start_matches(blanks).len()..text.trim_end_matches(blanks).len();
    let escape = |(at, character): (usize, char)| match character {
        '\0' => "\\00".to_owned(),
        _ if ",=+<>#;\"\\".contains(character) || !inner.contains(&at) => format!("\\{character}"),
        _ => character.to_string(),
    };
    text.char_indices().map(escape).collect()
}
