//! The statements on a table. They contain only quoted names and numbers; values are parameters.
//!
//! The table is `o` in all of them. Primary keys travel as text, in one array for each of their columns, and become the rows of `u`.

use super::catalog::{Column, Index, Kind};
use super::name::quote;
use super::shape::Shape;

impl Shape {
    /// Selects the first unpublished rows: the size, the primary key, topic, key, payload and headers. The server ends the result with the
    /// row that reaches `bytes_max`, and leaves out the content of one above `row_bytes_max`.
    pub(super) fn select(&self, rows_max: usize, bytes_max: usize, row_bytes_max: usize) -> String {
        let fields = [Some(&self.topic), self.key.as_ref(), Some(&self.payload)].into_iter();
        let fields: Vec<Option<&Column>> = fields.chain(self.headers.iter().map(Some)).collect();
        let values = list(&fields, ", ", |n, field| match field {
            Some(column) if column.kind == Kind::Bytes => format!("{}::bytea AS f{n}", of_row(column)),
            Some(column) => format!("{}::text AS f{n}", of_row(column)),
            None => format!("NULL::text AS f{n}"),
        });
        let size = list(&fields, " + ", |n, _| format!("coalesce(octet_length(f{n}), 0)::int8"));
        let contents = list(&fields, ", ", |n, _| format!("CASE WHEN size <= {row_bytes_max} THEN f{n} END"));
        let ids = list(&self.primary_key, ", ", |n, _| format!("id{n}"));
        let (table, order) = (&self.name, of_row(&self.order));
        format!(
            "SELECT size, {ids}, {contents} FROM (
                SELECT *, {size} AS size, sum({size}) OVER (ORDER BY place ROWS UNBOUNDED PRECEDING) AS total FROM (
                    SELECT {order} AS place, {}, {values} FROM {table} o WHERE {} ORDER BY {order} LIMIT {rows_max}
                ) first_rows
            ) sized WHERE total - size < {bytes_max} ORDER BY place",
            self.ids_as_text(),
            self.is_waiting()
        )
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
        let (ids, given) = (self.ids_as_text(), self.given(0));
        format!("SELECT {ids} FROM {} o, {given} WHERE {} AND {}", self.name, self.is_given(), self.is_waiting())
    }

    /// Selects the age in seconds and the primary key of the first and the last unpublished row.
    pub(super) fn select_ends(&self) -> String {
        let age = self.time.as_ref().map_or("NULL::float8".to_owned(), age_of);
        let (table, ids, order) = (&self.name, self.ids_as_text(), of_row(&self.order));
        let select = format!("SELECT {age}, {ids} FROM {table} o WHERE {} ORDER BY {order}", self.is_waiting());
        format!("({select} LIMIT 1) UNION ALL ({select} DESC LIMIT 1)")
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

fn of_row(column: &Column) -> String {
    format!("o.{}", quote(&column.name))
}

fn list<T>(items: &[T], separator: &str, text: impl Fn(usize, &T) -> String) -> String {
    Vec::from_iter(items.iter().enumerate().map(|(n, item)| text(n, item))).join(separator)
}
