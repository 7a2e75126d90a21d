//! Tests of the decisions on SCRAM users and delegation tokens.

use ottla_base::{Principal, Timestamp};

use crate::ScramMechanism::{self, Sha256, Sha512};
use crate::decide::*;
use crate::testing::Cluster;
use crate::{DelegationToken, Error, ScramCredential, UserScramCredentialRecord};

fn credential(salt: u8) -> ScramCredential {
    ScramCredential { salt: vec![salt], stored_key: vec![1], server_key: vec![2], iterations: 4096 }
}

fn alter(mechanism: ScramMechanism, salt: Option<u8>) -> AlterUserScramCredentials {
    let change = UserScramCredentialRecord { name: "alice".to_owned(), mechanism, credential: salt.map(credential) };
    AlterUserScramCredentials { changes: vec![change] }
}

fn initial(salt: u8) -> AddInitialUsers {
    AddInitialUsers { users: [("alice".to_owned(), [(Sha256, credential(salt))].into())].into() }
}

/// A token that bob may renew. It is valid for 10 ms, and for at most 100.
fn create(token_id: &str, owner: &str, now: i64) -> CreateDelegationToken {
    let token = DelegationToken {
        token_id: token_id.to_owned(),
        owner: Principal::user(owner),
        requester: Principal::user(owner),
        renewers: vec![Principal::user("bob")],
        issued_at: Timestamp(now),
        expires_at: Timestamp(now + 10),
        expires_at_max: Timestamp(now + 100),
        fingerprint: token_id.into(),
        credentials: [(Sha256, credential(0))].into(),
    };
    CreateDelegationToken { token: Box::new(token) }
}

fn token_ids(cluster: &Cluster) -> Vec<String> {
    cluster.through_snapshot().credentials.tokens().map(|token| token.token_id.clone()).collect()
}

#[test]
fn a_user_and_its_tokens_last_until_its_last_credential_is_removed() {
    let mut cluster = Cluster::of(1);
    assert_eq!(cluster.submit(&alter(Sha256, Some(1))), [Ok(())]);
    assert_eq!(cluster.submit(&alter(Sha512, None)), [Err(Error::UnknownCredential)]);
    assert_eq!(cluster.submit(&alter(Sha512, Some(2))), [Ok(())]);
    assert_eq!(cluster.through_snapshot().credentials.scram("alice", Sha512), Some(&credential(2)));
    assert_eq!(cluster.submit(&create("a", "alice", 0)), Ok(()));
    assert_eq!(cluster.submit(&create("b", "bob", 0)), Ok(()));
    assert_eq!(cluster.submit(&alter(Sha512, None)), [Ok(())]);
    assert_eq!(token_ids(&cluster), ["a", "b"]);
    assert_eq!(cluster.submit(&alter(Sha256, None)), [Ok(())]);
    assert_eq!(token_ids(&cluster), ["b"]);
    assert_eq!(cluster.image.credentials.users().len(), 0);
}

#[test]
fn a_deleted_initial_user_does_not_come_back() {
    let mut cluster = Cluster::of(1);
    assert_eq!(cluster.submit(&initial(1)), Ok(vec!["alice".to_owned()]));
    assert_eq!(cluster.submit(&alter(Sha256, None)), [Ok(())]);
    cluster.image = cluster.through_snapshot();
    assert_eq!(cluster.submit(&initial(1)), Ok(Vec::new()));
    assert_eq!(cluster.image.credentials.user("alice"), None);
}

#[test]
fn an_initial_user_replaces_no_password() {
    let mut cluster = Cluster::of(1);
    assert_eq!(cluster.submit(&alter(Sha256, Some(1))), [Ok(())]);
    assert_eq!(cluster.submit(&initial(2)), Ok(Vec::new()));
    assert_eq!(cluster.image.credentials.scram("alice", Sha256), Some(&credential(1)));
}

#[test]
fn owner_and_renewers_renew_a_token_within_its_lifetime() {
    let mut cluster = Cluster::of(1);
    assert_eq!(cluster.submit(&create("a", "alice", 0)), Ok(()));
    let mut set = |user: &str, now, expires_at: Option<i64>| {
        let (principal, now, expires_at) = (Principal::user(user), Timestamp(now), expires_at.map(Timestamp));
        cluster.submit(&SetTokenExpiry { fingerprint: "a".into(), principal, now, expires_at }).map(|at| at.0)
    };
    assert_eq!(set("carol", 5, Some(20)), Err(Error::NotTokenRenewer));
    assert_eq!(set("carol", 5, None), Err(Error::NotTokenRenewer));
    assert_eq!(set("alice", 10, Some(20)), Ok(20));
    assert_eq!(set("bob", 20, Some(500)), Ok(100));
    assert_eq!(set("bob", 101, Some(500)), Err(Error::TokenExpired));
    assert_eq!(set("bob", 102, None), Ok(102));
    assert_eq!(set("bob", 103, None), Err(Error::UnknownToken));
}

#[test]
fn only_expired_tokens_are_removed() {
    let mut cluster = Cluster::of(1);
    assert_eq!(cluster.submit(&create("a", "alice", 0)), Ok(()));
    assert_eq!(cluster.submit(&create("b", "alice", 1)), Ok(()));
    assert_eq!(cluster.submit(&RemoveExpiredTokens { now: Timestamp(11) }), 1);
    assert_eq!(token_ids(&cluster), ["b"]);
}

#[test]
fn an_owner_has_a_limited_number_of_valid_tokens() {
    let mut cluster = Cluster::of(1);
    (0..1000).for_each(|n| assert_eq!(cluster.submit(&create(&n.to_string(), "alice", 0)), Ok(())));
    assert_eq!(cluster.submit(&create("a", "alice", 5)), Err(Error::TooManyTokens));
    assert_eq!(cluster.submit(&create("b", "bob", 5)), Ok(()));
    assert_eq!(cluster.submit(&create("a", "alice", 11)), Ok(()));
    assert_eq!(token_ids(&cluster), ["a", "b"]);
}
