//! The dialogs that produce a record, and send one again.

use axum::response::Response;
use bytes::Bytes;
use hyper::Method;
use maud::{Html, html};
use ottla_admin::records::{Decoded, Part, Record};
use ottla_admin::schemas::Selector;
use ottla_client::ProducerRecord;
use ottla_protocol::registry::{SchemaId, VersionSelector};
use serde::Deserialize;

use super::topics::of_topic;
use super::{Dialog, Outcome, field, header_lines, input, text_area};
use crate::actions::{Resend, Resent};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::pages::record;
use crate::pages::schemas::check_in_use;
use crate::pages::schemas::subjects::topic_subjects;
use crate::produce;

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
    /// The subjects whose latest schemas encode the key and the value, which are then typed as JSON.
    key_subject: Option<String>,
    value_subject: Option<String>,
    /// The message type of a Protobuf value.
    message_type: Option<String>,
    /// The schemas that the preview has used.
    key_schema_id: Option<i32>,
    value_schema_id: Option<i32>,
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
    let subjects = subject_inputs(call).await;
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
        (subjects)
    });
    let run = |dry_run: bool| async move {
        let fields: Fields = call.form()?;
        let mut record = fields.to_record(call)?;
        call.views().topic(topic).await?.select(record.partition.as_slice())?;
        let shown = fields.apply_schemas(call, &mut record).await?;
        let details = record::fields(call.links(), &shown, None);
        let mut place = Resent { topic: topic.to_owned(), partition: record.partition, offset: None };
        if !dry_run {
            let written = produce::send_one(call, topic, record).await?;
            (place.partition, place.offset) = (Some(written.partition), written.offset);
        }
        let ids = [("key_schema_id", shown.decoded_key), ("value_schema_id", shown.decoded_value)];
        let pinned = ids.into_iter().filter_map(|(name, decoded)| Some((name, decoded?.id?.to_string()))).collect();
        Ok(Outcome { pinned, ..outcome(call, &place, details, dry_run) })
    };
    Dialog { fields, ..of_topic(call, "Produce", "Produce record") }.respond(run).await
}

/// The inputs for subjects, if the registry is in use. A new form has the topic's own subjects.
async fn subject_inputs(call: &Call) -> Html {
    if !call.schemas().is_registry_in_use().await.unwrap_or(false) {
        return html! {};
    }
    let [key, value] = match call.head.method == Method::POST {
        true => [None, None],
        false => topic_subjects(call, call.param("topic")).await.unwrap_or_default(),
    };
    html! {
        div.row {
            @for (label, name, own) in [("Subject of the key", "key_subject", key), ("Subject of the value", "value_subject", value)] {
                label {
                    (label)
                    input name=(name) value=[field(call, name).or(own.map(|own| own.subject))] placeholder="none"
                        autocomplete="off" autocapitalize="none" spellcheck="false";
                }
            }
            (input(call, "Protobuf message of the value", "message_type", "text", "by its fields", ""))
        }
        small { "With a subject, type JSON as text. The subject's latest schema encodes it." }
    }
}

/// Replaces the JSON in `field` with its encoding, and returns it for the preview. The `pinned` id wins over `subject`.
async fn encode(
    call: &Call,
    field: &mut Option<Bytes>,
    subject: Option<&str>,
    pinned: Option<i32>,
    message_type: Option<&str>,
) -> Result<Option<Decoded>> {
    let Some((subject, json)) = subject.zip(field.clone()) else { return Ok(None) };
    let selector = pinned.map_or(Selector::Subject(subject, VersionSelector::Latest), |id| Selector::Id(SchemaId(id)));
    check_in_use(call).await?;
    let encoder = call.schemas().codec().encoder(call.schemas(), selector, message_type).await?;
    let decoded = Decoded { id: Some(encoder.id()), json: Ok(shortened(json.clone().into())) };
    let encoded = call.encode(move |allowance| encoder.encode_within(&String::from_utf8_lossy(&json), allowance)).await;
    let mismatch = |error| Error::invalid(format_args!("the JSON does not fit the subject {subject}: {error}"));
    *field = Some(encoded.map_err(mismatch)?.into());
    Ok(Some(decoded))
}

/// The fields of `record` as a preview shows them.
fn preview(record: &ProducerRecord) -> Record {
    let part = |bytes: &Option<Bytes>| bytes.clone().map(|bytes| shortened(bytes.into()));
    let mut shown = Record::default();
    shown.key = part(&record.key);
    shown.value = part(&record.value);
    shown.headers =
        record.headers.iter().map(|(name, value)| (Bytes::from(name.clone()).into(), part(value))).collect();
    shown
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
        Ok(outcome(call, &place, record::fields(call.links(), &record, None), dry_run))
    };
    Dialog { fields, ..of_topic(call, &format!("Send offset {} again", call.param("offset")), "Send again") }
        .respond(run)
        .await
}

fn outcome(call: &Call, Resent { topic, partition, offset }: &Resent, details: Html, dry_run: bool) -> Outcome {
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
    /// Encodes the key and the value of `record`, and returns it as a preview shows it.
    async fn apply_schemas(&self, call: &Call, record: &mut ProducerRecord) -> Result<Record> {
        let mut shown = preview(record);
        // Hex is the bytes themselves.
        if self.encoding == Encoding::Hex {
            return Ok(shown);
        }
        let message_type = self.message_type.as_deref();
        shown.decoded_key =
            encode(call, &mut record.key, self.key_subject.as_deref(), self.key_schema_id, None).await?;
        shown.decoded_value =
            encode(call, &mut record.value, self.value_subject.as_deref(), self.value_schema_id, message_type).await?;
        Ok(shown)
    }

    fn to_record(&self, call: &Call) -> Result<ProducerRecord> {
        let Fields { partition, ref key, ref value, ref headers, encoding, .. } = *self;
        if encoding == Encoding::Tombstone && !value.is_empty() {
            return Err(Error::invalid("a tombstone has no value"));
        }
        let bytes = |text: &str| match encoding {
            Encoding::Hex => {
                from_hex(text).ok_or_else(|| Error::invalid("hex is two digits for each byte, such as 48 69"))
            }
            // Browsers send every line break as CRLF.
            Encoding::Text | Encoding::Tombstone => Ok(Bytes::from(text.replace("\r\n", "\n"))),
        };
        Ok(ProducerRecord {
            id: 0,
            partition,
            timestamp: call.console.now(),
            key: key.as_deref().map(bytes).transpose()?,
            value: (encoding != Encoding::Tombstone).then_some(value.as_str()).map(bytes).transpose()?,
            headers: header_lines(headers)?.into(),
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
    fn a_subject_without_a_key_is_no_misspelling() {
        let fields: Fields =
            crate::input::from_pairs(b"step=confirm&key=&key_subject=a&value=1&value_schema_id=7").unwrap();
        assert_eq!((fields.key, fields.key_subject.as_deref(), fields.value_schema_id), (None, Some("a"), Some(7)));
    }

    #[test]
    fn hex_may_have_white_space_and_needs_whole_bytes() {
        assert_eq!(
            [from_hex("48 6\r\n9Ff"), from_hex("486"), from_hex("+4")],
            [Some(b"Hi\xff"[..].into()), None, None]
        );
    }
}
