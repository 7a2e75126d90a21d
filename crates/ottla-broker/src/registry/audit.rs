//! [`AuditLine`]: reports a change of the registry to the audit log.

use ottla_net::ConnectionInfo;
use ottla_protocol::registry::{Call, Error, ErrorKind, Reply};
use ottla_security::audit::{Actor, Attempt, Audit, Change};

use super::messages::Response;

/// The report of a call that may change something. If it is dropped, its line has the outcome `unknown`.
pub(super) struct AuditLine<'a> {
    audit: &'a Audit,
    actor: Actor,
    change: Change,
    attempt: Attempt,
}

impl<'a> AuditLine<'a> {
    /// `None` if `call` only reads.
    pub(super) fn begin(audit: &'a Audit, connection: &ConnectionInfo, call: &Call) -> Option<AuditLine<'a>> {
        let change = change_of(call)?;
        let actor = Actor::of(connection);
        Some(AuditLine { audit, attempt: audit.attempt(&actor, change.clone()), actor, change })
    }

    /// Reports the outcome, and waits until a change's line is written. A known schema or setting gets no line.
    pub(super) async fn end(self, response: &Result<Response, Error>) {
        let AuditLine { audit, actor, change, attempt } = self;
        match response {
            Err(Error { kind: ErrorKind::Unavailable, .. }) => drop(attempt),
            Ok(Response::Call { reply, is_change: true }) => {
                attempt.withdraw();
                audit.attempt(&actor, completed(change, reply)).done();
                audit.written().await;
            }
            Ok(_) | Err(_) => attempt.withdraw(),
        }
    }
}

fn change_of(call: &Call) -> Option<Change> {
    let settings = |subject: &Option<String>, changes: String| {
        let of = subject.as_ref().map_or("the schema registry".to_owned(), |subject| format!("subject {subject}"));
        Change::SettingsAltered { of, changes }
    };
    Some(match call {
        Call::Register { candidate, .. } => {
            Change::SchemaRegistered { subject: candidate.subject.clone(), version: None, id: None }
        }
        Call::DeleteSubject { subject, permanent } | Call::DeleteVersion { subject, permanent, .. } => {
            Change::SchemasDeleted { subject: subject.clone(), versions: Vec::new(), permanent: *permanent }
        }
        Call::SetConfig { subject, config } => {
            let level = config.level.map(|level| ("compatibility", Some(level.to_string())));
            let normalize = config.normalize.map(|normalize| ("normalize", Some(normalize.to_string())));
            settings(subject, Change::summary(level.into_iter().chain(normalize)))
        }
        Call::DeleteConfig { subject } => settings(subject, "config deleted".to_owned()),
        Call::SetMode { subject, mode, .. } => settings(subject, format!("mode={mode}")),
        Call::DeleteMode { subject } => settings(subject, "mode deleted".to_owned()),
        Call::IsInUse
        | Call::Confirm { .. }
        | Call::ForeignEnds { .. }
        | Call::LookUp { .. }
        | Call::Check { .. }
        | Call::GetSchema(_)
        | Call::Uses { .. }
        | Call::MaxId
        | Call::ListSubjects { .. }
        | Call::ListVersions { .. }
        | Call::ListSchemas { .. }
        | Call::GetVersion { .. }
        | Call::ReferencedBy { .. }
        | Call::GetConfig { .. }
        | Call::GetMode { .. } => return None,
    })
}

/// Adds what only the reply has.
fn completed(change: Change, reply: &Reply) -> Change {
    match (change, reply) {
        (Change::SchemaRegistered { subject, .. }, Reply::Version(new)) => {
            Change::SchemaRegistered { subject, version: Some(new.version), id: Some(new.schema.id.0) }
        }
        (Change::SchemasDeleted { subject, permanent, .. }, Reply::Deleted(versions)) => {
            Change::SchemasDeleted { subject, versions: versions.clone(), permanent }
        }
        (change, _) => change,
    }
}
