//! The dialogs that produce a record, and send one again.

use axum::response::Response;
use bytes::Bytes;
use maud::{Markup, html};
use ottla_admin::records::Part;
use ottla_client::ProducerRecord;
use serde::Deserialize;

use super::topics::of_topic;
use super::{Dialog, Outcome, field, input, text_area};
use crate::actions::{Resend, Resent};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::pages::record;
use crate::produce::{self, plain};

/// The most bytes of a field that a preview shows.
const SHOWN_BYTES_MAX: usize = 16 << 10;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Fields {
    topic: Option<String>,
    partition: Option<i32>,
    key: Option<String>,
    value: String,
    headers: String,
    encoding: Encoding,
}

/// The way in which key and value are typed.
#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Encoding {
    #[default]
    Text,
    Hex,
    /// The key is text, and there is no value.
    Tombstone,
}

pub(crate) async fn produce(call: Call) -> Result<Response> {
    let (call, topic) = (&call, call.param("topic"));
    let encodings = [("text", "Text"), ("hex", "Hex"), ("tombstone", "Text, without a value (tombstone)")];
    let fields = Some(html! {
        div.row {
            (input(call, "Key", "key", "text", "none", ""))
            (input(call, "Partition", "partition", "number", "by key", ""))
        }
        (text_area(call, "Value", "value", 8, "", ""))
        (text_area(call, "Headers", "headers", 2, "", "One NAME:VALUE on each line."))
        label { "Key and value are" select name="encoding" {
            @for (name, label) in encodings { option value=(name) selected[field(call, "encoding").as_deref() == Some(name)] { (label) } }
        } }
    });
    let run = |dry_run: bool| async move {
        let record = call.form::<Fields>()?.into_record(call)?;
        call.views().topic(topic).await?.select(record.partition.as_slice())?;
        let part = |bytes: &Option<Bytes>| bytes.clone().map(|bytes| shortened(bytes.into()));
        let headers =
            Vec::from_iter(record.headers.iter().map(|(name, value)| (Bytes::from(name.clone()).into(), part(value))));
        let details = record::parts(part(&record.key).as_ref(), &headers, part(&record.value).as_ref(), None);
        let mut place = Resent { topic: topic.to_owned(), partition: record.partition, offset: None };
        if !dry_run {
            let written = produce::send_one(call, topic, record).await?;
            (place.partition, place.offset) = (Some(written.partition), written.offset);
        }
        Ok(outcome(call, &place, details, dry_run))
    };
    Dialog { fields, ..of_topic(call, "Produce", "Produce record") }.respond(run).await
}

pub(crate) async fn resend(call: Call) -> Result<Response> {
    let call = &call;
    let fields = Some(html! {
        p { "The copy has the key, the value and the headers of the record, and a new timestamp." }
        div.row {
            (input(call, "To topic", "topic", "text", call.param("topic"), ""))
            (input(call, "Partition", "partition", "number", "same, or by key", ""))
        }
    });
    let run = |dry_run| async move {
        let Fields { topic, partition, .. } = call.form()?;
        let (mut record, place) = Resend { topic, partition }.run(call, dry_run).await?;
        (record.key, record.value) = (record.key.take().map(shortened), record.value.take().map(shortened));
        Ok(outcome(call, &place, record::fields(&record, None), dry_run))
    };
    Dialog { fields, ..of_topic(call, &format!("Send offset {} again", call.param("offset")), "Send again") }
        .respond(run)
        .await
}

fn outcome(call: &Call, Resent { topic, partition, offset }: &Resent, details: Markup, dry_run: bool) -> Outcome {
    let summary = html! {
        "This record " (super::tense(dry_run, "will be", "was")) " written to " code { (topic) }
        @if let Some(partition) = partition { ", partition " (partition) }
        @if let Some(offset) = offset { ", offset " (offset) }
        "."
    };
    Outcome { summary, details, pinned: Vec::new(), next: ("Show the records", call.links().topic(topic, "/records")) }
}

fn shortened(mut part: Part) -> Part {
    part.bytes.truncate(SHOWN_BYTES_MAX);
    part
}

impl Fields {
    fn into_record(self, call: &Call) -> Result<ProducerRecord> {
        let Fields { partition, key, value, headers, encoding, .. } = self;
        if encoding == Encoding::Tombstone && !value.is_empty() {
            return Err(Error::invalid("a tombstone has no value"));
        }
        let bytes = |text: String| match encoding {
            Encoding::Hex => {
                from_hex(&text).ok_or_else(|| Error::invalid("hex is two digits for each byte, such as 48 69"))
            }
            // Browsers send every line break as CRLF.
            Encoding::Text | Encoding::Tombstone => Ok(Bytes::from(text.replace("\r\n", "\n"))),
        };
        let header = |line: &str| {
            plain::header(Bytes::from(line.replacen(": ", ":", usize::from(line.find(':') == line.find(": ")))))
        };
        Ok(ProducerRecord {
            id: 0,
            partition,
            timestamp: call.console.now(),
            key: key.map(bytes).transpose()?,
            value: (encoding != Encoding::Tombstone).then_some(value).map(bytes).transpose()?,
            headers: headers.lines().filter(|line| !line.trim().is_empty()).map(header).collect::<Result<_>>()?,
        })
    }
}

fn from_hex(text: &str) -> Option<Bytes> {
    let digits: Vec<u32> =
        text.chars().filter(|c| !c.is_whitespace()).map(|c| c.to_digit(16)).collect::<Option<_>>()?;
    let (pairs, []) = digits.as_chunks::<2>() else { return None };
    Some(pairs.iter().map(|[high, low]| (high << 4 | low) as u8).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hex_may_have_white_space_and_needs_whole_bytes() {
        assert_eq!(
            [from_hex("48 6\r\n9Ff"), from_hex("486"), from_hex("+4")],
            [Some(b"Hi\xff"[..].into()), None, None]
        );
    }
}
