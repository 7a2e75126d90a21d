//! The statements on a table. They contain only quoted names and numbers; values are parameters.
//!
//! The table is `o` in all of them. Primary keys travel as text, in one array for each of their columns, and become the rows of `u`.

use super::catalog::{Column, Index, Kind};
use super::name::quote;
use super::row::ROW_BYTES_MAX;
use super::shape::Shape;

/// A condition that is true, and fixes the settings that shape a value's text until the statement ends. The server
/// evaluates it once, before it returns a row. Unlike `SET` or startup options, that works behind every pooler.
///
/// Such text reads back alike under all settings, so statements that write do without it: triggers and `timestamp`
/// columns keep the application's time zone. `lc_monetary` stays too, because it says what a stored amount means.
const FIX_FORMATS: &str = "(SELECT concat(
    set_config('DateStyle', 'ISO', true), set_config('IntervalStyle', 'postgres', true),
    set_config('TimeZone', 'UTC', true), set_config('extra_float_digits', '3', true),
    set_config('bytea_output', 'hex', true), set_config('quote_all_identifiers', 'off', true)) IS NOT NULL)";

impl Shape {
    /// Selects the first unpublished rows: the size, the primary key, topic, key, payload and headers. The server ends the result with the
    /// row that reaches `bytes_max`, and leaves out the content of one above [`ROW_BYTES_MAX`].
    pub(super) fn select(&self, rows_max: usize, bytes_max: usize) -> String {
        self.select_contents(&self.waiting_rows(), rows_max, bytes_max)
    }

    /// Selects one given row like [`Shape::select`], if it is unpublished.
    pub(super) fn select_given(&self) -> String {
        self.select_contents(&self.given_waiting_rows(), 1, 1)
    }

    fn select_contents(&self, rows: &str, rows_max: usize, bytes_max: usize) -> String {
        let fields = [Some(&self.topic), self.key.as_ref(), Some(&self.payload)].into_iter();
        let fields: Vec<Option<&Column>> = fields.chain(self.headers.iter().map(Some)).collect();
        let values = list(&fields, ", ", |n, field| match field {
            Some(column) => format!("{} AS f{n}", self.content(column)),
            None => format!("NULL::text AS f{n}"),
        });
        let size = list(&fields, " + ", |n, _| format!("coalesce(octet_length(f{n}), 0)::int8"));
        let contents = list(&fields, ", ", |n, _| format!("CASE WHEN size <= {ROW_BYTES_MAX} THEN f{n} END"));
        let ids = list(&self.primary_key, ", ", |n, _| format!("id{n}"));
        let order = of_row(&self.order);
        format!(
            "SELECT size, {ids}, {contents} FROM (
                SELECT *, {size} AS size, sum({size}) OVER (ORDER BY place ROWS UNBOUNDED PRECEDING) AS total FROM (
                    SELECT {order} AS place, {}, {values} FROM {rows} ORDER BY {order} LIMIT {rows_max}
                ) first_rows
            ) sized WHERE total - size < {bytes_max} ORDER BY place",
            self.ids_as_text()
        )
    }

    /// The value of `column` for a record, as `text` or `bytea`.
    fn content(&self, column: &Column) -> String {
        let value = of_row(column);
        let object = format!("lo_get({value}, 0, {})", ROW_BYTES_MAX + 1);
        match column.kind {
            Kind::Bytes => format!("{value}::bytea"),
            Kind::LargeObject if *column == self.payload => object,
            // A key or a header may well be the number of something else, such as a table.
            Kind::LargeObject => format!(
                "CASE WHEN EXISTS (SELECT FROM pg_largeobject_metadata m WHERE m.oid = {value}) THEN {object}
                ELSE textsend({value}::text) END"
            ),
            _ => format!("{value}::text"),
        }
    }

    /// Marks or deletes the given rows.
    pub(super) fn mark(&self) -> String {
        let (table, given, is_given) = (&self.name, self.given(0), self.is_given());
        match self.published.as_ref().filter(|_| !self.deletes_at_once) {
            Some(column) => {
                let value = if column.kind == Kind::Boolean { "true" } else { "now()" };
                format!("UPDATE {table} o SET {} = {value} FROM {given} WHERE {is_given}", quote(&column.name))
            }
            None => format!("DELETE FROM {table} o USING {given} WHERE {is_given}"),
        }
    }

    /// Writes the reasons, which are a further array, to the given rows.
    pub(super) fn store_reasons(&self) -> Option<String> {
        let (column, reason) = (quote(&self.set_aside.as_ref()?.name), self.primary_key.len());
        Some(format!(
            "UPDATE {} o SET {column} = u.v{reason} FROM {} WHERE {}",
            self.name,
            self.given(1),
            self.is_given()
        ))
    }

    /// Selects the primary keys of those given rows that are unpublished.
    pub(super) fn select_waiting(&self) -> String {
        format!("SELECT {} FROM {}", self.ids_as_text(), self.given_waiting_rows())
    }

    /// Selects the primary key of the first unpublished row.
    pub(super) fn select_first(&self) -> String {
        format!("{} LIMIT 1", self.in_order(&self.ids_as_text(), &self.waiting_rows()))
    }

    /// Like [`Shape::select_first`], with octal escapes for all bytes but ASCII.
    pub(super) fn select_first_escaped(&self) -> String {
        let ids = list(&self.primary_key, ", ", |_, column| {
            format!("encode(convert_to({}::text, 'SQL_ASCII'), 'escape')", of_row(column))
        });
        format!("{} LIMIT 1", self.in_order(&ids, &self.waiting_rows()))
    }

    /// Selects the primary keys of the first and the last unpublished row.
    pub(super) fn select_ends(&self) -> String {
        both_ends(&self.in_order(&self.ids_as_text(), &self.waiting_rows()))
    }

    /// Selects their ages in seconds, by the session's own time zone; `None` if the table has no time.
    pub(super) fn select_ages(&self) -> Option<String> {
        let rows = format!("{} o WHERE {}", self.name, self.is_waiting());
        Some(both_ends(&self.in_order(&age_of(self.time.as_ref()?), &rows)))
    }

    /// Deletes those of the first `rows_max` marked rows that are `$1` seconds old. It looks no further, so it needs no index on the time.
    pub(super) fn delete_marked(&self, rows_max: u64) -> Option<String> {
        let published = self.published.as_ref()?;
        let time = Some(published).filter(|it| it.kind == Kind::Timestamp).or(self.time.as_ref());
        let is_old = match time.filter(|_| !self.deletes_at_once) {
            Some(time) => format!("{} >= $1", age_of(time)),
            None => "$1 = 0".to_owned(),
        };
        let order = of_row(time.filter(|_| self.order.kind != Kind::Integer).unwrap_or(&self.order));
        let (table, ids) = (&self.name, list(&self.primary_key, ", ", |_, column| of_row(column)));
        let is_marked = format!("NOT ({})", is_unmarked(published, &of_row(published)));
        let has_age = time
            .filter(|_| !self.deletes_at_once)
            .map_or("true".to_owned(), |it| format!("{} IS NOT NULL", of_row(it)));
        Some(format!(
            "DELETE FROM {table} o WHERE {is_marked} AND {is_old} AND ({ids}) IN (
                SELECT {ids} FROM {table} o WHERE {is_marked} AND {has_age} ORDER BY {order} LIMIT {rows_max})"
        ))
    }

    /// The statement that creates an index for [`Shape::select`]; `None` if one of `indexes` serves it.
    pub(super) fn create_index(&self, indexes: &[Index]) -> Option<String> {
        let serves = |index: &Index| match &self.published {
            Some(column) if column.kind == Kind::Boolean && column.is_nullable => {
                index.first_column == self.order.name && index.predicate.contains("IS NOT TRUE")
            }
            Some(column) => index.first_column == column.name || index.predicate.contains(&column.name),
            None => index.first_column == self.order.name,
        };
        let predicate = self.published.as_ref().map(|it| format!(" WHERE {}", is_unmarked(it, &quote(&it.name))));
        let (order, predicate) = (quote(&self.order.name), predicate.unwrap_or_default());
        (!indexes.iter().any(serves)).then(|| format!("CREATE INDEX ON {} ({order}){predicate};", self.name))
    }

    fn in_order(&self, values: &str, rows: &str) -> String {
        format!("SELECT {values} FROM {rows} ORDER BY {}", of_row(&self.order))
    }

    /// The unpublished rows, for a statement that turns their values into text.
    fn waiting_rows(&self) -> String {
        format!("{} o WHERE {FIX_FORMATS} AND {}", self.name, self.is_waiting())
    }

    /// The `CASE` hides the partial index. With statistics from before a backlog, the planner would take that for empty,
    /// and compare each of its rows with each given one.
    fn given_waiting_rows(&self) -> String {
        let is_waiting = format!("CASE WHEN {} THEN true END", self.is_waiting());
        format!("{} o, {} WHERE {FIX_FORMATS} AND {} AND {is_waiting}", self.name, self.given(0), self.is_given())
    }

    /// The condition that a row is neither published nor set aside.
    fn is_waiting(&self) -> String {
        let is_unmarked = self.published.as_ref().map_or("true".to_owned(), |it| is_unmarked(it, &of_row(it)));
        self.set_aside
            .iter()
            .fold(is_unmarked, |condition, column| format!("{condition} AND {} IS NULL", of_row(column)))
    }

    fn ids_as_text(&self) -> String {
        list(&self.primary_key, ", ", |n, column| format!("{}::text AS id{n}", of_row(column)))
    }

    /// The parameters as the table `u`: the primary key, and `further` columns.
    fn given(&self, further: usize) -> String {
        let arrays = vec![(); self.primary_key.len() + further];
        let (values, names) =
            (list(&arrays, ", ", |n, ()| format!("${}", n + 1)), list(&arrays, ", ", |n, ()| format!("v{n}")));
        format!("unnest({values}) u ({names})")
    }

    fn is_given(&self) -> String {
        list(&self.primary_key, " AND ", |n, column| {
            format!("{} = CAST(u.v{n} AS {})", of_row(column), column.sql_type)
        })
    }
}

/// NULL counts as unpublished. Where there can be none, the condition has the form that the usual partial index has.
fn is_unmarked(published: &Column, expression: &str) -> String {
    match (published.kind, published.is_nullable) {
        (Kind::Boolean, false) => format!("NOT {expression}"),
        (Kind::Boolean, true) => format!("{expression} IS NOT TRUE"),
        _ => format!("{expression} IS NULL"),
    }
}

/// In seconds. Subtracting the timestamps themselves would fail for `infinity`.
fn age_of(time: &Column) -> String {
    format!("(date_part('epoch', now()) - date_part('epoch', {}::timestamptz))", of_row(time))
}

fn both_ends(ordered: &str) -> String {
    format!("({ordered} LIMIT 1) UNION ALL ({ordered} DESC LIMIT 1)")
}

fn of_row(column: &Column) -> String {
    format!("o.{}", quote(&column.name))
}

fn list<T>(items: &[T], separator: &str, text: impl Fn(usize, &T) -> String) -> String {
    Vec::from_iter(items.iter().enumerate().map(|(n, item)| text(n, item))).join(separator)
}
