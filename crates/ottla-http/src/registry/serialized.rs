//! The parameter `format`. With `serialized`, a Protobuf schema is returned as the base64 of its FileDescriptorProto.

use ottla_admin::Admin;
use ottla_base::{Lane, Workers};
use ottla_net::offload;
use ottla_protocol::registry::{ErrorKind, Format, Reply, SchemaKey};
use ottla_schema::Schema;

use super::error::{Error, Result};

/// Gives the schema in `reply` the text that `format` asks for. Clients send a format whatever the schema's language,
/// so one that does not apply is ignored.
pub(super) async fn apply(format: Option<&str>, reply: &mut Reply, admin: &Admin, workers: &dyn Workers) -> Result<()> {
    let stored = match reply {
        Reply::Schema(resolved) => &mut resolved.schema,
        Reply::Version(version) => &mut version.schema,
        _ => return Ok(()),
    };
    let is_asked = |name: &str| format.is_some_and(|format| format.eq_ignore_ascii_case(name));
    match stored.definition.format {
        Format::Protobuf if is_asked("serialized") => {
            // A version comes without the schemas that it imports.
            let imports = match stored.definition.references.is_empty() {
                true => Vec::new(),
                false => admin.schema(SchemaKey::Id(stored.id)).await?.imports,
            };
            let text = std::mem::take(&mut stored.definition.text);
            stored.definition.text = offload(workers, Lane::Parsing, move || serialize(&text, &imports)).await?;
            Ok(())
        }
        Format::Avro if is_asked("resolved") && !stored.definition.references.is_empty() => {
            Err(Error::of(ErrorKind::NotPermitted, "The format 'resolved' is not supported: follow the references"))
        }
        Format::Avro | Format::Protobuf | Format::Json => Ok(()),
    }
}

/// Errors: the schema was imported as text that does not parse.
fn serialize(text: &str, imports: &[(String, String)]) -> Result<String> {
    let invalid = |error| Error::of(ErrorKind::InvalidSchema, format!("Invalid schema: {error}"));
    Ok(Schema::parse(Format::Protobuf, text, imports).map_err(invalid)?.serialized().unwrap_or_default())
}
