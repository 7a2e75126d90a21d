//! [`Encoding`]: the arguments of `--encode`, and the [`Encoders`] that convert JSON with a schema of the registry.

use anyhow::Context as _;
use ottla_admin::Admin;
use ottla_admin::schemas::{Encoder, Part, Selector};
use ottla_client::ProducerRecord;
use ottla_protocol::registry::{Format, VersionSelector};

use crate::cli::schema::advise;
use crate::cli::schema::version::{SubjectVersion, parse_with_subject};

/// The arguments that select the schemas of keys and values.
#[derive(Debug, clap::Args)]
pub(super) struct Encoding {
    /// Read each value as JSON, and encode it with a registered schema [default: the latest of TOPIC-value]
    #[arg(long, value_name = "SUBJECT[:VERSION]", require_equals = true, value_parser = parse_with_subject)]
    encode: Option<Option<SubjectVersion>>,

    /// The same for each key [default: the latest of TOPIC-key]
    #[arg(long, value_name = "SUBJECT[:VERSION]", require_equals = true, value_parser = parse_with_subject)]
    encode_key: Option<Option<SubjectVersion>>,

    /// The Protobuf message of the values [default: the one that has their fields, or that "@type" names]
    #[arg(long, value_name = "NAME", requires = "encode")]
    message: Option<String>,

    /// The Protobuf message of the keys
    #[arg(long, value_name = "NAME", requires = "encode_key")]
    key_message: Option<String>,
}

/// The encoders of those parts that have one.
#[derive(Debug, Default)]
pub(super) struct Encoders {
    pub(super) key: Option<Encoder>,
    pub(super) value: Option<Encoder>,
}

impl Encoding {
    /// Returns true if values are JSON.
    pub(super) fn has_values(&self) -> bool {
        self.encode.is_some()
    }

    /// Returns true if keys are JSON.
    pub(super) fn has_keys(&self) -> bool {
        self.encode_key.is_some()
    }

    /// Fetches the schemas. Without an argument it makes no request.
    pub(super) async fn encoders(&self, admin: &Admin, topic: &str) -> anyhow::Result<Encoders> {
        let encoder = async |part: Part, selected: &Option<Option<SubjectVersion>>, message: &Option<String>| {
            let Some(selected) = selected.clone() else { return Ok(None) };
            let latest = || SubjectVersion { subject: part.subject(topic), version: VersionSelector::Latest };
            let SubjectVersion { subject, version } = selected.unwrap_or_else(latest);
            // A wrong address or login gets its usual advice.
            admin.ping().await?;
            let encoder = admin.codec().encoder(admin, Selector::Subject(&subject, version), message.as_deref()).await;
            let encoder = encoder.map_err(|error| advise(error.into()))?;
            let has_messages = encoder.format() == Format::Protobuf;
            anyhow::ensure!(message.is_none() || has_messages, "{subject} is not Protobuf, so it has no messages");
            Ok(Some(encoder))
        };
        let key = encoder(Part::Key, &self.encode_key, &self.key_message).await?;
        Ok(Encoders { key, value: encoder(Part::Value, &self.encode, &self.message).await? })
    }
}

impl Encoders {
    /// Errors: the value of a line is `null`, and its schema allows that. `ottla consume` prints a tombstone so.
    pub(super) fn check_not_null(&self, record: &ProducerRecord) -> anyhow::Result<()> {
        let is_null = record.value.as_ref().is_some_and(|value| value.trim_ascii() == b"null");
        let is_ambiguous = is_null && self.value.as_ref().is_some_and(|encoder| encoder.encode("null").is_ok());
        anyhow::ensure!(
            !is_ambiguous,
            "line {}: null can be a tombstone or a value: with --from-json, write \"value\": null for the former, and \
             \"value_json\": null for the latter",
            record.id
        );
        Ok(())
    }

    /// Replaces the JSON in `record`. A null key or value stays null.
    pub(super) fn apply(&self, mut record: ProducerRecord) -> anyhow::Result<ProducerRecord> {
        let parts =
            [(Part::Key, "key", &self.key, &mut record.key), (Part::Value, "value", &self.value, &mut record.value)];
        for (part, name, encoder, bytes) in parts {
            let (Some(encoder), Some(bytes)) = (encoder, bytes) else { continue };
            let place = || format!("the {name} of line {}", record.id);
            *bytes = encoder.encode(str::from_utf8(bytes).with_context(place)?).with_context(place)?.into();
            // Readers would prefer the header of a copied record to the new id.
            if record.headers.iter().any(|(name, _)| name == part.header()) {
                record.headers = record.headers.iter().filter(|(name, _)| name != part.header()).cloned().collect();
            }
        }
        Ok(record)
    }
}
