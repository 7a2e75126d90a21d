//! `kafka-configs.sh` for the SCRAM credentials of users. Source of the words: Kafka `ConfigCommand`.

use anyhow::{Context as _, ensure};
use ottla_metadata::{ScramCredential, ScramMechanism};
use ottla_settings::Operation;

use crate::cli::connect::Session;
use crate::cli::user::{parse_iterations, salt};

/// Sets and removes credentials of `user`, one after the other. Errors before the first: an operation is malformed, or is about a quota.
pub(super) async fn alter(session: &Session, user: &str, operations: &[(String, Operation)]) -> anyhow::Result<String> {
    let mut changes = Vec::new();
    for (name, operation) in operations {
        let mechanism = ScramMechanism::from_name(name);
        let mechanism = mechanism.context("Cannot alter both quota and SCRAM credential configs simultaneously")?;
        changes.push((mechanism, if let Operation::Set(value) = operation { Some(parse(value)?) } else { None }));
    }
    for (mechanism, change) in changes {
        match change {
            Some((password, iterations)) => {
                session.set_credential(user, &salt(mechanism, password, iterations)).await?
            }
            None => session.delete_credential(user, mechanism).await?,
        }
    }
    Ok(format!("Completed updating config for user {user}.\n"))
}

/// The tool's output about the credentials of one user, or of all.
pub(super) async fn describe(session: &Session, only: Option<&str>) -> anyhow::Result<String> {
    let users = session.describe_users().await?.into_iter().filter(|(user, _)| only.is_none_or(|it| it == user));
    let lines = users.map(|(user, credentials)| {
        let each: Vec<_> =
            credentials.iter().map(|(mechanism, count)| format!("{mechanism}=iterations={count}")).collect();
        format!("SCRAM credential configs for user-principal '{user}' are {}\n", each.join(", "))
    });
    Ok(lines.collect())
}

/// Reads `iterations=8192,password=secret`. As in Kafka, the password is all the rest.
fn parse(value: &str) -> anyhow::Result<(&str, u32)> {
    let (iterations, rest) = match value.strip_prefix("iterations=").and_then(|rest| rest.split_once(',')) {
        Some(("" | "-1", rest)) => (ScramCredential::ITERATIONS_DEFAULT, rest),
        Some((count, rest)) => (parse_iterations(count)?, rest),
        None => (ScramCredential::ITERATIONS_DEFAULT, value),
    };
    let password = rest.trim_start().strip_prefix("password=").unwrap_or_default();
    ensure!(!password.is_empty(), "Invalid credential property: write it as [iterations=8192,password=PASSWORD]");
    Ok((password, iterations))
}
