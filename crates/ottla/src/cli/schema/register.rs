//! `ottla schema register`.

use ottla_protocol::registry::{SchemaId, Version};
use serde::Serialize;

use super::candidate::CandidateArgs;
use super::with_registry;
use crate::cli::connect::Connect;
use crate::cli::terminal::output::Output;

/// The arguments of `ottla schema register`.
#[derive(Debug, clap::Args)]
#[command(after_help = "If the subject has the schema already, the command prints that version and changes nothing.

Examples:
    ottla schema register users-value user.avsc
    ottla schema register orders-value order.proto --reference money.proto=money:1")]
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
}

pub(super) fn run(register: &Register) -> anyhow::Result<()> {
    let candidate = register.candidate.read()?;
    let Version { subject, version, schema, .. } =
        with_registry(&register.connect, async |admin| Ok(admin.register_schema(candidate).await?))?;
    let registered = Registered { subject: &subject, version, id: schema.id };
    register
        .output
        .show(&registered, &format_args!("registered as version {version} of {subject}, with id {}\n", schema.id))
}
