//! AlterUserScramCredentials (KIP-554), and the users that a node's settings bring.

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::Principal;
use serde::{Deserialize, Serialize};

use super::tokens::removal;
use super::{Context, Decide, Decision, RECORDS_PER_REQUEST_MAX};
use crate::{Error, InitialUserRecord, Record, ScramCredentials, UserScramCredentialRecord};

/// Sets and removes credentials. Each user succeeds or fails by itself. The caller has validated names and credentials.
///
/// Unlike in Kafka, a user's delegation tokens go with its last credential: a deleted user could otherwise log in for days.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlterUserScramCredentials {
    /// The changes, at most one for each user.
    pub changes: Vec<UserScramCredentialRecord>,
}

impl Decide for AlterUserScramCredentials {
    /// One result for each change, in the order of the request.
    type Response = Vec<Result<(), Error>>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let credentials = &context.image.credentials;
        let (mut records, mut deleted) = (Vec::new(), BTreeSet::new());
        let alter = |change: &UserScramCredentialRecord| {
            if self.changes.len() > RECORDS_PER_REQUEST_MAX {
                return Err(Error::TooLarge);
            }
            if change.credential.is_none() {
                let current = credentials.user(&change.name).filter(|it| it.contains_key(&change.mechanism));
                if current.ok_or(Error::UnknownCredential)?.len() == 1 {
                    deleted.insert(Principal::user(&change.name));
                }
            }
            records.push(Record::UserScramCredential(change.clone()));
            Ok(())
        };
        let response = self.changes.iter().map(alter).collect();
        records.extend(credentials.tokens().filter(|token| deleted.contains(&token.owner)).map(removal));
        Decision { records, response }
    }
}

/// Adds the users that a node's settings name, each name once in the life of the cluster. So a user that was deleted does not come back
/// with the next start, and a user that exists keeps its password.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddInitialUsers {
    /// The credentials of each user, by name.
    pub users: BTreeMap<String, ScramCredentials>,
}

impl Decide for AddInitialUsers {
    /// The names of the users that were added.
    type Response = Result<Vec<String>, Error>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let current = &context.image.credentials;
        let (mut records, mut added) = (Vec::new(), Vec::new());
        for (name, credentials) in self.users.iter().filter(|(name, _)| !current.has_had_initial_user(name)) {
            records.push(Record::InitialUser(InitialUserRecord { name: name.clone() }));
            if current.user(name).is_none() {
                records.extend(UserScramCredentialRecord::all_of(name, credentials));
                added.push(name.clone());
            }
        }
        Decision { records, response: Ok(added) }
    }
}
