//! `ottla schema register`.

use ottla_protocol::registry::{SchemaId, Version, VersionSelector};
use serde::Serialize;

use super::candidate::{CandidateArgs, warn};
use super::with_registry;
use crate::cli::connect::Connect;
use crate::cli::terminal::output::{Output, note};

/// The arguments of `ottla schema register`.
#[derive(Debug, clap::Args)]
#[command(after_help = "If the subject has the schema already, the command prints that version and changes nothing.

Examples:
    ottla schema register users-value user.avsc
    ottla schema register orders-value order.proto --reference money.proto=money:1
  ottla schema register orders-value protos/shop/order.proto --proto-path protos")]
pub(super) struct Register {
    #[command(flatten)]
    candidate: CandidateArgs,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output of `ottla schema register`.
#[derive(Debug, Serialize)]
struct Registered<'a> {
    subject: &'a str,
    version: i32,
    id: SchemaId,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

pub(super) fn run(register: &Register) -> anyhow::Result<()> {
    let (mut candidate, imports) = register.candidate.read()?;
    let (version, warnings) = with_registry(&register.connect, async |admin| {
        let register_import = async |import| {
            let Version { subject, version, .. } = admin.register_schema(import).await?;
            note(format_args!("the import {subject} is registered as version {version}"));
            Ok(version)
        };
        imports.resolve(&mut candidate, register_import).await?;

        let version = admin.register_schema(candidate.clone()).await?;
        let warnings = warn(admin, &candidate, Some(VersionSelector::Number(version.version - 1))).await;
        Ok((version, warnings))
    })?;

    let Version { subject, version, schema, .. } = version;
    let registered = Registered { subject: &subject, version, id: schema.id, warnings };
    register
        .output
        .show(&registered, &format_args!("registered as version {version} of {subject}, with id {}\n", schema.id))
}
