//! [`Table`]: an outbox, through one connection.
//!
//! `catalog.rs` reads its definition, `shape.rs` finds the meaning of its columns, and `sql.rs` writes the statements for them. `row.rs`
//! reads their results, `progress.rs` checks their effect, and `name.rs` quotes names.

mod catalog;
mod name;
mod progress;
mod row;
mod shape;
mod sql;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio_postgres::types::{ToSql, Type};

pub(crate) use self::catalog::Visibility;
pub use self::name::TableName;
use self::progress::Progress;
pub(crate) use self::row::{Event, Row, RowId};
use self::shape::Shape;
use crate::postgres::Connection;
use crate::{Database, Error, Options, Result};

/// The most rows of one transaction, and the size at which it takes no further one.
const BATCH_ROWS_MAX: usize = 5_000;
const BATCH_BYTES_MAX: usize = 8 << 20;

/// The most old rows that one statement deletes.
const DELETED_ROWS_MAX: u64 = 5_000;

/// The beginning of the default name of a table's relays, for prefixed ACLs.
const NAME_PREFIX: &str = "ottla-outbox-";

// The operations, as errors name them.
const READ: &str = "read unpublished rows";
const LOOK: &str = "look for unpublished rows";
const MARK: &str = "mark published rows";
const SET_ASIDE: &str = "set rows aside";

pub(crate) struct Table<'a> {
    connection: Connection<'a>,
    shape: Shape,
    /// The number of rows to ask for. It follows their size, because the server converts all of them to measure them.
    rows_max: usize,
    /// By operation.
    progress: BTreeMap<&'static str, Progress>,
}

impl<'a> Table<'a> {
    /// Connects, and looks at the table as it is now.
    pub(crate) async fn open(database: &'a Database, options: &Options) -> Result<Table<'a>> {
        let connection = database.connect().await?;
        let (name, columns) = catalog::describe(&connection, &options.table).await?;
        Ok(Table { shape: Shape::detect(name, &columns, options)?, connection, rows_max: 1, progress: BTreeMap::new() })
    }

    pub(crate) fn shape(&self) -> &Shape {
        &self.shape
    }

    /// Tries the statements on no rows. A relay that may not mark rows would publish them again at each start, and one that stands by
    /// would fail only when it is needed.
    pub(crate) async fn check_rights(&mut self, options: &Options) -> Result<()> {
        self.connection.query(READ, &self.shape.select(0, 0), &[], |_| Ok(())).await?;
        self.mark(&[]).await?;
        self.set_aside(&[], &[]).await?;
        if let Some(statement) = options.delete_after.and_then(|_| self.shape.delete_marked(0)) {
            self.connection.execute("delete old rows", &statement, &[(&0_f64, Type::FLOAT8)]).await?;
        }
        Ok(())
    }

    /// Errors: row security may hide rows, which would then never be published.
    pub(crate) async fn check_visibility(&self, options: &Options) -> Result<Visibility> {
        let visibility = catalog::visibility(&self.connection, &self.shape.name).await?;
        let problem = match visibility {
            Visibility::All => return Ok(visibility),
            Visibility::ByPolicy if options.visible_rows_only => return Ok(visibility),
            Visibility::ByPolicy => {
                "has row security that may hide rows from the relay. If that is intended, pass --visible-rows-only"
            }
            Visibility::None => "has row security, and no policy lets the relay read it",
        };
        Err(self.error(format!(
            "{problem}. For all rows, its user needs BYPASSRLS, or this policy and no restrictive one:\n    \
             CREATE POLICY relay ON {} TO relay_user USING (true);",
            self.shape.name
        )))
    }

    /// A name that is the same for all relays of this table, by whichever address they reach it.
    pub(crate) async fn relay_name(&self) -> Result<String> {
        let (database, server) = catalog::identity(&self.connection).await?;
        let TableName { schema, table } = &self.shape.name;
        let (schema, server) = (schema.as_deref().unwrap_or_default(), server.unwrap_or(0));
        Ok(format!("{NAME_PREFIX}{database}.{schema}.{table}-{server:x}"))
    }

    /// The statement that creates the index on unpublished rows, if there is none.
    pub(crate) async fn missing_index(&self) -> Result<Option<String>> {
        Ok(self.shape.create_index(&catalog::indexes(&self.connection, &self.shape.name).await?))
    }

    /// Returns the first unpublished rows in order, and true if there may be more.
    pub(crate) async fn read(&mut self) -> Result<(Vec<Row>, bool)> {
        let rows = loop {
            match self.rows(&self.shape.select(self.rows_max, BATCH_BYTES_MAX), &[]).await {
                // The server does not say which row it cannot send, so batches shrink until that row is alone.
                Err(Error::Database { may_blame_row: true, .. }) if self.rows_max > 1 => self.rows_max /= 2,
                Err(Error::Database { may_blame_row: true, .. }) => break self.read_first().await?,
                outcome => break outcome?,
            }
        };
        let bytes: usize = rows.iter().map(|row| row.bytes).sum();
        let has_more = rows.len() == self.rows_max || bytes >= BATCH_BYTES_MAX;
        if has_more {
            let fitting = BATCH_BYTES_MAX / bytes.div_ceil(rows.len()).max(1);
            self.rows_max = fitting.clamp(1, BATCH_ROWS_MAX.min(8 * self.rows_max));
        }
        Ok((rows, has_more))
    }

    /// Reads the first row by its key, so that an error is not blamed on another that has committed in the meantime.
    async fn read_first(&self) -> Result<Vec<Row>> {
        // An error that needs no row, such as a revoked right to a column, would set all rows aside.
        self.rows(&self.shape.select(0, 0), &[]).await?;
        let first = self.ids(&self.shape.select_first(), &[]).await;
        if let Err(Error::Database { cause, may_blame_row: true, .. }) = &first
            && let Some(id) = self.ids(&self.shape.select_first_escaped(), &[]).await?.pop()
        {
            return Err(self.error(format!("has the unreadable primary key {id}: {cause}. Correct or delete the row.")));
        }
        let Some(id) = first?.pop() else { return Ok(Vec::new()) };
        let outcome = self.rows(&self.shape.select_given(), &self.arrays(&[&id])).await;
        match outcome {
            Err(Error::Database { cause, may_blame_row: true, .. }) => {
                Ok(vec![Row { id, event: Err(format!("it cannot be read: {cause}")), bytes: 0 }])
            }
            outcome => outcome,
        }
    }

    /// Marks exactly these rows as published, or deletes them. Rows between them may not have been committed when they
    /// were read. Returns false if some of them may be read again.
    pub(crate) async fn mark(&mut self, ids: &[&RowId]) -> Result<bool> {
        self.finish(MARK, &self.shape.mark(), ids, None).await
    }

    /// Stores why these rows cannot be published, which takes them out of the relay's view. Does nothing without a column for that.
    pub(crate) async fn set_aside(&mut self, ids: &[&RowId], reasons: &[&str]) -> Result<()> {
        let Some(statement) = self.shape.store_reasons() else { return Ok(()) };
        self.finish(SET_ASIDE, &statement, ids, Some(reasons)).await.map(drop)
    }

    /// Returns those of `ids` that are still unpublished.
    pub(crate) async fn unpublished_among(&self, ids: &[&RowId]) -> Result<BTreeSet<RowId>> {
        if ids.is_empty() {
            return Ok(BTreeSet::new());
        }
        Ok(self.ids(&self.shape.select_waiting(), &self.arrays(ids)).await?.into_iter().collect())
    }

    /// Returns the first and the last unpublished row, and the higher of their ages, which is zero if the table has no time.
    pub(crate) async fn ends(&self) -> Result<(Vec<RowId>, Duration)> {
        let ends = self.ids(&self.shape.select_ends(), &[]).await?;
        let Some(statement) = self.shape.select_ages().filter(|_| !ends.is_empty()) else {
            return Ok((ends, Duration::ZERO));
        };
        let ages = self.connection.query(LOOK, &statement, &[], |row| row.try_get::<_, Option<f64>>(0)).await?;
        let age = ages.into_iter().filter_map(|age| Duration::try_from_secs_f64(age?).ok()).max();
        Ok((ends, age.unwrap_or_default()))
    }

    /// Deletes some marked rows that have reached `age`. Returns their number, and true if there may be more; `None` if rows have no mark.
    pub(crate) async fn delete_published(&self, age: Duration) -> Result<Option<(u64, bool)>> {
        let Some(statement) = self.shape.delete_marked(DELETED_ROWS_MAX) else { return Ok(None) };
        let deleted =
            self.connection.execute("delete old rows", &statement, &[(&age.as_secs_f64(), Type::FLOAT8)]).await?;
        Ok(Some((deleted, deleted >= DELETED_ROWS_MAX / 2)))
    }

    /// Runs a statement that takes rows out of the relay's view. If it silently did not, they would be published for ever.
    async fn finish(
        &mut self,
        operation: &'static str,
        statement: &str,
        ids: &[&RowId],
        reasons: Option<&[&str]>,
    ) -> Result<bool> {
        let mut arrays = self.arrays(ids);
        arrays.extend(reasons.map(<[&str]>::to_vec));
        let changed = self.connection.execute(operation, statement, &parameters(&arrays)).await?;
        // The count proves nothing: it includes a row whose change a trigger has undone.
        let waiting = self.unpublished_among(ids).await?;
        self.progress.entry(operation).or_default().on_change(ids, changed, waiting.first()).map_err(|id| {
            let causes = "its row security policies, triggers and rules, and the type of its primary key";
            self.error(format!("ignores the relay's change of row {id}: check {causes}"))
        })
    }

    async fn rows(&self, statement: &str, arrays: &[Vec<&str>]) -> Result<Vec<Row>> {
        let id_columns = self.shape.primary_key.len();
        self.connection.query(READ, statement, &parameters(arrays), |row| Row::read(row, id_columns)).await
    }

    async fn ids(&self, statement: &str, arrays: &[Vec<&str>]) -> Result<Vec<RowId>> {
        self.connection.query(LOOK, statement, &parameters(arrays), |row| RowId::read(row, 0..row.len())).await
    }

    fn error(&self, problem: String) -> Error {
        Error::Table { table: self.shape.name.to_string(), problem }
    }

    /// The values of each column of the primary key.
    fn arrays<'i>(&self, ids: &[&'i RowId]) -> Vec<Vec<&'i str>> {
        (0..self.shape.primary_key.len()).map(|column| ids.iter().map(|id| id.0[column].as_str()).collect()).collect()
    }
}

fn parameters<'a>(arrays: &'a [Vec<&str>]) -> Vec<(&'a (dyn ToSql + Sync), Type)> {
    arrays.iter().map(|array| (array as &(dyn ToSql + Sync), Type::TEXT_ARRAY)).collect()
}
