//! The requests that read and change SCRAM credentials. A password is salted here, and never leaves this machine.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use anyhow::Context as _;
use ottla_base::OsEntropy;
use ottla_metadata::{ScramCredential, ScramMechanism};
use ottla_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use ottla_protocol::messages::{AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest};
use ottla_security::credentials::{SaltedPassword, random_salt};

use crate::cli::connect::Session;
use crate::cli::refusal::Refusal;

const VERSIONS: RangeInclusive<i16> = 0..=0;

/// The iterations of each credential of a user.
pub(in crate::cli) type Iterations = BTreeMap<ScramMechanism, i32>;

/// All users, by name.
pub(in crate::cli) async fn describe(session: &Session) -> anyhow::Result<BTreeMap<String, Iterations>> {
    let call = async || {
        let response = session.cluster.call_any(VERSIONS, &DescribeUserScramCredentialsRequest::default()).await?;
        Refusal::check(response.error_code, response.error_message.as_ref())?;
        Ok(response.results)
    };
    let users = session.retrying(call).await?.into_iter().map(|result| {
        let credentials = result.credential_infos.iter();
        let known = credentials.filter_map(|it| Some((ScramMechanism::from_code(it.mechanism)?, it.iterations)));
        (result.user.to_string(), known.collect())
    });
    Ok(users.collect())
}

/// Gives `user` a credential. Each needs a request of its own, because brokers refuse one that names a user twice.
pub(in crate::cli) async fn set(
    session: &Session,
    user: &str,
    mechanism: ScramMechanism,
    password: &str,
    iterations: u32,
) -> anyhow::Result<()> {
    let salted = SaltedPassword::new(mechanism, password, random_salt(&OsEntropy), iterations);
    let upsertion = ScramCredentialUpsertion::default()
        .with_name(user.to_owned().into())
        .with_mechanism(mechanism.code())
        .with_iterations(iterations.try_into()?)
        .with_salt(salted.salt.into())
        .with_salted_password(salted.bytes.into());
    alter(session, AlterUserScramCredentialsRequest::default().with_upsertions(vec![upsertion])).await
}

/// Removes a credential of `user`.
pub(in crate::cli) async fn remove(session: &Session, user: &str, mechanism: ScramMechanism) -> anyhow::Result<()> {
    let deletion =
        ScramCredentialDeletion::default().with_name(user.to_owned().into()).with_mechanism(mechanism.code());
    alter(session, AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion])).await
}

/// Reads a number of iterations that brokers take.
pub(in crate::cli) fn parse_iterations(text: &str) -> anyhow::Result<u32> {
    let (min, max) = ScramCredential::ITERATIONS.into_inner();
    text.parse()
        .ok()
        .filter(|count| (min..=max).contains(count))
        .with_context(|| format!("give {min} to {max} iterations"))
}

async fn alter(session: &Session, request: AlterUserScramCredentialsRequest) -> anyhow::Result<()> {
    let call = async || {
        let response = session.cluster.call_any(VERSIONS, &request).await?;
        let result = response.results.first().context("the broker tells nothing")?;
        Ok(Refusal::check(result.error_code, result.error_message.as_ref())?)
    };
    session.retrying(call).await
}
