//! Every route as an anonymous client, as a user without ACLs, as a user with exactly the ACLs that the route names, and as a super user.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use ottla_http::{Access, Route};
use ottla_protocol::messages::create_acls_request::AclCreation;
use ottla_protocol::messages::{CreateAclsRequest, FindCoordinatorRequest, InitProducerIdRequest, StrBytes};
use serde_json::{Value, json};
use testkit::{HttpClient, Page, wait};

use super::cases::{self, Case, TRANSACTION};
use super::openapi;
use super::secured::{CLIENT_ADDRESS, NODES, Secured};
use super::support::{assert_fails, elements, number, text};

/// The prefix of the names for which users get their ACLs.
const GRANTED: &str = "app-";

/// The subject of the cases of ordinary users, and that of the super user, for which nobody has an ACL.
const SHARED: &str = "app-orders";
const PRIVATE: &str = "payroll";

/// A user who may describe the topics and write to another one, so that its records get as far as a partition's leader.
const OUTSIDER: &str = "outsider";

const WRITER: &[&str] = &["WRITE on topic"];

/// A user for each set of ACLs that a route needs.
pub(super) fn users() -> BTreeSet<String> {
    ottla_http::routes().iter().map(|route| user_with(route.needs)).chain([OUTSIDER.to_owned()]).collect()
}

fn user_with(needs: &[&str]) -> String {
    format!("may_{}", needs.join("_and_").replace(' ', "_").to_lowercase())
}

pub(super) fn check(secured: &Secured) -> Result<()> {
    grant_acls(secured)?;
    create_transactional_id(secured)?;
    let ottla = |command: &str| secured.ottla(command, "");
    cases::prepare(&secured.everywhere("admin"), SHARED, ottla)?;
    cases::prepare_security(&secured.everywhere("admin"), SHARED, ottla)?;
    let leader = leader_of_first_partition(secured, SHARED)?;
    let other = leader % 3 + 1;
    the_audit_log_of_another_broker_names_the_client(secured, leader, other)?;
    anonymous_and_denied_requests_change_nothing(secured)?;
    all_requests_succeed(secured, other, SHARED, |route| user_with(route.needs))?;
    let change = json!({
        "event": "settings_altered",
        "principal": format!("User:{}", user_with(&["ALTER on topic", "ALTER_CONFIGS on topic"])),
        "address": CLIENT_ADDRESS.to_string(),
    });
    secured.wait_for_audit("changes.jsonl", &change);

    cases::prepare(&secured.everywhere("admin"), PRIVATE, ottla)?;
    cases::prepare_security(&secured.everywhere("admin"), PRIVATE, ottla)?;
    lists_show_what_the_user_may_describe(secured)?;
    all_requests_succeed(secured, leader, PRIVATE, |_| "admin".to_owned())?;
    a_quota_throttles_its_user(secured)
}

fn grant_acls(secured: &Secured) -> Result<()> {
    let sets = BTreeSet::from_iter(ottla_http::routes().iter().map(|route| route.needs));
    let mut acls = Vec::from_iter(sets.iter().flat_map(|needs| needs.iter().map(|need| acl(&user_with(needs), need))));
    acls.extend([acl(OUTSIDER, "DESCRIBE on topic"), acl(OUTSIDER, WRITER[0]).with_resource_name("other".into())]);
    let response = secured.kafka(1)?.call(2, &CreateAclsRequest::default().with_creations(acls.clone()))?;
    ensure!(response.results.iter().all(|result| result.error_code == 0), "{response:?}");
    for node in secured.everywhere("admin") {
        let count = || Some(node.get("/api/v1/acls").ok()?.json().ok()?["items"].as_array()?.len());
        wait::until("the node has all ACLs", || count().filter(|count| *count == acls.len()));
    }
    Ok(())
}

/// The ACL for a `need` such as `READ on topic`, in the codes of Kafka's protocol.
fn acl(user: &str, need: &str) -> AclCreation {
    const OPERATIONS_FROM_3: [&str; 9] = [
        "READ",
        "WRITE",
        "CREATE",
        "DELETE",
        "ALTER",
        "DESCRIBE",
        "CLUSTER_ACTION",
        "DESCRIBE_CONFIGS",
        "ALTER_CONFIGS",
    ];
    const RESOURCES_FROM_2: [&str; 4] = ["topic", "group", "cluster", "transactional id"];
    const LITERAL: i8 = 3;
    const PREFIXED: i8 = 4;
    const ALLOW: i8 = 3;
    let code = |names: &[&str], name| names.iter().position(|it| *it == name).expect("Kafka has this name") as i8;
    let (operation, resource) = need.split_once(" on ").expect("a need names both");
    let (name, pattern) = if resource == "cluster" { ("kafka-cluster", LITERAL) } else { (GRANTED, PREFIXED) };
    AclCreation::default()
        .with_principal(StrBytes::from_string(format!("User:{user}")))
        .with_host(StrBytes::from_string(CLIENT_ADDRESS.to_string()))
        .with_permission_type(ALLOW)
        .with_operation(3 + code(&OPERATIONS_FROM_3, operation))
        .with_resource_type(2 + code(&RESOURCES_FROM_2, resource))
        .with_resource_name(name.into())
        .with_resource_pattern_type(pattern)
}

fn create_transactional_id(secured: &Secured) -> Result<()> {
    let find = FindCoordinatorRequest::default().with_key(TRANSACTION.into()).with_key_type(1);
    let init = InitProducerIdRequest::default().with_transactional_id(Some(StrBytes::from(TRANSACTION).into()));
    let (mut guide, init) = (secured.kafka(1)?, init.with_transaction_timeout_ms(60_000));
    wait::until("the transactional id has a producer", || {
        let coordinator = u8::try_from(guide.call(3, &find).ok()?.node_id.0).ok()?;
        (secured.kafka(coordinator).ok()?.call(1, &init).ok()?.error_code == 0).then_some(())
    });
    Ok(())
}

fn leader_of_first_partition(secured: &Secured, topic: &str) -> Result<u8> {
    let topic = secured.user(1, "admin").get(&format!("/api/v1/topics/{topic}"))?.json()?;
    Ok(number(&topic["partitions"][0]["leader"]).try_into()?)
}

fn the_audit_log_of_another_broker_names_the_client(secured: &Secured, leader: u8, other: u8) -> Result<()> {
    let path = format!("/api/v1/topics/{SHARED}/records?partition=0");
    assert_fails(&secured.user(other, OUTSIDER).call("POST", &path, "denied")?, 403, "TOPIC_AUTHORIZATION_FAILED");
    let denial = json!({
        "event": "authorization_failed",
        "node_id": leader,
        "principal": format!("User:{OUTSIDER}"),
        "address": CLIENT_ADDRESS.to_string(),
        "api": "Produce",
        "resource_name": SHARED,
    });
    secured.wait_for_audit("refusals.jsonl", &denial);
    Ok(())
}

fn anonymous_and_denied_requests_change_nothing(secured: &Secured) -> Result<()> {
    let admin = secured.user(1, "admin");
    let security = || cases::security_state(&admin, |command| secured.ottla(command, ""));
    let state = || anyhow::Ok([cases::state(&admin, "/api/v1", SHARED)?, security()?]);
    let mut cases = Vec::from_iter(cases::all(SHARED).into_iter().zip(NODES.into_iter().cycle()));
    for (case, node) in &mut cases {
        case.set_up(&secured.user(*node, "admin"), SHARED)?;
    }
    let (before, document, mut faults) = (state()?, document(secured)?, Vec::new());
    for (case, node) in cases.iter().map(|(case, node)| (case, *node)) {
        let (anonymous, denied) = (case.send(&secured.anonymous(node))?, case.send(&secured.user(node, "nobody"))?);
        let is_sent_to_login = anonymous.header("location").is_some_and(|to| to.starts_with("/login?next="));
        let is_anonymous_right = match case.route.access {
            Access::Public => is_success(case, &anonymous),
            _ if case.route.is_page() => anonymous.status == 303 && is_sent_to_login,
            _ => anonymous.status == 401 && anonymous.header("www-authenticate").is_some(),
        };
        faults.extend((!is_anonymous_right).then(|| fault(case, "an anonymous client", &anonymous)));
        let is_denied_right =
            if case.route.needs.is_empty() { is_success(case, &denied) } else { denied.status == 403 };
        faults.extend((!is_denied_right).then(|| fault(case, "nobody", &denied)));
        for page in [anonymous, denied].iter().filter(|_| !case.route.is_page()) {
            faults
                .extend(openapi::check(&document, &case.route, page).err().map(|it| format!("{}: {it:#}", case.name)));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    assert_eq!(state()?, before);
    Ok(())
}

/// Sends the requests to `node`, and reads of the API to all nodes.
fn all_requests_succeed(secured: &Secured, node: u8, subject: &str, user: fn(&Route) -> String) -> Result<()> {
    let (admin, document, mut faults) = (secured.user(node, "admin"), document(secured)?, Vec::new());
    for mut case in cases::all(subject) {
        let is_of_security =
            ["/users/", "/acls/", "/quotas/", "/subject/"].iter().any(|it| case.target.starts_with(it));
        let state = || match is_of_security {
            true => cases::security_state(&admin, |command| secured.ottla(command, "")),
            false => cases::state(&admin, "/api/v1", subject),
        };
        let user = user(&case.route);
        case.set_up(&secured.user(node, &user), subject).with_context(|| case.name.clone())?;
        // A renewal changes no number.
        let before = (case.is_change() && !case.name.ends_with("/renew")).then(state).transpose()?;
        for node in NODES.into_iter().filter(|it| *it == node || !(case.is_change() || case.route.is_page())) {
            let page = case.send(&secured.user(node, &user)).with_context(|| case.name.clone())?;
            if !is_success(&case, &page) {
                faults.push(fault(&case, &user, &page));
                continue;
            }
            let conformance = if case.route.is_page() { Ok(()) } else { openapi::check(&document, &case.route, &page) };
            faults.extend(conformance.err().map(|error| format!("{}: {error:#}", case.name)));
            if let Some(before) = &before {
                wait_for_rebalance(&admin)?;
                wait::until(&format!("{} has an effect", case.name), || state().ok().filter(|now| now != before));
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    Ok(())
}

fn wait_for_rebalance(admin: &HttpClient) -> Result<()> {
    let progress = || Some(admin.get("/api/v1/rebalance").ok()?.json().ok()?["rebalance"].take());
    let last = wait::until("the rebalance ends", || progress().filter(|it| it["is_finished"] != false));
    ensure!(last["problem"].is_null(), "{last}");
    Ok(())
}

fn is_success(case: &Case, page: &Page) -> bool {
    let destination = page.header("location");
    match &*case.name {
        "POST /login" => destination == Some("/"),
        "POST /logout" => destination == Some("/login"),
        // The identity provider is down, and no browser has begun a login there.
        "GET /login/provider" => page.status == 503 && page.body.contains(r#"name="password""#),
        "GET /login/callback" => page.status == 401,
        "GET /" => page.status == 200 || destination == Some("/topics"),
        // A mirror would need a second cluster.
        "GET /mirrors/{name}" | "GET /api/v1/mirrors/{name}" => page.status == 404,
        _ => page.status == 200,
    }
}

fn fault(case: &Case, user: &str, page: &Page) -> String {
    let content = page.body.split_once("<main").map_or(&*page.body, |(_, content)| content);
    format!("{} as {user}: {} {content:.500}", case.name, page.status)
}

fn document(secured: &Secured) -> Result<Value> {
    secured.anonymous(1).get("/api/v1/openapi.json")?.json()
}

fn lists_show_what_the_user_may_describe(secured: &Secured) -> Result<()> {
    for (list, field, needs, visible) in [
        ("topics", "topic", "DESCRIBE on topic", SHARED),
        ("groups", "group", "DESCRIBE on group", SHARED),
        ("queues", "topic", "DESCRIBE on group and DESCRIBE on topic", SHARED),
        ("transactions", "transactional_id", "DESCRIBE on transactional id", TRANSACTION),
    ] {
        for node in NODES {
            let names = |user: &str| {
                let listed = secured.user(node, user).get(&format!("/api/v1/{list}"))?.json()?;
                anyhow::Ok(Vec::from_iter(elements(&listed["items"]).iter().map(|it| text(&it[field]).to_owned())))
            };
            let (user, mut granted) = (user_with(&[needs]), names("admin")?);
            granted.retain(|name| name.starts_with(GRANTED));
            assert_eq!((names(&user)?, names("nobody")?), (granted, vec![]), "{list}");
            let page = |user: &str| secured.user(node, user).get(&format!("/{list}")).map(|page| page.body);
            assert!(page(&user).is_ok_and(|page| page.contains(visible) && !page.contains(PRIVATE)), "{list}");
            assert!(!page("nobody")?.contains(GRANTED), "{list}");
        }
    }
    // A topic does not reveal its groups, nor a group its topics.
    let topic = secured.user(1, &user_with(&["DESCRIBE on topic"])).get(&format!("/api/v1/topics/{SHARED}"))?.json()?;
    let group = secured.user(1, &user_with(&["DESCRIBE on group"])).get(&format!("/api/v1/groups/{SHARED}"))?.json()?;
    assert_eq!([&topic["groups"], &group["partitions"]], [&json!([]); 2]);
    let jobs =
        secured.user(1, &user_with(&["DESCRIBE on topic"])).get(&format!("/api/v1/topics/{SHARED}-jobs"))?.json()?;
    assert_eq!([&topic["readers"], &jobs["readers"]], [&json!([]); 2]);
    Ok(())
}

fn a_quota_throttles_its_user(secured: &Secured) -> Result<()> {
    const BYTES_PER_SECOND: usize = 10_000;
    let (user, path) = (user_with(WRITER), format!("/api/v1/topics/{SHARED}/records?partition=0"));
    // A new quota begins with the allowance of one second, and accumulates from then on. Four times that takes three seconds.
    let began_at = wait::now();
    secured.ottla(&format!("quota set --user {user} producer_byte_rate={BYTES_PER_SECOND}"), "")?;
    for node in secured.everywhere("admin") {
        wait::until("the node has the quota", || node.get("/api/v1/quotas").ok().filter(|it| it.body.contains(&user)));
    }
    let writer = secured.user(leader_of_first_partition(secured, SHARED)? % 3 + 1, &user);
    writer.call("POST", &path, vec![b'x'; 4 * BYTES_PER_SECOND])?.json()?;
    writer.call("POST", &path, "after the burst")?.json()?;
    assert!(wait::now() - began_at > Duration::from_millis(2500), "{:?}", wait::now() - began_at);
    Ok(())
}
