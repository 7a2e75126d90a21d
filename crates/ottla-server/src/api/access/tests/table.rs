//! Every API in every version, as an anonymous, a wrong, a denied, an allowed and a super user. `docs/reference/permissions.md` lists them.

use ottla_broker::wire;
use ottla_metadata::AclOperation::{
    self, All, Alter, AlterConfigs, ClusterAction, Delete, Describe, DescribeConfigs, Read, Write,
};
use ottla_metadata::AclPermission::{Allow, Deny};
use ottla_protocol::{ApiKey, ErrorCode};
use ottla_security::acl::Resource;
use ottla_security::audit::Stream;

use crate::api::TABLE;
use crate::api::access::cases::{Case, Denial, cases};
use crate::api::access::testing::{ANONYMOUS, Right, SUPER_USER, TRANSACTION, World};
use crate::api::tests::docs::assert_fresh;
use crate::testing::run;

#[test]
fn every_api_and_version_answers_each_kind_of_user_as_the_table_says() {
    let cases = cases();
    for api in TABLE {
        for version in api.served.clone() {
            let mut cases = cases
                .iter()
                .filter(|case| case.api == api.key && (case.first_version..=case.last_version).contains(&version))
                .peekable();
            assert!(cases.peek().is_some(), "{} {version} needs a case in access/cases.rs", api.key);
            cases.for_each(|case| run(check(case, version)));
        }
    }
}

async fn check(case: &Case, version: i16) {
    let (world, twin) = (World::new().await, World::new().await);
    for world in [&world, &twin] {
        world.set(Allow, "allowed", &case.needs).await;
    }
    match case.needs.first() {
        Some(first) => assert_refused(&world, case, version, ANONYMOUS, *first).await,
        None => drop(served(&world, case, version, ANONYMOUS).await),
    }
    for (number, &lacking) in case.needs.iter().enumerate() {
        let (wrong, denied) = (&format!("wrong-{number}"), &format!("denied-{number}"));
        world.set(Allow, wrong, &wrong_rights(case, lacking)).await;
        assert_refused(&world, case, version, wrong, lacking).await;

        world.set(Allow, denied, &case.needs).await;
        world.set(Deny, denied, &[lacking]).await;
        assert_refused(&world, case, version, denied, lacking).await;
        twin.set(Deny, SUPER_USER, &[(All, lacking.1)]).await;
    }
    let codes = served(&world, case, version, "allowed").await;
    assert_eq!(codes, served(&twin, case, version, SUPER_USER).await, "{} {version} {}", case.api, case.remark);
}

/// The case's other rights, all operations on the resource that do not imply the `lacking` one, and that one on another resource.
fn wrong_rights(case: &Case, lacking @ (operation, resource): Right) -> Vec<Right> {
    let implies = |other| {
        matches!(
            (other, operation),
            (All, _) | (Read | Write | Delete | Alter, Describe) | (AlterConfigs, DescribeConfigs)
        )
    };
    let is_alternative = |other| case.api == ApiKey::WriteTxnMarkers && matches!(other, Alter | ClusterAction);
    let others = AclOperation::ALL
        .iter()
        .filter(|other| !implies(**other) && !is_alternative(**other))
        .map(|other| (*other, resource));
    // For a producer id, any topic will do.
    let elsewhere = (case.api != ApiKey::InitProducerId || resource == TRANSACTION)
        .then_some((operation, Resource { name: "other", ..resource }));
    others.chain(elsewhere).chain(case.needs.clone()).filter(|right| *right != lacking).collect()
}

async fn assert_refused(world: &World, case: &Case, version: i16, user: &str, lacking: Right) {
    let before = world.ends().await;
    let response = (case.send)(world, user, version).await;
    let audited = world.broker.audit().take(Stream::Refusals);
    let is_refused = match refusal(case, lacking) {
        Denial::LeftOut(name) => !response.contains(name),
        // No right gives a token to a client that has not logged in.
        Denial::Error(_) if case.api == ApiKey::CreateDelegationToken && user == ANONYMOUS => {
            error_codes(&response) == [ErrorCode::DelegationTokenRequestNotAllowed]
        }
        // These versions have no place for the error.
        Denial::Error(_) if case.api == ApiKey::DescribeLogDirs && version < 3 => audited.len() == 1,
        Denial::Error(code) => error_codes(&response) == [code] && audited.len() == 1,
    };
    let context = format!("{} {version} {} as {user}: {response} {audited:?}", case.api, case.remark);
    assert!(is_refused, "{context}");
    assert_eq!((world.ends().await, world.broker.audit().take(Stream::Changes)), (before, Vec::new()), "{context}");
}

/// Asserts that the request passes the authorizer, and returns the errors that it meets later.
async fn served(world: &World, case: &Case, version: i16, user: &str) -> Vec<ErrorCode> {
    let response = (case.send)(world, user, version).await;
    let is_refused = case.needs.iter().any(|right| match refusal(case, *right) {
        Denial::LeftOut(name) => !response.contains(name),
        Denial::Error(code) => error_codes(&response).contains(&code),
    });
    let audited = world.broker.audit().take(Stream::Refusals);
    // The rules of tokens refuse an anonymous client whatever its rights, and that has a line of its own.
    let lines = usize::from(error_codes(&response).contains(&ErrorCode::DelegationTokenRequestNotAllowed));
    assert!(
        !is_refused && audited.len() == lines,
        "{} {version} {} as {user}: {response} {audited:?}",
        case.api,
        case.remark
    );
    error_codes(&response)
}

fn refusal(case: &Case, lacking: Right) -> Denial {
    case.refusal.filter(|_| case.needs.last() == Some(&lacking)).unwrap_or(Denial::Error(lacking.1.error_code()))
}

/// The different errors anywhere in a response.
fn error_codes(response: &str) -> Vec<ErrorCode> {
    let code = |rest: &str| ErrorCode::from_code(rest.split_once([',', ' '])?.0.parse().ok()?);
    let response =
        response.replace("partition_error_code", "error_code").replace("acknowledge_error_code", "error_code");
    let codes = response.split(" error_code: ").skip(1).map(|rest| code(rest).unwrap());
    wire::distinct(codes.filter(|code| *code != ErrorCode::None))
}

#[test]
fn the_table_of_rights_is_fresh() {
    let right = |(operation, resource): &Right| {
        format!("{operation} on {}", resource.resource_type.name().to_lowercase().replace('_', " "))
    };
    let needs = |case: &Case| match &*case.needs {
        [] => "nothing".to_owned(),
        needs => needs.iter().map(right).collect::<Vec<_>>().join(" and "),
    };
    let row = |alternatives: &[Case]| {
        let case = &alternatives[0];
        let answers = case.needs.iter().map(|right| match refusal(case, *right) {
            Denial::Error(code) => code.name(),
            Denial::LeftOut(_) => "omitted from the response",
        });
        let (request, needs) =
            (format!("{} {}", case.api, case.remark), wire::distinct(alternatives.iter().map(needs)));
        format!("| {} | {} | {} |\n", request.trim(), needs.join(", or "), wire::distinct(answers).join(", "))
    };
    let rows: String = cases().chunk_by(|a, b| (a.api, a.remark) == (b.api, b.remark)).map(row).collect();
    assert_fresh(
        "reference/permissions.md",
        "rights",
        &format!("| request | needs | response if denied |\n|---|---|---|\n{rows}"),
    );
}
