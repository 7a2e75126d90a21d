//! The common calls, with typed results.

use ottla_protocol::registry::{
    Call, Candidate, Config, Deleted, Error, ErrorKind, Imported, Mode, Page, Reply, Resolved, SchemaKey, Summary,
    Version, VersionSelector,
};

use super::Result;
use super::call::unavailable;
use crate::Admin;

/// The content of one variant of [`Reply`].
pub trait FromReply: Sized {
    /// Errors: [`ErrorKind::Unavailable`] for another variant.
    fn from_reply(reply: Reply) -> Result<Self>;
}

impl<T: TryFrom<Reply>> FromReply for T {
    fn from_reply(reply: Reply) -> Result<T> {
        T::try_from(reply).map_err(|_| unavailable("the broker's response does not match the request"))
    }
}

impl Admin {
    /// [`Admin::registry`], for the content of the reply.
    pub async fn registry_as<T: FromReply>(&self, call: Call) -> Result<T> {
        T::from_reply(self.registry(call).await?)
    }

    /// Returns true if the registry's topic exists, and does not create it.
    pub async fn is_registry_in_use(&self) -> Result<bool> {
        self.registry_as(Call::IsInUse).await
    }

    /// Adds a version to the subject, or returns the one that has the schema already.
    pub async fn register_schema(&self, candidate: Candidate) -> Result<Version> {
        self.registry_as(Call::Register { candidate, imported: Imported::default() }).await
    }

    /// The version of the subject that has the schema, if any.
    pub async fn find_schema(&self, candidate: Candidate) -> Result<Option<Version>> {
        optional(self.registry_as(Call::LookUp { candidate, deleted: Deleted::Exclude }).await)
    }

    /// The incompatibilities with one version, or with those that a registration would check. A new subject has none.
    pub async fn check_schema(&self, candidate: Candidate, against: Option<VersionSelector>) -> Result<Vec<String>> {
        self.registry_as(Call::Check { candidate, against }).await
    }

    /// The schema with this id or GUID, and all that it imports.
    pub async fn schema(&self, key: SchemaKey) -> Result<Resolved> {
        self.registry_as(Call::GetSchema(key)).await
    }

    /// The latest version of each subject that begins with `prefix`, sorted by subject.
    pub async fn schema_subjects(&self, prefix: &str, deleted: Deleted) -> Result<Vec<Summary>> {
        self.registry_as(Call::ListSubjects { prefix: prefix.to_owned(), deleted, page: Page::default() }).await
    }

    /// The versions of `subject`, in order.
    pub async fn schema_versions(&self, subject: &str, deleted: Deleted) -> Result<Vec<Summary>> {
        self.registry_as(Call::ListVersions { subject: subject.to_owned(), deleted }).await
    }

    /// One version of `subject`.
    pub async fn schema_version(&self, subject: &str, version: VersionSelector, deleted: Deleted) -> Result<Version> {
        self.registry_as(Call::GetVersion { subject: subject.to_owned(), version, deleted }).await
    }

    /// The settings that apply to `subject`, or those of the registry.
    pub async fn schema_config(&self, subject: Option<&str>) -> Result<Config> {
        self.registry_as(Call::GetConfig { subject: subject.map(str::to_owned), inherit: true }).await
    }

    /// The mode that applies to `subject`, or that of the registry.
    pub async fn schema_mode(&self, subject: Option<&str>) -> Result<Mode> {
        self.registry_as(Call::GetMode { subject: subject.map(str::to_owned), inherit: true }).await
    }

    /// The settings and the mode that `subject` does not inherit.
    pub async fn schema_overrides(&self, subject: &str) -> Result<(Config, Option<Mode>)> {
        let subject = Some(subject.to_owned());
        let config = self.registry_as(Call::GetConfig { subject: subject.clone(), inherit: false }).await;
        let mode = self.registry_as(Call::GetMode { subject, inherit: false }).await;
        Ok((optional(config)?.unwrap_or_default(), optional(mode)?))
    }
}

/// `None` in place of an error that says that the thing does not exist.
pub(super) fn optional<T>(result: Result<T>) -> Result<Option<T>> {
    use ErrorKind::{ConfigNotFound, ModeNotFound, SchemaNotFound, SubjectNotFound, VersionNotFound};
    match result {
        Err(Error {
            kind: SubjectNotFound | VersionNotFound | SchemaNotFound | ConfigNotFound | ModeNotFound, ..
        }) => Ok(None),
        result => result.map(Some),
    }
}
