//! Reads the definition of a table from PostgreSQL's catalog.

use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::TableName;
use crate::postgres::Connection;
use crate::{Error, Result};

const OPERATION: &str = "look up the table";

const NAME: &str = "
    SELECT n.nspname::text, c.relname::text FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
    WHERE c.oid = to_regclass($1)";

/// A domain has the send function of its base type, and may have a default and NOT NULL. A sequence that counts in larger steps hands out
/// blocks, which applications use up at their own pace.
const COLUMNS: &str = "
    SELECT a.attname::text, format_type(a.atttypid, a.atttypmod),
        concat((SELECT proname FROM pg_proc WHERE oid = coalesce(e.typsend, t.typsend)), CASE WHEN e.oid > 0 THEN '[]' END),
        NOT (a.attnotnull OR t.typnotnull),
        EXISTS (SELECT FROM pg_constraint WHERE conrelid = a.attrelid AND contype = 'p' AND a.attnum = ANY (conkey)),
        s.seqrelid::regclass::text, s.seqcache > 1,
        coalesce(
            (SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = a.attrelid AND adnum = a.attnum),
            pg_get_expr(t.typdefaultbin, 0))
    FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
    LEFT JOIN pg_type e ON e.typarray IN (t.oid, t.typbasetype) AND e.typarray > 0
    LEFT JOIN LATERAL (
        SELECT * FROM pg_sequence WHERE seqincrement = 1 AND seqrelid IN (
            SELECT objid FROM pg_depend
            WHERE classid = 'pg_class'::regclass AND refclassid = 'pg_class'::regclass
                AND refobjid = a.attrelid AND refobjsubid = a.attnum AND deptype = 'i'
            UNION
            SELECT refobjid FROM pg_attrdef d JOIN pg_depend ON classid = 'pg_attrdef'::regclass AND objid = d.oid
            WHERE refclassid = 'pg_class'::regclass AND adrelid = a.attrelid AND adnum = a.attnum)
        LIMIT 1) s ON true
    WHERE a.attrelid = to_regclass($1) AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum";

const INDEXES: &str = "
    SELECT a.attname::text, coalesce(pg_get_expr(i.indpred, i.indrelid), '')
    FROM pg_index i JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = i.indkey[0]
    WHERE i.indrelid = to_regclass($1) AND i.indisvalid";

/// A row is visible if one permissive policy and all restrictive ones admit it. The role 0 is PUBLIC.
const ROW_SECURITY: &str = "
    SELECT NOT row_security_active(to_regclass($1)::oid)
            OR count(*) FILTER (WHERE polpermissive AND admits_all) > 0 AND count(*) FILTER (WHERE NOT (polpermissive OR admits_all)) = 0,
        count(*) FILTER (WHERE polpermissive) > 0
    FROM (
        SELECT polpermissive, pg_get_expr(polqual, polrelid) = 'true' AS admits_all FROM pg_policy, unnest(polroles) r
        WHERE polrelid = to_regclass($1) AND polcmd IN ('r', '*') AND polqual IS NOT NULL
            AND CASE WHEN r = 0 THEN true ELSE pg_has_role(r, 'USAGE') END) policies";

/// The rows that row security lets the relay see.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Visibility {
    All,
    ByPolicy,
    None,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) name: String,
    /// The type as SQL, quoted by the server.
    pub(super) sql_type: String,
    pub(super) kind: Kind,
    pub(super) is_nullable: bool,
    /// The expression for its value in a new row, also of a generated column; `None` if that is NULL.
    pub(super) default: Option<String>,
    pub(super) is_in_primary_key: bool,
    /// The sequence that numbers the rows.
    pub(super) sequence: Option<Sequence>,
}

/// The types that the relay tells apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Boolean,
    Bytes,
    Integer,
    /// An `oid`, which is how a row refers to a large object.
    LargeObject,
    LargeObjectArray,
    Text,
    Timestamp,
    Other,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Sequence {
    /// The name as SQL, quoted by the server.
    pub(super) name: String,
    /// True if each session draws several numbers ahead.
    pub(super) is_cached: bool,
}

#[derive(Debug)]
pub(super) struct Index {
    pub(super) first_column: String,
    /// Empty unless the index is partial.
    pub(super) predicate: String,
}

/// Returns the table's name with its schema, and its columns.
pub(super) async fn describe(connection: &Connection<'_>, name: &TableName) -> Result<(TableName, Vec<Column>)> {
    let read = |row: &Row| Ok(TableName { schema: row.try_get(0)?, table: row.try_get(1)? });
    let found = connection.query(OPERATION, NAME, &[(&name.to_string(), Type::TEXT)], read).await?.pop();
    let problem =
        "does not exist: check its schema and the case of its name, or create it as `ottla outbox init` prints it";
    let name = found.ok_or_else(|| Error::Table { table: name.to_string(), problem: problem.to_owned() })?;
    let columns = connection.query(OPERATION, COLUMNS, &[(&name.to_string(), Type::TEXT)], column).await?;
    Ok((name, columns))
}

pub(super) async fn indexes(connection: &Connection<'_>, name: &TableName) -> Result<Vec<Index>> {
    let read = |row: &Row| Ok(Index { first_column: row.try_get(0)?, predicate: row.try_get(1)? });
    connection.query(OPERATION, INDEXES, &[(&name.to_string(), Type::TEXT)], read).await
}

pub(super) async fn visibility(connection: &Connection<'_>, name: &TableName) -> Result<Visibility> {
    let read = |row: &Row| Ok((row.try_get::<_, bool>(0)?, row.try_get::<_, bool>(1)?));
    Ok(match connection.query(OPERATION, ROW_SECURITY, &[(&name.to_string(), Type::TEXT)], read).await?.pop() {
        Some((false, true)) => Visibility::ByPolicy,
        Some((false, false)) => Visibility::None,
        _ => Visibility::All,
    })
}

/// The name of the database, and a number that its server shares only with its replicas and copies, if the user may read that.
pub(super) async fn identity(connection: &Connection<'_>) -> Result<(String, Option<i64>)> {
    let statement = "SELECT current_database()::text, has_function_privilege('pg_control_system()', 'EXECUTE')";
    let read = |row: &Row| Ok((row.try_get::<_, String>(0)?, row.try_get::<_, bool>(1)?));
    let (database, may_read) = connection.query(OPERATION, statement, &[], read).await?.pop().unwrap_or_default();
    if !may_read {
        return Ok((database, None));
    }
    let statement = "SELECT system_identifier FROM pg_control_system()";
    Ok((database, connection.query(OPERATION, statement, &[], |row| row.try_get::<_, i64>(0)).await?.pop()))
}

fn column(row: &Row) -> Result<Column, tokio_postgres::Error> {
    let kind = match row.try_get::<_, &str>(2)? {
        "boolsend" => Kind::Boolean,
        "byteasend" => Kind::Bytes,
        "int2send" | "int4send" | "int8send" => Kind::Integer,
        "oidsend" => Kind::LargeObject,
        "oidsend[]" => Kind::LargeObjectArray,
        "textsend" | "varcharsend" => Kind::Text,
        "timestamp_send" | "timestamptz_send" => Kind::Timestamp,
        _ => Kind::Other,
    };
    let sequence = row.try_get::<_, Option<String>>(5)?.zip(row.try_get::<_, Option<bool>>(6)?);
    Ok(Column {
        name: row.try_get(0)?,
        sql_type: row.try_get(1)?,
        kind,
        is_nullable: row.try_get(3)?,
        default: row.try_get::<_, Option<String>>(7)?.filter(|it| it.split("::").next() != Some("NULL")),
        is_in_primary_key: row.try_get(4)?,
        sequence: sequence.filter(|_| kind == Kind::Integer).map(|(name, is_cached)| Sequence { name, is_cached }),
    })
}
