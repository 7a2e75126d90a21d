//! Converts between trees and record batches. `README.md` lists the fields of a batch.

use std::error::Error;
use std::str::FromStr;

use anyhow::{Context as _, Result, bail, ensure};
use bytes::{Buf as _, BufMut as _};
use ottla_records::{Compression, compress, decompress};

use super::wire::{put_varint, read_all, take, varint, varlong};
use crate::value::{Fields, Value};
use crate::variables::now_ms;

const DEFAULT_TIMESTAMP: i64 = 1000;
const DECODED_BYTES_MAX: usize = 64 << 20;
/// The base offset and the length, with which an entry of a log begins in every format.
const LOG_OVERHEAD: usize = 12;

/// The bits of a batch's attributes.
const CODEC: i16 = 0x07;
const LOG_APPEND_TIME: i16 = 0x08;
const TRANSACTIONAL: i16 = 0x10;
const CONTROL: i16 = 0x20;

struct Record {
    offset_delta: i64,
    timestamp: i64,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
}

/// Encodes one batch, or a list of them.
pub(super) fn encode(batches: &Value) -> Result<Vec<u8>> {
    match batches {
        Value::List(batches) => Ok(batches.iter().map(encode_batch).collect::<Result<Vec<_>>>()?.concat()),
        batch => encode_batch(batch),
    }
}

fn encode_batch(batch: &Value) -> Result<Vec<u8>> {
    let (records, base_offset) = (given_records(batch)?, given(batch, "baseOffset", 0)?);
    let mut out = Vec::new();
    match given(batch, "magic", 2)? {
        1 => records
            .iter()
            .for_each(|record| put_entry(&mut out, base_offset + record.offset_delta, &message_v1(record))),
        2 => put_entry(&mut out, base_offset, &batch_v2(batch, &records)?),
        magic => bail!("cannot write magic {magic}"),
    }
    out.resize(given(batch, "length", out.len())?, 0);
    Ok(out)
}

fn given<T: FromStr<Err: Error + Send + Sync + 'static>>(batch: &Value, name: &str, default: T) -> Result<T> {
    batch.field(name).map_or(Ok(default), Value::to)
}

fn given_records(batch: &Value) -> Result<Vec<Record>> {
    // A broker forgets the producers of old records.
    let timestamp = if batch.field("producerId").is_some() { now_ms() } else { DEFAULT_TIMESTAMP };
    let record = |i: usize| {
        let element = |name| batch.get(name).elements().get(i).filter(|value| **value != Value::Null);
        let bytes = |name| element(name).map(|value| value.text().as_bytes().to_vec());
        let timestamp = element("timestamps").map_or(Ok(timestamp), Value::to)?;
        Ok(Record { offset_delta: i as i64, timestamp, key: bytes("keys"), value: bytes("values") })
    };
    (0..batch.get("values").elements().len()).map(record).collect()
}

fn put_entry(out: &mut Vec<u8>, offset: i64, entry: &[u8]) {
    out.put_i64(offset);
    out.put_i32(entry.len() as i32);
    out.put_slice(entry);
}

/// A batch from its leader epoch on.
fn batch_v2(batch: &Value, records: &[Record]) -> Result<Vec<u8>> {
    let name = batch.field("codec").map_or("none".into(), Value::text);
    let codec = Compression::ALL.into_iter().find(|codec| codec.to_string() == name).context("unknown codec")?;
    let attributes = i16::from(codec.id()) | if given(batch, "transactional", false)? { TRANSACTIONAL } else { 0 };
    let base_timestamp = records.first().context("a batch needs values")?.timestamp;
    let (epoch, sequence) = if batch.field("producerId").is_some() { (0, 0) } else { (-1, -1) };

    let mut covered = Vec::new();
    covered.put_i16(given(batch, "attributes", attributes)?);
    covered.put_i32(records.len() as i32 - 1);
    covered.put_i64(base_timestamp);
    covered.put_i64(records.iter().map(|record| record.timestamp).fold(base_timestamp, i64::max));
    covered.put_i64(given(batch, "producerId", -1)?);
    covered.put_i16(given(batch, "epoch", epoch)?);
    covered.put_i32(given(batch, "sequence", sequence)?);
    covered.put_i32(given(batch, "count", records.len() as i32)?);
    let mut payload = Vec::new();
    records.iter().for_each(|record| put_record(&mut payload, record, base_timestamp));
    compress(codec, &payload, &mut covered);

    let (leader_epoch, magic) = (-1_i32, 2);
    let crc = given(batch, "crc", crc32c::crc32c(&covered))?;
    Ok([&leader_epoch.to_be_bytes()[..], &[magic], &crc.to_be_bytes(), &covered].concat())
}

fn put_record(out: &mut Vec<u8>, record: &Record, base_timestamp: i64) {
    let (attributes, header_count) = (0, 0);
    let mut body = vec![attributes];
    put_varint(&mut body, record.timestamp - base_timestamp);
    put_varint(&mut body, record.offset_delta);
    for bytes in [&record.key, &record.value] {
        put_varint(&mut body, bytes.as_ref().map_or(-1, |bytes| bytes.len() as i64));
        body.put_slice(bytes.as_deref().unwrap_or_default());
    }
    put_varint(&mut body, header_count);
    put_varint(out, body.len() as i64);
    out.put_slice(&body);
}

/// An uncompressed message in the format before Kafka 0.11, from its checksum on.
fn message_v1(record: &Record) -> Vec<u8> {
    let (magic, attributes) = (1, 0);
    let mut covered = vec![magic, attributes];
    covered.put_i64(record.timestamp);
    for bytes in [&record.key, &record.value] {
        covered.put_i32(bytes.as_ref().map_or(-1, |bytes| bytes.len() as i32));
        covered.put_slice(bytes.as_deref().unwrap_or_default());
    }
    let mut crc = flate2::Crc::new();
    crc.update(&covered);
    [&crc.sum().to_be_bytes()[..], &covered].concat()
}

/// Decodes the whole batches. A batch that is cut off at the end is passed over, as by a consumer.
pub(super) fn decode(mut input: &[u8]) -> Result<Value> {
    let mut batches = Vec::new();
    while input.len() >= LOG_OVERHEAD {
        let (base_offset, length) = (input.try_get_i64()?, input.try_get_i32()?);
        let Some(batch) = input.split_off(..usize::try_from(length)?) else { break };
        batches.push(decode_batch(base_offset, batch).with_context(|| format!("batch at offset {base_offset}"))?);
    }
    Ok(Value::List(batches))
}

fn decode_batch(base_offset: i64, mut input: &[u8]) -> Result<Value> {
    let (leader_epoch, magic, crc) = (input.try_get_i32()?, input.try_get_i8()?, input.try_get_u32()?);
    ensure!(magic == 2, "the magic is {magic}");
    ensure!(crc == crc32c::crc32c(input), "the CRC is wrong");
    let (attributes, _last_offset_delta) = (input.try_get_i16()?, input.try_get_i32()?);
    let (base_timestamp, max_timestamp) = (input.try_get_i64()?, input.try_get_i64()?);
    let (producer_id, epoch, sequence) = (input.try_get_i64()?, input.try_get_i16()?, input.try_get_i32()?);
    let count = u32::try_from(input.try_get_i32()?)?;
    let codec = Compression::from_id((attributes & CODEC) as u8)?;
    let payload = decompress(codec, input, DECODED_BYTES_MAX)?;
    let records: Vec<Record> =
        read_all(&payload, |input| (0..count).map(|_| get_record(input, base_timestamp)).collect())?;

    let has = |bit: i16| attributes & bit != 0;
    let time = |record: &Record| if has(LOG_APPEND_TIME) { max_timestamp } else { record.timestamp };
    let mut fields = vec![("leaderEpoch", Value::Int(leader_epoch.into()))];
    fields.extend(has(CODEC).then(|| ("codec", Value::Text(codec.to_string()))));
    fields.extend(has(LOG_APPEND_TIME).then(|| ("timestampType", "LogAppendTime".into())));
    if producer_id >= 0 {
        let producer = [("producerId", producer_id), ("epoch", epoch.into()), ("sequence", sequence.into())];
        fields.extend(producer.map(|(name, number)| (name, Value::Int(number))));
    }
    fields.extend(has(TRANSACTIONAL).then_some(("transactional", Value::Bool(true))));
    if !records.is_empty() {
        fields.push(("offsets", records.iter().map(|record| Value::Int(base_offset + record.offset_delta)).collect()));
        fields.push(("timestamps", records.iter().map(|record| Value::Int(time(record))).collect()));
        fields.extend(if has(CONTROL) { marker(&records)? } else { keys_and_values(&records) });
    }
    Ok(Value::Struct(Fields::from_iter(fields.into_iter().map(|(name, value)| (name.to_owned(), value)))))
}

fn get_record(input: &mut &[u8], base_timestamp: i64) -> Result<Record> {
    let length = varint(input)?.try_into()?;
    read_all(take(input, length)?, |input| {
        let (_attributes, timestamp_delta, offset_delta) = (input.try_get_i8()?, varlong(input)?, varint(input)?);
        let (key, value) = (get_bytes(input)?, get_bytes(input)?);
        for _ in 0..u32::try_from(varint(input)?)? {
            get_bytes(input)?.context("a header has no key")?;
            get_bytes(input)?;
        }
        Ok(Record { offset_delta, timestamp: base_timestamp + timestamp_delta, key, value })
    })
}

fn get_bytes(input: &mut &[u8]) -> Result<Option<Vec<u8>>> {
    usize::try_from(varint(input)?).ok().map(|length| take(input, length).map(<[u8]>::to_vec)).transpose()
}

fn marker(records: &[Record]) -> Result<Vec<(&'static str, Value)>> {
    let [Record { key: Some(key), value: Some(value), .. }] = records else { bail!("expected one control record") };
    // Both begin with their version.
    let marker = match key[..] {
        [0, 0, 0, 0] => "ABORT",
        [0, 0, 0, 1] => "COMMIT",
        _ => bail!("{key:?} is not the key of a marker"),
    };
    let [0, 0, ref epoch @ ..] = value[..] else { bail!("{value:?} is not the value of a marker") };
    let coordinator_epoch = i32::from_be_bytes(epoch.try_into()?);
    Ok(vec![("marker", marker.into()), ("coordinatorEpoch", Value::Int(coordinator_epoch.into()))])
}

fn keys_and_values(records: &[Record]) -> Vec<(&'static str, Value)> {
    let text = |bytes: Option<&[u8]>| bytes.map_or(Value::Null, |bytes| String::from_utf8_lossy(bytes).as_ref().into());
    let keys = ("keys", records.iter().map(|record| text(record.key.as_deref())).collect());
    let values = ("values", records.iter().map(|record| text(record.value.as_deref())).collect());
    if records.iter().any(|record| record.key.is_some()) { vec![keys, values] } else { vec![values] }
}
