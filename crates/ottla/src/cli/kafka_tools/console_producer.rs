//! `kafka-console-producer.sh`: `ottla produce` with Kafka's options.

use std::path::PathBuf;

use anyhow::{bail, ensure};
use clap::Parser;

use super::server::Server;
use crate::cli::args::name_value;
use crate::cli::connect::client_settings::ClientSettings;
use crate::cli::produce::{self, Produce};

/// Options of the reader of lines that have no effect here unless they have their defaults.
const UNSUPPORTED: &[&str] = &["parse.headers", "ignore.error"];

/// Read data from standard input and publish it.
#[derive(Debug, Parser)]
#[command(name = "kafka-console-producer", version, infer_long_args = true)]
pub(super) struct ConsoleProducer {
    #[command(flatten)]
    server: Server,

    /// The topic to write to
    #[arg(long)]
    topic: String,

    /// A property of the line reader, such as parse.key=true, key.separator=:
    #[arg(long, alias = "property", value_name = "NAME=VALUE", value_parser = name_value::parse)]
    reader_property: Vec<(String, String)>,

    /// A file with line reader properties
    #[arg(long, value_name = "FILE")]
    reader_config: Option<PathBuf>,

    /// A producer config
    #[arg(long, alias = "producer-property", value_name = "NAME=VALUE", value_parser = name_value::parse)]
    command_property: Vec<(String, String)>,

    /// none, gzip, snappy, lz4 or zstd; gzip without a value
    #[arg(long, value_name = "CODEC", num_args = 0..=1, default_missing_value = "gzip")]
    compression_codec: Option<String>,

    /// all, 1 or 0
    #[arg(long, value_name = "ACKS", allow_negative_numbers = true)]
    request_required_acks: Option<String>,

    #[command(flatten)]
    tuning: Tuning,

    /// Not supported: a class that reads lines
    #[arg(long, hide = true)]
    line_reader: Option<String>,
}

/// Options that tune Kafka's producer, and have no effect here: each line is sent at once, and retried until it is written.
#[derive(Debug, clap::Args)]
struct Tuning {
    #[arg(long, hide = true)]
    batch_size: Option<i64>,
    #[arg(long, hide = true)]
    max_block_ms: Option<i64>,
    #[arg(long, hide = true)]
    max_memory_bytes: Option<i64>,
    #[arg(long, hide = true)]
    max_partition_memory_bytes: Option<i64>,
    #[arg(long, hide = true)]
    message_send_max_retries: Option<i64>,
    #[arg(long, hide = true)]
    metadata_expiry_ms: Option<i64>,
    #[arg(long, hide = true)]
    request_timeout_ms: Option<i64>,
    #[arg(long, hide = true)]
    retry_backoff_ms: Option<i64>,
    #[arg(long, hide = true)]
    socket_buffer_size: Option<i64>,
    #[arg(long, hide = true)]
    sync: bool,
    #[arg(long, hide = true)]
    timeout: Option<i64>,
}

/// The options of `ottla produce`.
#[derive(Debug, Parser)]
struct Translated {
    #[command(flatten)]
    produce: Produce,
}

pub(super) fn run(tool: &ConsoleProducer) -> anyhow::Result<()> {
    let is_default = |class: &String| class.ends_with("LineMessageReader");
    ensure!(
        tool.line_reader.as_ref().is_none_or(is_default),
        "--line-reader is not supported, except for the default LineMessageReader"
    );
    let client = ClientSettings::of_client(tool.server.command_config.as_deref(), &tool.command_property)?;
    let reader = ClientSettings::read(tool.reader_config.as_deref(), &tool.reader_property)?;
    let mut produce = Translated::try_parse_from(tool.translated(&client, &reader)?)?.produce;
    produce.is_console_producer = true;
    tool.server.run_with(&client, async |_| Ok(()))?;
    produce.connect.client_settings = Some(client);
    produce::run(&produce)
}

impl ConsoleProducer {
    /// The command line of `ottla produce` that writes the same records.
    fn translated(&self, client: &ClientSettings, reader: &ClientSettings) -> anyhow::Result<Vec<String>> {
        for name in UNSUPPORTED {
            ensure!(!reader.is_on(name)?, "{name} is not supported yet");
        }
        if reader.get("null.marker").is_some() {
            bail!("null.marker is not supported yet");
        }
        let separator =
            reader.is_on("parse.key")?.then(|| reader.get("key.separator").unwrap_or("\t").replace("\\t", "\t"));
        let codec = self.compression_codec.as_deref().or_else(|| client.get("compression.type"));
        let acks = self.request_required_acks.as_deref().or_else(|| client.get("acks"));
        let options = [
            ("--bootstrap-server", Some(self.server.bootstrap_server.clone())),
            ("--key-separator", separator),
            ("--compression", codec.map(str::to_owned)),
            ("--acks", acks.map(str::to_owned)),
        ];
        let options = options.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", value?)));
        let program = ["produce".to_owned()].into_iter();
        Ok(program.chain(options).chain(["--".to_owned(), self.topic.clone()]).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn translated(options: &str) -> anyhow::Result<Vec<String>> {
        let line = format!("x --bootstrap-server a:1 --topic t {options}");
        let tool = ConsoleProducer::try_parse_from(line.split_whitespace())?;
        let client = ClientSettings::read(None, &tool.command_property)?;
        tool.translated(&client, &ClientSettings::read(None, &tool.reader_property)?)
    }

    #[test]
    fn options_become_those_of_ottla_produce() {
        let check = |options: &str, expected: &str| {
            let translated = translated(options).unwrap();
            let expected = format!("produce --bootstrap-server=a:1{expected} -- t");
            assert_eq!(translated.join(" "), expected, "{options}");
            assert!(Translated::try_parse_from(translated).is_ok(), "{options}");
        };
        check("", "");
        check("--property parse.key=true", " --key-separator=\t");
        check("--reader-property parse.key=true --reader-property key.separator=:", " --key-separator=:");
        check("--property key.separator=:", "");
        check("--compression-codec --request-required-acks -1 --sync", " --compression=gzip --acks=-1");
        check("--producer-property acks=1 --compression-codec lz4", " --compression=lz4 --acks=1");
    }

    #[test]
    fn unsupported_properties_are_named() {
        let error = translated("--property parse.headers=true").unwrap_err().to_string();
        assert_eq!(error, "parse.headers is not supported yet");
        assert!(translated("--property null.marker=NULL").is_err());
    }
}
