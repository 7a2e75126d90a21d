//! [`Table`]: text in columns.

use std::fmt;

/// A heading and rows.
#[derive(Debug)]
pub(in crate::cli) struct Table {
    heading: Vec<String>,
    rows: Vec<Vec<String>>,
    /// The width of each column so far.
    widths: Vec<usize>,
    /// The space between two columns.
    gap: &'static str,
    aligns_numbers: bool,
}

impl Table {
    /// A table for a human reader. Columns of numbers are aligned to the right, all others to the left.
    pub(in crate::cli) fn new<'a>(heading: impl IntoIterator<Item = &'a str>) -> Table {
        let heading = Vec::from_iter(heading.into_iter().map(|name| (name, 0)));
        Table { gap: "  ", aligns_numbers: true, ..Table::of_kafka(&heading) }
    }

    /// A table as Kafka's tools print it: all aligned to the left, and each column with a smallest width. Scripts cut it at the blanks.
    pub(in crate::cli) fn of_kafka(heading: &[(&str, usize)]) -> Table {
        let widths = heading.iter().map(|(name, width_min)| name.chars().count().max(*width_min)).collect();
        let heading = heading.iter().map(|(name, _)| name.to_uppercase()).collect();
        Table { heading, rows: Vec::new(), widths, gap: " ", aligns_numbers: false }
    }

    /// Adds a row, which has a cell for each column.
    pub(in crate::cli) fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        let cells = Vec::from_iter(cells);
        assert_eq!(cells.len(), self.heading.len(), "a row has a cell for each column");
        for (width, cell) in self.widths.iter_mut().zip(&cells) {
            *width = cell.chars().count().max(*width);
        }
        self.rows.push(cells);
    }

    fn is_aligned_right(&self, column: usize) -> bool {
        let is_number = |cell: &str| cell.parse::<f64>().is_ok() || matches!(cell, "-" | "unknown");
        self.aligns_numbers && self.rows.iter().all(|row| is_number(&row[column]))
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let columns: Vec<_> = (0..self.heading.len()).map(|n| (self.widths[n], self.is_aligned_right(n))).collect();
        for row in [&self.heading].into_iter().chain(&self.rows) {
            let cells = row.iter().zip(&columns).map(|(cell, (width, is_right))| {
                if *is_right { format!("{cell:>width$}") } else { format!("{cell:<width$}") }
            });
            writeln!(f, "{}", cells.collect::<Vec<_>>().join(self.gap).trim_end())?;
        }
        Ok(())
    }
}

/// The cell of `value`, or a dash if it is not known.
pub(in crate::cli) fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_line_up_and_numbers_stand_to_the_right() {
        let mut table = Table::new(["name", "partitions", "note"]);
        table.row(["orders".into(), "12".into(), "größte".into()]);
        table.row(["a".into(), "1".into(), String::new()]);
        let expected = "\
NAME    PARTITIONS  NOTE
orders          12  größte
a                1
";
        assert_eq!(table.to_string(), expected);
    }

    #[test]
    fn kafkas_columns_have_their_smallest_width_or_that_of_the_longest_cell() {
        let mut table = Table::of_kafka(&[("GROUP", 8), ("LAG", 3)]);
        table.row(["a-long-name".to_owned(), "7".to_owned()]);
        assert_eq!(table.to_string(), "GROUP       LAG\na-long-name 7\n");
        assert_eq!(Table::of_kafka(&[("GROUP", 8), ("LAG", 3)]).to_string(), "GROUP    LAG\n");
    }
}
