//! Schemas that are registered in the source among faults. A promotion keeps them all under their ids. A failover may
//! lose some, but their ids never name another schema.

use ottla_admin::Admin;
use ottla_protocol::registry::{Candidate, Definition, ErrorKind, SchemaKey};

use super::Run;
use super::client::Client;
use super::plan::Course;

pub(super) const COPIED: &str = "copied schemas";
pub(super) const LOST: &str = "schemas lost by a failover";

/// Registers new schemas, for the last time after the last fault.
pub(super) async fn register(client: Client, admin: Admin) {
    loop {
        let was_healed = client.context.is_healed();
        if let Ok(version) = admin.register_schema(new_schema(&client)).await {
            client.context.journal.trace(format_args!("{} has registered {version:?}", client.context.name));
            client.ledger.lock().schemas.push(version.schema);
            if was_healed {
                return;
            }
        }
        client.rest(4000).await;
    }
}

impl Run {
    /// Registers new schemas in the destination, and then looks up each id that the source has issued.
    pub(super) async fn judge_schemas(&mut self) -> Result<(), String> {
        // The first ids after the copied ones may be of registrations that the source has not confirmed.
        for _ in 0..3 {
            let candidate = new_schema(&self.operator.copy);
            self.operator.retry("register a schema", || self.operator.admin.register_schema(candidate.clone())).await;
        }
        let originals = std::mem::take(&mut self.source.client.ledger.lock().schemas);
        for original in originals {
            let look_up = || async {
                match self.operator.admin.schema(SchemaKey::Id(original.id)).await {
                    Err(error) if error.kind == ErrorKind::SchemaNotFound => Ok(None),
                    result => result.map(|resolved| Some(resolved.schema.definition)),
                }
            };
            match self.operator.retry("look up a schema", look_up).await {
                Some(definition) if definition == original.definition => self.count(COPIED, true),
                None if self.plan.course != Course::Promote => self.count(LOST, true),
                other => return Err(format!("the id of the source's {original:?} names {other:?}")),
            }
        }
        Ok(())
    }
}

/// A new schema for one of two subjects with this `prefix`. It is compatible with all others.
fn new_schema(client: &Client) -> Candidate {
    let number = client.context.journal.new_number();
    let field = format!(r#"{{"name":"f{number}","type":"int","default":0}}"#);
    let text = format!(r#"{{"type":"record","name":"Event","fields":[{field}]}}"#);
    let definition = Definition { text, ..Definition::default() };
    Candidate { subject: format!("events-{}", number % 2), definition, normalize: None }
}
