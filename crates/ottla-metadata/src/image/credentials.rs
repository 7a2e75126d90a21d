//! [`Credentials`]: the SCRAM users and delegation tokens of an image.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::{
    DelegationToken, InitialUserRecord, Record, ScramCredential, ScramCredentials, ScramMechanism,
    UserScramCredentialRecord,
};

/// The SCRAM users and delegation tokens of a cluster. A change copies a map of pointers, and no credential.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Credentials {
    users: Arc<BTreeMap<Arc<str>, Arc<ScramCredentials>>>,
    /// The names of the initial users that were ever added, also those that have been deleted since.
    initial_users: Arc<BTreeSet<String>>,
    tokens: Arc<BTreeMap<Arc<str>, Arc<DelegationToken>>>,
}

impl Credentials {
    /// The credential of the user `name` for `mechanism`.
    pub fn scram(&self, name: &str, mechanism: ScramMechanism) -> Option<&ScramCredential> {
        self.user(name)?.get(&mechanism)
    }

    /// The credentials of the user `name`, which are at least one.
    pub fn user(&self, name: &str) -> Option<&ScramCredentials> {
        self.users.get(name).map(Arc::as_ref)
    }

    /// All users, sorted by name.
    pub fn users(&self) -> impl ExactSizeIterator<Item = (&str, &ScramCredentials)> {
        self.users.iter().map(|(name, credentials)| (&**name, &**credentials))
    }

    /// Returns true if an [initial user](crate::AddInitialUsers) with `name` was ever added.
    pub fn has_had_initial_user(&self, name: &str) -> bool {
        self.initial_users.contains(name)
    }

    /// The token with `token_id`. It may be expired.
    pub fn token(&self, token_id: &str) -> Option<&DelegationToken> {
        self.tokens.get(token_id).map(Arc::as_ref)
    }

    /// The token with this [fingerprint](DelegationToken::fingerprint).
    pub fn token_with(&self, fingerprint: &[u8]) -> Option<&DelegationToken> {
        self.tokens().find(|token| token.fingerprint == fingerprint)
    }

    /// All tokens, with the expired ones that have not been removed yet.
    pub fn tokens(&self) -> impl ExactSizeIterator<Item = &DelegationToken> {
        self.tokens.values().map(Arc::as_ref)
    }

    pub(crate) fn set_scram(&mut self, record: &UserScramCredentialRecord) {
        let users = Arc::make_mut(&mut self.users);
        let credentials = Arc::make_mut(users.entry(record.name.as_str().into()).or_default());
        match &record.credential {
            Some(credential) => credentials.insert(record.mechanism, credential.clone()),
            None => credentials.remove(&record.mechanism),
        };
        if credentials.is_empty() {
            users.remove(record.name.as_str());
        }
    }

    pub(crate) fn note_initial_user(&mut self, name: &str) {
        Arc::make_mut(&mut self.initial_users).insert(name.to_owned());
    }

    pub(crate) fn put_token(&mut self, token: &Arc<DelegationToken>) {
        Arc::make_mut(&mut self.tokens).insert(token.token_id.as_str().into(), token.clone());
    }

    pub(crate) fn remove_token(&mut self, token_id: &str) {
        Arc::make_mut(&mut self.tokens).remove(token_id);
    }

    /// The records that build these credentials.
    pub(crate) fn records(&self) -> impl Iterator<Item = Record> {
        let users = self.users().flat_map(|(name, credentials)| UserScramCredentialRecord::all_of(name, credentials));
        let initial = self.initial_users.iter().cloned().map(|name| Record::InitialUser(InitialUserRecord { name }));
        users.chain(initial).chain(self.tokens.values().cloned().map(Record::DelegationToken))
    }
}
