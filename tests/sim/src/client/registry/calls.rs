//! The requests of a [`RegistryClient`]. Each is sent once. A change is recorded also if its result is unknown.

use history::registry::{Action, Schema, Version};
use history::streams::Span;
use ottla_base::{Clock, Entropy};
use ottla_protocol::ErrorCode;
use ottla_protocol::registry::{
    self, Call, Candidate, Config, Definition, Deleted, ErrorKind, Imported, Level, Page, Reply, SchemaId, SchemaKey,
    Stored, VersionSelector,
};
use ottla_records::{BatchBuilder, Compression};

use super::{PARTITION, RegistryClient, TOPIC, TOPIC_SUBJECT};
use crate::client::messages;
use crate::options::one_of;

/// The version of the ShareAcknowledge that carries a call.
const SHARE_ACKNOWLEDGE: i16 = 1;

/// The text before a schema's number in its `doc`.
const MARK: &str = "number ";

/// The errors of a deletion that another one has preceded.
const ALREADY_DELETED: [ErrorKind; 6] = [
    ErrorKind::SubjectNotFound,
    ErrorKind::VersionNotFound,
    ErrorKind::SubjectSoftDeleted,
    ErrorKind::SubjectNotSoftDeleted,
    ErrorKind::VersionSoftDeleted,
    ErrorKind::VersionNotSoftDeleted,
];

impl RegistryClient {
    /// Returns `Some(None)` if the schema is incompatible.
    pub(super) async fn register(&mut self, subject: &str, schema: Schema) -> Option<Option<Version>> {
        let node = self.connect().await?;
        let begun_ns = self.context.journal.now_ns();
        let call = Call::Register { candidate: candidate(subject, schema), imported: Imported::default() };
        let result = self.call(node, call, &[ErrorKind::Incompatible]).await.map(|reply| reply.map(version_in));
        self.record(Action::Register { subject: subject.to_owned(), schema, result: result.clone() }, begun_ns);
        result
    }

    pub(super) async fn look_up(&mut self, Version { subject, schema, .. }: &Version) -> Option<()> {
        let node = self.connect().await?;
        let begun_ns = self.context.journal.now_ns();
        let call = Call::LookUp { candidate: candidate(subject, *schema), deleted: Deleted::Exclude };
        let found = self.call(node, call, &[ErrorKind::SubjectNotFound, ErrorKind::SchemaNotFound]).await?;
        self.record(
            Action::LookUp { subject: subject.clone(), schema: *schema, found: found.map(version_in) },
            begun_ns,
        );
        Some(())
    }

    pub(super) async fn read(&mut self, id: i32) -> Option<()> {
        let node = self.connect().await?;
        let begun_ns = self.context.journal.now_ns();
        let reply = self.call(node, Call::GetSchema(SchemaKey::Id(SchemaId(id))), &[ErrorKind::SchemaNotFound]).await?;
        let found = reply.map(|reply| match reply {
            Reply::Schema(resolved) => schema_of(&resolved.schema),
            other => panic!("{other:?} is no schema"),
        });
        self.record(Action::Read { id, found }, begun_ns);
        Some(())
    }

    /// Deletes the version `number`, or else the subject.
    pub(super) async fn delete(&mut self, subject: &str, number: Option<i32>, permanent: bool) -> Option<()> {
        let node = self.connect().await?;
        let begun_ns = self.context.journal.now_ns();
        let call = match number.map(VersionSelector::Number) {
            Some(version) => Call::DeleteVersion { subject: subject.to_owned(), version, permanent },
            None => Call::DeleteSubject { subject: subject.to_owned(), permanent },
        };
        let reply = self.call(node, call, &ALREADY_DELETED).await;
        let result = reply.as_ref().map(|reply| match reply {
            Some(Reply::Deleted(numbers)) => numbers.clone(),
            Some(other) => panic!("{other:?} names no versions"),
            None => Vec::new(),
        });
        self.record(Action::Delete { subject: subject.to_owned(), number, is_permanent: permanent, result }, begun_ns);
        reply.map(drop)
    }

    pub(super) async fn set_level(&mut self, subject: &str, level: Level) -> Option<()> {
        let node = self.connect().await?;
        let config = Config { level: Some(level), normalize: None };
        self.call(node, Call::SetConfig { subject: Some(subject.to_owned()), config }, &[]).await.map(drop)
    }

    /// Records the final versions.
    pub(super) async fn list(&mut self) -> Option<()> {
        let node = self.connect().await?;
        let page = Page::default();
        let call = Call::ListSchemas { prefix: String::new(), deleted: Deleted::Include, latest_only: false, page };
        let Reply::Versions(versions) = self.call(node, call, &[]).await?? else { panic!("the reply is no list") };
        self.history.lock().final_versions = Some(versions.iter().map(|it| (version_of(it), it.is_deleted)).collect());
        Some(())
    }

    /// Sends a record that has the schema `id`, with acks=all.
    pub(super) async fn produce(&mut self, id: i32) -> Option<()> {
        let begun_ns = self.context.journal.now_ns();
        let mut batch = BatchBuilder::new(one_of(&self.context.entropy, &[Compression::None, Compression::Lz4]));
        // The payload is both the int 0 and the empty string.
        batch.append(self.context.clock.wall(), None, Some(&[&[0], &id.to_be_bytes()[..], &[0]].concat()));
        let within = self.plan.response_timeout;
        let request = messages::produce(&[(TOPIC, 0, batch.build().bytes())], -1, within.as_millis() as i32);
        let response = self.context.call_leader(PARTITION, messages::PRODUCE, &request, within).await.ok()?;
        let code = ErrorCode::from_code(response.responses.first()?.partition_responses.first()?.error_code)?;
        if !matches!(code, ErrorCode::None | ErrorCode::InvalidRecord) {
            self.context.journal.trace(format_args!("{} receives {code}", self.context.name));
            if !code.is_retriable() {
                self.context.journal.violation(format_args!("a record with the id {id} gets {code}"));
            }
            self.context.doubt_leader(PARTITION);
            return None;
        }
        let is_accepted = code == ErrorCode::None;
        self.record(Action::Produce { subject: TOPIC_SUBJECT.to_owned(), id, is_accepted }, begun_ns);
        Some(())
    }

    /// Connects to any node. The checker must allow for each change that may have been sent, so none is recorded
    /// without a connection.
    async fn connect(&mut self) -> Option<usize> {
        let node = self.context.entropy.below(self.context.cluster.nodes().len() as u64) as usize;
        self.context.cluster.connect(node).await.map(|_| node)
    }

    /// Returns `Some(None)` for one of the `expected` errors.
    async fn call(&mut self, node: usize, call: Call, expected: &[ErrorKind]) -> Option<Option<Reply>> {
        let request = call.clone().into_request();
        let response = self.context.cluster.call_node(node, SHARE_ACKNOWLEDGE, &request, self.plan.response_timeout);
        match registry::reply_of(&response.await.ok()?)? {
            Ok(reply) => return Some(Some(reply)),
            Err(error) if expected.contains(&error.kind) => return Some(None),
            Err(error) if error.kind == ErrorKind::Unavailable => {
                self.context.journal.trace(format_args!(
                    "{} receives from node {}: {error}",
                    self.context.name,
                    node + 1
                ));
            }
            Err(error) => self.context.journal.violation(format_args!("{call:?} gets {error:?}")),
        }
        None
    }

    fn record(&self, action: Action, begun_ns: u64) {
        let journal = &self.context.journal;
        journal.trace(format_args!("{} since {} ms: {action:?}", self.context.name, begun_ns / 1_000_000));
        self.history.lock().operations.push((action, Span { begun_ns, ended_ns: journal.now_ns() }));
    }
}

fn candidate(subject: &str, schema: Schema) -> Candidate {
    let (kind, default) = if schema.is_text() { ("string", "\"\"") } else { ("int", "0") };
    let field = format!(r#"{{"name":"f{}","type":"{kind}","default":{default}}}"#, schema.field());
    let text = format!(r#"{{"type":"record","name":"Event","doc":"{MARK}{}","fields":[{field}]}}"#, schema.0);
    Candidate { subject: subject.to_owned(), definition: Definition { text, ..Definition::default() }, normalize: None }
}

fn schema_of(stored: &Stored) -> Schema {
    let number = stored.definition.text.split_once(MARK).and_then(|(_, rest)| rest.split('"').next()?.parse().ok());
    Schema(number.expect("the registry returns only the schemas of its clients"))
}

fn version_in(reply: Reply) -> Version {
    let Reply::Version(version) = &reply else { panic!("{reply:?} is no version") };
    version_of(version)
}

fn version_of(registry::Version { subject, version, schema, .. }: &registry::Version) -> Version {
    Version { subject: subject.clone(), number: *version, id: schema.id.0, schema: schema_of(schema) }
}
