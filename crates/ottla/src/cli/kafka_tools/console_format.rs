//! [`Console`]: records in the form of Kafka's console consumer, and the conditions under which that ends.

use std::cell::Cell;
use std::time::Duration;

use anyhow::bail;
use bytes::Bytes;
use ottla_client::AcquiredRecord;
use ottla_net::timer::{self, Instant};
use ottla_records::Record;

use crate::cli::connect::client_settings::ClientSettings;

/// The way in which `ottla consume` shows records if it was called as Kafka's console consumer.
#[derive(Debug)]
pub(in crate::cli) struct Console {
    columns: Columns,
    /// Time without a record after which the consumer ends.
    idle_max: Option<Duration>,
    /// When the last record was shown, or the consumer began.
    shown_at: Cell<Instant>,
    shown: Cell<u64>,
}

/// The parts of a record that are shown, and what stands between them. Source: Kafka `DefaultMessageFormatter`.
#[derive(Debug)]
struct Columns {
    /// `CreateTime` or `LogAppendTime`, if timestamps are shown.
    timestamp: Option<String>,
    partition: bool,
    offset: bool,
    delivery: bool,
    headers: bool,
    key: Option<Type>,
    value: Option<Type>,
    separator: String,
    headers_separator: String,
    line_separator: String,
    null: String,
}

/// The type of keys or values, by the name of a Java deserializer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Type {
    Text,
    Integer,
    Long,
}

impl Console {
    /// Reads the properties of the formatter. `timestamp_type` is that of the topic's timestamps.
    pub(super) fn new(
        properties: &ClientSettings,
        timestamp_type: &str,
        idle_max: Option<Duration>,
    ) -> anyhow::Result<Console> {
        if properties.is_on("print.epoch")? {
            bail!("print.epoch is not supported yet");
        }
        let text = |name: &str, default: &str| unescaped(properties.get(name).unwrap_or(default));
        let columns = Columns {
            timestamp: properties.is_on("print.timestamp")?.then(|| timestamp_type.to_owned()),
            partition: properties.is_on("print.partition")?,
            offset: properties.is_on("print.offset")?,
            delivery: properties.is_on("print.delivery")?,
            headers: properties.is_on("print.headers")?,
            key: Type::of(properties, "key.deserializer", properties.is_on("print.key")?)?,
            value: Type::of(properties, "value.deserializer", properties.get("print.value") != Some("false"))?,
            separator: text("key.separator", "\t"),
            headers_separator: text("headers.separator", ","),
            line_separator: text("line.separator", "\n"),
            null: text("null.literal", "null"),
        };
        Ok(Console { columns, idle_max, shown_at: Cell::new(timer::now()), shown: Cell::new(0) })
    }

    /// Appends a record to `out`.
    pub(in crate::cli) fn print(&self, out: &mut Vec<u8>, partition: i32, record: &Record) {
        self.columns.write(out, partition, record, None);
        self.count();
    }

    /// Appends a record of a share group to `out`.
    pub(super) fn print_acquired(&self, out: &mut Vec<u8>, acquired: &AcquiredRecord) {
        self.columns.write(out, acquired.partition, &acquired.record, Some(acquired.delivery_count));
        self.count();
    }

    fn count(&self) {
        self.shown.set(self.shown.get() + 1);
        self.shown_at.set(timer::now());
    }

    /// Returns true if no record has come for as long as `--timeout-ms` says.
    pub(in crate::cli) fn is_idle(&self) -> bool {
        self.idle_max.is_some_and(|max| timer::now() >= self.shown_at.get() + max)
    }

    /// Uncounts records that were formatted and then discarded.
    pub(in crate::cli) fn uncount(&self, records: u64) {
        self.shown.set(self.shown.get() - records);
    }

    /// The number of records that were shown.
    pub(super) fn shown(&self) -> u64 {
        self.shown.get()
    }
}

impl Columns {
    fn write(&self, out: &mut Vec<u8>, partition: i32, record: &Record, delivery_count: Option<u16>) {
        let texts = [
            self.timestamp.as_ref().map(|kind| format!("{kind}:{}", record.timestamp.0)),
            self.partition.then(|| format!("Partition:{partition}")),
            self.offset.then(|| format!("Offset:{}", record.offset.0)),
            delivery_count.filter(|_| self.delivery).map(|count| format!("Delivery:{count}")),
        ];
        let mut columns: Vec<Vec<u8>> = texts.into_iter().flatten().map(String::into_bytes).collect();
        columns.extend(self.headers.then(|| self.headers(record)));
        columns.extend(self.key.map(|kind| self.field(kind, record.key.as_ref())));
        columns.extend(self.value.map(|kind| self.field(kind, record.value.as_ref())));
        out.extend(columns.join(self.separator.as_bytes()));
        out.extend_from_slice(self.line_separator.as_bytes());
    }

    fn headers(&self, record: &Record) -> Vec<u8> {
        if record.headers.is_empty() {
            return b"NO_HEADERS".to_vec();
        }
        let header = |header: &ottla_records::RecordHeader| {
            let value = self.field(Type::Text, header.value.as_ref());
            [&header.key[..], b":", &value].concat()
        };
        record.headers.iter().map(header).collect::<Vec<_>>().join(self.headers_separator.as_bytes())
    }

    /// The bytes that stand for a key or a value. A number of another length than its type's is shown as it is.
    fn field(&self, kind: Type, bytes: Option<&Bytes>) -> Vec<u8> {
        let Some(bytes) = bytes else { return self.null.clone().into_bytes() };
        let number = match kind {
            Type::Text => None,
            Type::Integer => bytes[..].try_into().ok().map(|bytes| i32::from_be_bytes(bytes).to_string()),
            Type::Long => bytes[..].try_into().ok().map(|bytes| i64::from_be_bytes(bytes).to_string()),
        };
        number.map_or_else(|| bytes.to_vec(), String::into_bytes)
    }
}

impl Type {
    /// The type of a column that is shown. Errors: no such type is served.
    fn of(properties: &ClientSettings, name: &str, is_shown: bool) -> anyhow::Result<Option<Type>> {
        let class = properties.get(name).unwrap_or("StringDeserializer");
        let kind = match class.rsplit('.').next().unwrap_or(class) {
            "StringDeserializer" | "ByteArrayDeserializer" | "BytesDeserializer" => Type::Text,
            "IntegerDeserializer" => Type::Integer,
            "LongDeserializer" => Type::Long,
            _ => {
                bail!(
                    "{name}={class} is not supported: use StringDeserializer, IntegerDeserializer or LongDeserializer"
                )
            }
        };
        Ok(is_shown.then_some(kind))
    }
}

/// Resolves the escapes that people write for a separator in a shell.
fn unescaped(text: &str) -> String {
    text.replace("\\t", "\t").replace("\\n", "\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::{Offset, Timestamp};
    use ottla_records::RecordHeader;

    fn printed(properties: &[(&str, &str)], record: &Record) -> String {
        let properties: Vec<_> = properties.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        let properties = ClientSettings::read(None, &properties).unwrap();
        let console = Console::new(&properties, "CreateTime", None).unwrap();
        let mut out = Vec::new();
        console.print(&mut out, 1, record);
        assert_eq!(console.shown(), 1);
        String::from_utf8(out).unwrap()
    }

    fn record(key: Option<&'static [u8]>, value: &'static [u8]) -> Record {
        let header =
            |key: &str, value: &'static str| RecordHeader { key: key.to_owned().into(), value: Some(value.into()) };
        Record {
            offset: Offset(3),
            timestamp: Timestamp(1_797_944_056_114),
            key: key.map(Bytes::from_static),
            value: Some(Bytes::from_static(value)),
            headers: vec![header("h", "x"), header("i", "y")],
        }
    }

    /// The expected lines are those of Apache Kafka 4.3.
    #[test]
    fn records_are_printed_as_kafka_prints_them() {
        let all = ["print.timestamp", "print.partition", "print.offset", "print.headers", "print.key"];
        let all = all.map(|name| (name, "true"));
        let expected = "CreateTime:1797944056114\tPartition:1\tOffset:3\th:x,i:y\tk1\tv1\n";
        assert_eq!(printed(&all, &record(Some(b"k1"), b"v1")), expected);
        assert_eq!(printed(&[], &record(Some(b"k1"), b"v1")), "v1\n");
        let keys_only = [("print.key", "true"), ("print.value", "false"), ("key.separator", ":")];
        assert_eq!(printed(&keys_only, &record(None, b"v1")), "null\n");
        let bare = Record { headers: Vec::new(), ..record(None, b"v") };
        assert_eq!(printed(&[("print.headers", "true"), ("key.separator", "|")], &bare), "NO_HEADERS|v\n");
    }

    #[test]
    fn numbers_are_shown_with_their_deserializer() {
        let long = [("value.deserializer", "org.apache.kafka.common.serialization.LongDeserializer")];
        assert_eq!(printed(&long, &record(None, &[0, 0, 0, 0, 0, 0, 1, 2])), "258\n");
        let other = ClientSettings::read(None, &[("value.deserializer".into(), "x.AvroDeserializer".into())]).unwrap();
        let error = Console::new(&other, "CreateTime", None).unwrap_err().to_string();
        assert!(error.starts_with("value.deserializer=x.AvroDeserializer is not supported"), "{error}");
    }
}
