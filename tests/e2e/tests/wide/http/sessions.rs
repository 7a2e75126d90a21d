//! Logging in: cookies, tokens, the limit on wrong passwords, and what plain HTTP still serves.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use anyhow::{Context as _, Result};
use serde_json::json;
use testkit::{HttpClient, wait};

use super::cases;
use super::secured::{CLIENT_ADDRESS, NODES, PASSWORD, Secured, with_password};
use super::support::assert_fails;

const TOPICS: &str = "/api/v1/topics";

pub(super) fn check(secured: &Secured) -> Result<()> {
    a_cookie_works_on_every_node_until_the_password_changes(secured)?;
    a_logout_ends_the_sessions_of_its_user_on_every_node(secured)?;
    a_token_has_the_rights_of_its_subject(secured)?;
    plain_http_serves_only_health_and_metrics(secured)?;
    wrong_passwords_are_limited_by_address(secured)
}

/// Posts the login form, and returns the cookie as a browser sends it back.
fn log_in(client: &HttpClient, form: &str) -> Result<String> {
    let page = client.call("POST", "/login", format!("{form}&next=/groups"))?;
    let (cookie, attributes) = page.header("set-cookie").and_then(|it| it.split_once(';')).context("no cookie")?;
    assert_eq!((page.status, page.header("location")), (303, Some("/groups")));
    assert!(["Secure", "HttpOnly", "SameSite=Strict"].iter().all(|it| attributes.contains(it)), "{attributes}");
    Ok(cookie.to_owned())
}

fn a_cookie_works_on_every_node_until_the_password_changes(secured: &Secured) -> Result<()> {
    let status = |node, cookie: &str| Some(secured.anonymous(node).header("Cookie", cookie).get(TOPICS).ok()?.status);
    let until_all_respond = |cookie: &str, expected| {
        for node in NODES {
            wait::until(&format!("node {node} responds {expected}"), || {
                status(node, cookie).filter(|it| *it == expected)
            });
        }
    };
    let session = |password| {
        wait::until("carol logs in", || log_in(&secured.anonymous(1), &format!("user=carol&password={password}")).ok())
    };
    secured.ottla("user add carol --password-stdin", "first")?;
    let first = session("first");
    until_all_respond(&first, 200);
    assert_eq!(status(2, &format!("{first}AAAA")), Some(401), "the cookie of another user's name");

    secured.ottla("user add carol --replace --password-stdin", "second")?;
    until_all_respond(&first, 401);
    assert_fails(
        &with_password(&secured.anonymous(1), "carol", "first").get(TOPICS)?,
        401,
        "invalid username or password",
    );
    let second = session("second");
    until_all_respond(&second, 200);

    let as_carol = secured.anonymous(1).header("Cookie", &second);
    secured.ottla("acl add --user carol --cluster --operation alter", "")?;
    let delete_herself = || as_carol.call("POST", "/users/delete?name=carol", "step=confirm").ok();
    let page = wait::until("carol has her ACL", || delete_herself().filter(|page| page.status != 403));
    assert_fails(&page, 409, "your own user");

    secured.ottla("user delete carol", "")?;
    until_all_respond(&second, 401);
    Ok(())
}

fn a_logout_ends_the_sessions_of_its_user_on_every_node(secured: &Secured) -> Result<()> {
    let session = |node, user| log_in(&secured.anonymous(node), &format!("user={user}&password={PASSWORD}"));
    let status = |node, cookie: &str| Some(secured.anonymous(node).header("Cookie", cookie).get(TOPICS).ok()?.status);
    let (first, second, of_another) = (session(1, "nobody")?, session(2, "nobody")?, session(2, "admin")?);

    assert_eq!(secured.anonymous(3).header("Cookie", &first).call("POST", "/logout", "")?.status, 303);
    for node in NODES {
        wait::until("the session has ended", || status(node, &first).filter(|it| *it == 401));
        let later = session(node, "nobody")?;
        assert_eq!([&second, &of_another, &later].map(|cookie| status(node, cookie)), [401, 200, 200].map(Some));
    }
    Ok(())
}

fn a_token_has_the_rights_of_its_subject(secured: &Secured) -> Result<()> {
    let token = |claims| secured.provider.token(&json!({ "claims": claims }));
    let status = |token: String| {
        anyhow::Ok(secured.anonymous(2).header("Authorization", &format!("Bearer {token}")).get("/api/v1/acls")?.status)
    };
    assert_eq!([status(token(json!({ "sub": "admin" }))?)?, status(token(json!({ "sub": "alice" }))?)?], [200, 403]);
    for invalid in [json!({ "sub": "admin", "exp": 1000 }), json!({ "sub": "admin", "aud": "another" })] {
        assert_eq!(status(token(invalid.clone())?)?, 401, "{invalid}");
    }
    let cookie = log_in(&secured.anonymous(2), &format!("token={}", token(json!({ "sub": "admin" }))?))?;
    assert_eq!(secured.anonymous(3).header("Cookie", &cookie).get("/acls")?.status, 200);
    Ok(())
}

fn plain_http_serves_only_health_and_metrics(secured: &Secured) -> Result<()> {
    let plain = secured.plain(1);
    for case in cases::all("payroll") {
        assert_fails(&case.send(&with_password(&plain, "admin", PASSWORD))?, 403, "needs TLS");
        let page = case.send(&plain)?;
        let is_redirected =
            page.header("location").is_some_and(|to| to.starts_with("https://") && to.ends_with(&case.target));
        let expected = if case.route.method == "GET" { (307, true) } else { (403, false) };
        assert_eq!((page.status, is_redirected), expected, "{}", case.name);
    }
    assert_eq!([plain.get("/healthz")?.status, secured.anonymous(1).get("/healthz")?.status], [200, 200]);
    assert!(plain.get("/metrics")?.body.contains("\nottla_info{"));
    Ok(())
}

fn wrong_passwords_are_limited_by_address(secured: &Secured) -> Result<()> {
    assert_fails(&secured.anonymous(3).call("POST", "/login", "user=admin&password=wrong")?, 401, "nvalid username");
    let failure = json!({ "event": "authentication_failed", "user": "admin", "address": CLIENT_ADDRESS.to_string() });
    secured.wait_for_audit("refusals.jsonl", &failure);

    // An address gets 50 attempts at once and ten more each second, and is rejected if more than 50 wait for their turn.
    let proxy = secured.anonymous(3).bound_to(Ipv4Addr::new(127, 0, 0, 8).into());
    let is_limited = AtomicBool::new(false);
    let attempt = || {
        // Only a connection that has had a user stays open. With a handshake for each attempt, a busy machine would stay below the limit.
        let client = proxy.keep_alive();
        with_password(&client, "admin", PASSWORD).get("/api/v1/quotas").expect("a response");
        wait::until("the address is rejected", || {
            let status = with_password(&client, "admin", "wrong").get(TOPICS).expect("a response").status;
            assert!(matches!(status, 401 | 429), "{status}");
            (is_limited.fetch_or(status == 429, Ordering::Relaxed) || status == 429).then_some(())
        });
    };
    thread::scope(|scope| {
        (0..60).for_each(|_| drop(scope.spawn(attempt)));
        wait::until("the address is rejected", || is_limited.load(Ordering::Relaxed).then_some(()));
        log_in(&secured.anonymous(3), &format!("user=admin&password={PASSWORD}")).map(drop)
    })
}
