//! [`Columns`]: the fields of values that a list of records shows side by side.

use std::str::FromStr;

use bytes::Bytes;

use super::Part;
use super::document::Document;
use super::json_path::JsonPath;

/// The most columns. A value is read once for each.
const COLUMNS_MAX: usize = 8;

/// The most bytes of a cell that are kept.
const CELL_BYTES_MAX: usize = 300;

/// JSON paths with commas between them: `id, user.name, ["first name"]`.
#[derive(Debug, Default)]
pub struct Columns(Vec<(String, JsonPath)>);

impl Columns {
    /// The paths as they were typed.
    pub fn names(&self) -> impl ExactSizeIterator<Item = &str> {
        self.0.iter().map(|(name, _)| name.as_str())
    }

    pub(super) fn cells(&self, document: &Document<'_>) -> Vec<Option<Part>> {
        let cell = |json: &str| {
            let kept = &json[..json.floor_char_boundary(CELL_BYTES_MAX)];
            Part { bytes: Bytes::copy_from_slice(kept.as_bytes()), len: json.len(), position: 0 }
        };
        self.0.iter().map(|(_, path)| document.select(path).map(cell)).collect()
    }
}

impl FromStr for Columns {
    type Err = String;

    fn from_str(text: &str) -> Result<Columns, String> {
        let names = Vec::from_iter(split(text).map(str::trim).filter(|name| !name.is_empty()));
        if names.len() > COLUMNS_MAX {
            return Err(format!("a list has at most {COLUMNS_MAX} columns"));
        }

        let column = |name: &str| match name.parse::<JsonPath>() {
            Ok(path) if !path.has_comparison() => Ok((name.to_owned(), path)),
            _ => Err("a column is a field such as id, user.name, items[0].price or [\"first name\"]".to_owned()),
        };
        names.into_iter().map(column).collect::<Result<_, _>>().map(Columns)
    }
}

/// Splits at the commas that are not within double quotes.
fn split(text: &str) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    let mut is_escaped = false;
    text.split(move |character| {
        is_quoted ^= character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        character == ',' && !is_quoted
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_comma_outside_quotes_separates_columns() {
        let columns: Columns = r#"id, ["a,\"b"].c ,, items[0]"#.parse().unwrap();
        assert_eq!(Vec::from_iter(columns.names()), ["id", r#"["a,\"b"].c"#, "items[0]"]);
        assert!("id == 1".parse::<Columns>().is_err() && "a,".repeat(9).parse::<Columns>().is_err());
    }
}
