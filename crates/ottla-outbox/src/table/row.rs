//! [`Row`]: an unpublished row, as the relay has read it.

use bytes::Bytes;
use tokio_postgres::types::{FromSql, Type};

/// The largest row, in bytes of the columns that are published. It is far above the default of `max.message.bytes`, and a request with it
/// stays below that of `socket.request.max.bytes`.
pub(super) const ROW_BYTES_MAX: usize = 32 << 20;

/// The values of a primary key, as text. It is shown with commas between them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("{}", _0.join(","))]
pub(crate) struct RowId(pub(crate) Vec<String>);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Row {
    pub(crate) id: RowId,
    /// The content, or the reason that it was not read.
    pub(crate) event: Result<Event, String>,
    pub(super) bytes: usize,
}

/// The columns that become a record: the bytes of a `bytea` or a large object, or else PostgreSQL's text.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Event {
    pub(crate) topic: Option<Bytes>,
    pub(crate) key: Option<Bytes>,
    pub(crate) payload: Option<Bytes>,
    pub(crate) headers: Vec<Option<Bytes>>,
}

/// A value of `text` or `bytea`, whose binary forms are their bytes.
struct Content(Bytes);

impl RowId {
    /// Reads the `columns` of `row`.
    pub(super) fn read(
        row: &tokio_postgres::Row,
        columns: std::ops::Range<usize>,
    ) -> Result<RowId, tokio_postgres::Error> {
        columns.map(|column| row.try_get::<_, String>(column)).collect::<Result<_, _>>().map(RowId)
    }
}

impl Row {
    /// Reads a row of [`Shape::select`](super::shape::Shape::select), whose primary key has `id_columns`.
    pub(super) fn read(row: &tokio_postgres::Row, id_columns: usize) -> Result<Row, tokio_postgres::Error> {
        let bytes = usize::try_from(row.try_get::<_, i64>(0)?).unwrap_or(usize::MAX);
        let first = 1 + id_columns;
        let id = RowId::read(row, 1..first)?;
        if bytes > ROW_BYTES_MAX {
            let reason = format!("it has at least {bytes} bytes, and the relay's limit is {} MiB", ROW_BYTES_MAX >> 20);
            return Ok(Row { id, event: Err(reason), bytes });
        }
        let field = |column: usize| row.try_get::<_, Option<Content>>(column).map(|content| content.map(|it| it.0));
        let headers = (first + 3..row.len()).map(field).collect::<Result<_, _>>()?;
        let event = Event { topic: field(first)?, key: field(first + 1)?, payload: field(first + 2)?, headers };
        Ok(Row { id, event: Ok(event), bytes })
    }
}

impl FromSql<'_> for Content {
    fn from_sql(_: &Type, raw: &[u8]) -> Result<Content, Box<dyn std::error::Error + Sync + Send>> {
        Ok(Content(Bytes::copy_from_slice(raw)))
    }

    fn accepts(kind: &Type) -> bool {
        [Type::TEXT, Type::BYTEA].contains(kind)
    }
}
