//! Downloads: records as JSON lines or CSV, and the value of one record.

use std::time::Duration;

use axum::response::Response;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use hyper::StatusCode;
use ottla_admin::records::{Cursor, Part, Query, Record, TopicReader};
use ottla_admin::text::{list, time};
use ottla_base::Timestamp;

use super::json::{RecordJson, as_text};
use super::query::{Format, Parameters, RECORD_BYTES_MAX};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::html::decoded;
use crate::json;
use crate::stream::{self, Sink};

pub(crate) const BYTES: &str = "application/octet-stream";

/// The size of the pieces in which a large value is read.
const PIECE_BYTES: usize = 2 << 20;

/// The records that are read at a time.
const PAGE_LEN: usize = 5000;

/// The longest wait for the bucket. A download cannot be resumed, so it waits longer than a page.
const PATIENCE: Duration = Duration::from_secs(30);

/// The first line of a CSV file. The byte order mark tells spreadsheets that it is UTF-8.
const CSV_HEAD: &str = "\u{feff}partition,offset,timestamp,key,value,headers,note\r\n";

/// Sends the selected records, one partition after the other.
pub(crate) async fn records(call: Call) -> Result<Response> {
    let format = call.query::<Parameters>()?.format.unwrap_or(Format::Jsonl);
    let (media_type, extension) = match format {
        Format::Jsonl => ("application/jsonl", "jsonl"),
        Format::Csv => ("text/csv; charset=utf-8", "csv"),
    };
    let name = format!("{}.{extension}", call.param("topic"));
    let response =
        stream::respond(call, media_type, move |call, sink| Box::pin(write_records(call, format, sink))).await?;
    Ok(stream::attachment(response, &name))
}

/// Sends the value of the record in the path as it is.
pub(crate) async fn value(call: Call) -> Result<Response> {
    let name = format!("{}-{}-{}.bin", call.param("topic"), call.param("partition"), call.param("offset"));
    Ok(stream::attachment(stream::respond(call, BYTES, |call, sink| Box::pin(write_value(call, sink))).await?, &name))
}

async fn write_records(call: &Call, format: Format, sink: &mut Sink) -> Result<()> {
    let parameters: Parameters = call.query()?;
    let query = Query { limit: PAGE_LEN, ..parameters.query(call, RECORD_BYTES_MAX).await? };
    let (cursor, offline) = parameters.bounded_cursor(call).await?;
    if !offline.is_empty() {
        let message =
            format_args!("the file would be incomplete, because these partitions are offline: {}", list(&offline));
        return Err(Error::new(StatusCode::SERVICE_UNAVAILABLE, message));
    }

    let reader = parameters.reader(call).waiting(PATIENCE);
    let written = write_pages(call, reader, cursor, &query, format, sink).await;
    // The connection is aborted too, but HTTP/1.0 cannot show that, and neither can the file.
    if let Err(error) = &written
        && sink.has_begun()
    {
        sink.send(failure_line(error, format)).await;
    }
    written
}

async fn write_pages(
    call: &Call,
    reader: TopicReader<'_>,
    cursor: Cursor,
    query: &Query,
    format: Format,
    sink: &mut Sink,
) -> Result<()> {
    // The response begins with the first page, so that the status tells if that cannot be read.
    let mut lines = Vec::from(if format == Format::Csv { CSV_HEAD } else { "" });
    for mut cursor in cursor.split() {
        while !cursor.is_finished() {
            let page = reader.oldest(cursor, query).await?;
            for record in page.records {
                match format {
                    Format::Jsonl => json::append_line(&mut lines, &RecordJson::from(record)),
                    Format::Csv => lines.extend(csv_line(&record).into_bytes()),
                }
            }
            call.check_session()?;
            sink.send(std::mem::take(&mut lines)).await;
            cursor = page.cursor;
        }
    }
    sink.send(lines).await;
    Ok(())
}

/// The last line of a file that is incomplete.
fn failure_line(error: &Error, format: Format) -> Vec<u8> {
    let message = format!("this file is incomplete: {}", error.message);
    match format {
        Format::Jsonl => json::to_line(&Error { message, ..error.clone() }),
        Format::Csv => format!(",,,,,,{}\r\n", csv_cell(&message)).into_bytes(),
    }
}

async fn write_value(call: &Call, sink: &mut Sink) -> Result<()> {
    let reader = call.reader().waiting(PATIENCE);
    let record = reader.record(call.number("partition")?, call.number("offset")?, PIECE_BYTES).await?;
    if let Some(reason) = record.fault {
        return Err(ottla_admin::Error::RecordTooLarge { offset: record.offset, reason }.into());
    }
    let value = record
        .value
        .as_ref()
        .ok_or_else(|| Error::new(StatusCode::NOT_FOUND, "the record is a tombstone, and has no value"))?;
    if !value.is_truncated() {
        sink.send(value.bytes.clone()).await;
        return Ok(());
    }
    for start in (0..value.len).step_by(PIECE_BYTES) {
        sink.send(reader.piece(&record, value, start..value.len.min(start + PIECE_BYTES)).await?).await;
    }
    Ok(())
}

fn csv_line(record: &Record) -> String {
    let header = |(key, value): &(Part, Option<Part>)| format!("{}: {}", csv_text(Some(key)), csv_text(value.as_ref()));
    let headers = Vec::from_iter(record.headers.iter().map(header)).join("\n");
    let note = match record {
        Record { fault: Some(fault), .. } => fault,
        Record { is_truncated: true, .. } => "truncated",
        Record { value: None, .. } => "tombstone",
        _ => "",
    };
    let key = csv_text(decoded::json(record.decoded_key.as_ref(), None).or(record.key.as_ref()));
    let value = csv_text(decoded::json(record.decoded_value.as_ref(), None).or(record.value.as_ref()));
    let cells = [&key, &value, &headers, note].map(csv_cell).join(",");
    format!("{},{},{},{cells}\r\n", record.partition, record.offset, time::format(Timestamp(record.timestamp)))
}

fn csv_text(part: Option<&Part>) -> String {
    let Some(part) = part else { return String::new() };
    let text =
        as_text(part).filter(|text| !text.contains(|c: char| c.is_control() && !matches!(c, '\t' | '\r' | '\n')));
    text.map_or_else(|| format!("base64:{}", BASE64_STANDARD.encode(&part.bytes)), str::to_owned)
}

/// Quotes `text`. An apostrophe goes before anything that a spreadsheet would evaluate, also after white space or in full width.
fn csv_cell(text: &str) -> String {
    let is_formula = text.starts_with(['\t', '\r', '\n'])
        || text.trim_start().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
    format!("\"{}{}\"", if is_formula { "'" } else { "" }, text.replace('"', "\"\""))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn no_cell_is_a_formula_or_ends_early() {
        let part = |bytes: &'static [u8]| Part::from(Bytes::from_static(bytes));
        let mut record = Record::default();
        (record.key, record.value) = (Some(part(b" =1+1")), Some(part(b"a\",=2\r\nb")));
        record.headers = vec![(part(b"@h"), Some(part(b"\xff"))), (part(b"nul"), Some(part(b"\0=")))];
        let expected =
            "0,0,1970-01-01T00:00:00.000Z,\"' =1+1\",\"a\"\",=2\r\nb\",\"'@h: base64:/w==\nnul: base64:AD0=\",\"\"\r\n";
        assert_eq!(csv_line(&record), expected);
    }
}
