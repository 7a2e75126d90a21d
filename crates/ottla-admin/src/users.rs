//! SCRAM users (KIP-554). The caller salts passwords, so neither this crate nor a broker sees them.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use ottla_base::{CollectMap as _, Principal};
pub use ottla_metadata::{CONSOLE_LOGOUTS, ScramCredential, ScramMechanism};
use ottla_protocol::ApiKey;
use ottla_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use ottla_protocol::messages::{AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest};

use crate::{Admin, Error, Rejection, Result};

const VERSIONS: RangeInclusive<i16> = 0..=0;

/// The credentials of a user: the iteration count for each mechanism.
pub type Credentials = BTreeMap<ScramMechanism, i32>;

/// A password that is salted for one mechanism. It is as secret as the password, and therefore not `Debug`.
pub struct SaltedPassword {
    /// The mechanism.
    pub mechanism: ScramMechanism,
    /// The iteration count.
    pub iterations: u32,
    /// The salt.
    pub salt: Vec<u8>,
    /// `SaltedPassword` of RFC 5802.
    pub bytes: Vec<u8>,
}

/// The reason why a name is unsuitable for a new user.
#[derive(Debug, thiserror::Error)]
pub enum InvalidName {
    /// The name is a principal.
    #[error("give the name without User:")]
    Principal,
    /// The name is empty, or has whitespace at an end.
    #[error("give a name without leading or trailing spaces")]
    Whitespace,
    /// The name is `*`.
    #[error("in ACLs it stands for all users")]
    Wildcard,
    /// The name is `ANONYMOUS`.
    #[error("it is the name of unauthenticated clients")]
    Anonymous,
}

/// Checks that ACLs cannot confuse a new user with anyone else. Brokers accept any name.
pub fn check_name(name: &str) -> Result<(), InvalidName> {
    match name {
        _ if name.starts_with("User:") => Err(InvalidName::Principal),
        _ if name.is_empty() || name.trim() != name => Err(InvalidName::Whitespace),
        _ if name == Principal::everybody().name() => Err(InvalidName::Wildcard),
        _ if name == Principal::anonymous().name() => Err(InvalidName::Anonymous),
        _ => Ok(()),
    }
}

impl Admin {
    /// Lists all users, by name.
    pub async fn describe_users(&self) -> Result<BTreeMap<String, Credentials>> {
        let results = self
            .retrying(|| async {
                let response = self.cluster.call_any(VERSIONS, &DescribeUserScramCredentialsRequest::default()).await?;
                Rejection::check(response.error_code, response.error_message.as_ref())?;
                Ok(response.results)
            })
            .await?;
        let users = results.into_iter().map(|result| {
            let credentials = result.credential_infos.iter();
            let known = credentials.filter_map(|it| Some((ScramMechanism::from_code(it.mechanism)?, it.iterations)));
            (result.user.to_string(), known.collect_map())
        });
        Ok(users.collect_map())
    }

    /// Creates `user` or replaces its password, which is `salted` for each mechanism. Errors: [`Error::PartialPassword`] after the first.
    pub async fn set_password(&self, user: &str, salted: &[SaltedPassword]) -> Result<()> {
        // Brokers reject a request that names a user twice, so each mechanism needs its own.
        let Some((first, others)) = salted.split_first() else { return Ok(()) };
        self.set_credential(user, first).await?;
        for other in others {
            let outcome = self.set_credential(user, other).await;
            outcome.map_err(|error| Error::PartialPassword { mechanism: other.mechanism, source: Box::new(error) })?;
        }
        Ok(())
    }

    /// Deletes `users`, and returns for each whether it existed. Their ACLs remain.
    pub async fn delete_users(&self, users: &[String]) -> Result<Vec<bool>> {
        let (mut all, mut existed) = (self.describe_users().await?, Vec::new());
        for user in users {
            let credentials = all.remove(user).unwrap_or_default();
            existed.push(!credentials.is_empty());
            for mechanism in credentials.into_keys() {
                self.delete_credential(user, mechanism)
                    .await
                    .map_err(|error| error.about(format_args!("user {user}")))?;
            }
        }
        Ok(existed)
    }

    /// Creates or replaces one credential of `user`.
    pub async fn set_credential(&self, user: &str, salted: &SaltedPassword) -> Result<()> {
        let upsertion = ScramCredentialUpsertion::default()
            .with_name(user.to_owned().into())
            .with_mechanism(salted.mechanism.code())
            .with_iterations(salted.iterations.cast_signed())
            .with_salt(salted.salt.clone().into())
            .with_salted_password(salted.bytes.clone().into());
        self.alter_credentials(AlterUserScramCredentialsRequest::default().with_upsertions(vec![upsertion])).await
    }

    /// Deletes one credential of `user`.
    pub async fn delete_credential(&self, user: &str, mechanism: ScramMechanism) -> Result<()> {
        let deletion =
            ScramCredentialDeletion::default().with_name(user.to_owned().into()).with_mechanism(mechanism.code());
        self.alter_credentials(AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion])).await
    }

    async fn alter_credentials(&self, request: AlterUserScramCredentialsRequest) -> Result<()> {
        self.retrying(|| async {
            let response = self.cluster.call_any(VERSIONS, &request).await?;
            let result = response.results.first().ok_or(Error::InvalidResponse(ApiKey::AlterUserScramCredentials))?;
            Ok(Rejection::check(result.error_code, result.error_message.as_ref())?)
        })
        .await
    }
}
