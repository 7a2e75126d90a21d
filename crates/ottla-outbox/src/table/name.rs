//! [`TableName`], and the quoting of names in SQL.

use std::fmt;
use std::str::FromStr;

use crate::Error;

/// The name of a table, perhaps with its schema. It is shown as SQL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableName {
    pub(super) schema: Option<String>,
    pub(super) table: String,
}

impl TableName {
    /// The statements that create an outbox with this name, and its index.
    pub fn definition(&self) -> String {
        format!(
            "CREATE TABLE {self} (
    id         bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    event_type text NOT NULL,  -- the topic
    key        text,           -- the rows of one key stay in order
    payload    jsonb NOT NULL, -- or json, text or bytea, which keep every byte
    published  boolean NOT NULL DEFAULT false,
    created_at timestamptz NOT NULL DEFAULT now()
);
CREATE INDEX ON {self} (id) WHERE NOT published;
"
        )
    }
}

/// Reads `TABLE` or `SCHEMA.TABLE`. Case is kept, and only a part with a dot needs SQL's double quotes.
impl FromStr for TableName {
    type Err = Error;

    fn from_str(text: &str) -> Result<TableName, Error> {
        let name = match part(text) {
            Some((table, "")) => Some(TableName { schema: None, table }),
            Some((schema, rest)) => match rest.strip_prefix('.').and_then(part) {
                Some((table, "")) => Some(TableName { schema: Some(schema), table }),
                _ => None,
            },
            None => None,
        };
        name.ok_or_else(|| {
            Error::Settings("expected TABLE or SCHEMA.TABLE; a name with a dot needs double quotes".to_owned())
        })
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.schema.iter().try_for_each(|schema| write!(f, "{}.", quote(schema)))?;
        f.write_str(&quote(&self.table))
    }
}

/// `name` as an identifier of SQL.
pub(super) fn quote(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// The first part of a name, and the text after it.
fn part(text: &str) -> Option<(String, &str)> {
    let Some(mut rest) = text.strip_prefix('"') else {
        let (name, rest) = text.split_at(text.find('.').unwrap_or(text.len()));
        return (!name.is_empty()).then(|| (name.to_owned(), rest));
    };
    let mut name = String::new();
    loop {
        let (piece, after) = rest.split_once('"')?;
        name.push_str(piece);
        let Some(after) = after.strip_prefix('"') else { return (!name.is_empty()).then_some((name, after)) };
        name.push('"');
        rest = after;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_is_quoted_and_reads_back() {
        for (text, sql) in [
            ("outbox", r#""outbox""#),
            ("app.Outbox", r#""app"."Outbox""#),
            (r#""a.b"."c""d""#, r#""a.b"."c""d""#),
            (r#"x"; DROP TABLE users; --"#, r#""x""; DROP TABLE users; --""#),
        ] {
            let name: TableName = text.parse().unwrap();
            assert_eq!(name.to_string(), sql);
            assert_eq!(sql.parse::<TableName>().unwrap(), name);
        }
        for wrong in ["", ".", "a.", ".a", "a.b.c", "\"a", "\"\"", "\"a\"b"] {
            assert!(wrong.parse::<TableName>().is_err(), "{wrong}");
        }
    }
}
