//! The checks in front of all routes: whether the console is on, origins, the read-only switch, the path prefix, and limits on requests.

use anyhow::Result;
use ottla_http::Access;
use ottla_records::Compression;
use testkit::{HttpClient, HttpConnection, Launcher, requests, wait};

use super::cases;
use super::support::{Events, V2_JSON, assert_fails, client_of, open_node, ottla};

const SUBJECT: &str = "orders";
const RECORDS: &str = "/api/v1/topics/orders/records";

#[test]
fn a_node_that_exposes_its_metrics_has_no_console_by_default() -> Result<()> {
    let node = Launcher::default().admin()?.start()?;
    let client = client_of(&node);
    requests::make_topic(&mut node.client()?, SUBJECT, 1, &[]);
    for case in cases::all(SUBJECT) {
        let status = case.send(&client)?.status;
        assert!(status == 404 || (status == 405 && case.route.method != "GET"), "{}: {status}", case.name);
    }
    assert_eq!([client.get("/healthz")?.status, client.get("/metrics")?.status], [200, 200]);
    Ok(())
}

#[test]
fn foreign_origins_and_a_read_only_console_change_nothing() -> Result<()> {
    let data = tempfile::tempdir()?;
    let launcher =
        open_node()?.data_dir(data.path()).setting("console.hosts", "proxy.example").settings(cases::QUEUE_SETTINGS);
    let mut node = launcher.clone().start()?;
    let client = client_of(&node);
    wait::until("the console is up", || client.get("/api/v1/topics").ok()?.json().ok());
    cases::prepare(std::slice::from_ref(&client), SUBJECT, |command| ottla(&node.bootstrap(), command))?;
    let before = cases::state(&client, "/api/v1", SUBJECT)?;
    foreign_origins_are_rejected(&client)?;
    assert_eq!(cases::state(&client, "/api/v1", SUBJECT)?, before);
    node.stop()?;

    let _node = launcher.setting("console.read.only", true).setting("console.path.prefix", "/ops/kafka").start()?;
    let state = || cases::state(&client, "/ops/kafka/api/v1", SUBJECT).ok().filter(|state| *state == before);
    wait::until("the node has loaded the topics and the group", state);
    only_reads_are_served_under(&client, "/ops/kafka")?;
    assert!(state().is_some(), "the cluster has changed");
    Ok(())
}

fn foreign_origins_are_rejected(client: &HttpClient) -> Result<()> {
    for case in cases::all(SUBJECT) {
        for (name, value) in [
            ("Host", "other.example"),
            ("Host", "localhost.other.example:80"),
            ("Origin", "http://other.example"),
            ("Origin", "http://127.0.0.1:1"),
            ("Origin", "null"),
            ("Sec-Fetch-Site", "cross-site"),
            ("Sec-Fetch-Site", "same-site"),
        ] {
            let page = case.send(&client.header(name, value))?;
            assert!(
                page.status == 403 && page.body.contains("console.hosts"),
                "{}, {name}: {value}: {page:?}",
                case.name
            );
        }
    }
    for (host, origin) in [("localhost:80", "http://localhost:80"), ("proxy.example", "https://proxy.example")] {
        let page = client.header("Host", host).header("Origin", origin).get("/topics")?;
        let policy = page.header("content-security-policy").unwrap_or_default();
        assert!(
            page.status == 200 && policy.contains("default-src 'none'") && !policy.contains("unsafe"),
            "{}",
            page.head
        );
    }
    // The node serves a new connection itself, and the console one that it has served before.
    let kept = client.keep_alive();
    kept.get("/topics")?;
    for client in [client, &kept] {
        let status = |host, path| client.header("Host", host).get(path).map(|page| page.status);
        assert_eq!([status("other.example", "/metrics")?, status("localhost", "/metrics")?], [403, 200]);
        assert_eq!(status("other.example", "/healthz")?, 200);
    }
    Ok(())
}

fn only_reads_are_served_under(client: &HttpClient, prefix: &str) -> Result<()> {
    for mut case in cases::all(SUBJECT) {
        assert_eq!(case.send(client)?.status, if case.target == "/" { 307 } else { 404 }, "{}", case.name);
        case.target.insert_str(0, prefix);
        let page = case.send(client)?;
        match case.route.access {
            Access::Change => assert_fails(&page, 403, "console.read.only"),
            _ if case.target.contains(cases::TRANSACTION) => assert_fails(&page, 404, cases::TRANSACTION),
            _ if case.name.ends_with("/mirrors/{name}") => assert_fails(&page, 404, "no mirror named"),
            Access::Public | Access::Read => assert!(page.status < 400, "{}: {page:?}", case.name),
        }
        let in_attributes =
            page.body.split("=\"").skip(1).filter(|value| case.route.is_page() && value.starts_with('/'));
        for link in in_attributes.chain(page.header("location")) {
            assert!(link.starts_with(prefix), "{} has the link {link:.60}", case.name);
        }
    }
    assert_eq!(client.get(&format!("{prefix}/api/v1/openapi.json"))?.json()?["servers"][0]["url"], prefix);
    assert_eq!(client.get("/healthz")?.status, 200);
    Ok(())
}

#[test]
fn oversized_nested_and_slow_requests_get_a_clear_error() -> Result<()> {
    let node = open_node()?.start()?;
    let client = client_of(&node);
    requests::make_topic(&mut node.client()?, SUBJECT, 1, &[]);
    let begin = |start: &str| -> Result<HttpConnection> {
        let mut connection = client.connect()?;
        connection.send_bytes(start.as_bytes()).map(|()| connection)
    };
    let post = |path: &str, header: &str| format!("POST {path} HTTP/1.1\r\nHost: localhost\r\n{header}\r\n\r\n");
    let mut slow_head = begin("GET /api/v1/topics HTTP/1.1\r\nHost: localhost\r\n")?;
    let mut slow_body = begin(&(post(RECORDS, "Content-Length: 100") + "only a part"))?;

    // The response does not wait for a body that is declared too large.
    for case in cases::all(SUBJECT).iter().filter(|case| case.route.method == "POST") {
        assert_fails(&begin(&post(&case.target, "Content-Length: 10000000"))?.receive()?, 413, "at most");
    }
    let chunks = format!("10000\r\n{}\r\n", " ".repeat(0x10000)).repeat(5);
    assert_fails(&begin(&(post("/api/v1/topics", "Transfer-Encoding: chunked") + &chunks))?.receive()?, 413, "256");
    assert_fails(&client.call("POST", RECORDS, vec![b'x'; 2 << 20])?, 413, "");
    assert_eq!(client.header("Padding", &"x".repeat(300_000)).get("/api/v1/topics")?.status, 431);

    let nested = format!(r#"{{"records":[{{"value":{}{}}}]}}"#, "[".repeat(100_000), "]".repeat(100_000));
    for path in ["/api/v1/topics", "/topics/orders", "/api/v1/groups/orders/reset", "/api/v1/rebalance"] {
        assert_fails(&client.header("Content-Type", V2_JSON).call("POST", path, &nested)?, 400, "nested deeper");
    }
    let groups = format!("{}a{}", "(".repeat(400), ")".repeat(400));
    for regex in [&*groups, "((a%7B1000%7D)%7B1000%7D)%7B1000%7D"] {
        assert_fails(&client.get(&format!("/api/v1/topics/orders/search?match=regex&q={regex}"))?, 400, "");
    }

    assert_fails(&slow_head.receive()?, 408, "timed out receiving the head");
    assert_fails(&slow_body.receive()?, 408, "timed out receiving the body");
    assert_eq!(client.get(RECORDS)?.json()?["records"], serde_json::json!([]));
    Ok(())
}

#[test]
fn health_and_metrics_respond_while_the_console_is_at_its_limit() -> Result<()> {
    const CONNECTIONS_MAX: usize = 210;
    const BORROWED: usize = 250;
    let node = open_node()?.open_files_max(CONNECTIONS_MAX as u32 * 64);
    let node = node.setting("max.connections", 2 * BORROWED).start()?;
    let client = client_of(&node);
    requests::make_topic(&mut node.client()?, SUBJECT, 1, &[]);
    let third = || 0..CONNECTIONS_MAX / 3;
    let admitted = |_| {
        let mut connection = client.connect()?;
        connection.call("GET", RECORDS, "")?.json().map(|_| connection)
    };
    let streams = third().map(|_| Events::open(&client, "/api/v1/topics/orders/events")).collect::<Result<Vec<_>>>()?;
    let mut polls = third().map(admitted).collect::<Result<Vec<_>>>()?;
    polls.iter_mut().try_for_each(|poll| poll.send("GET", &format!("{RECORDS}?wait=60"), ""))?;
    let _idle = (0..CONNECTIONS_MAX / 3 + BORROWED).map(admitted).collect::<Result<Vec<_>>>()?;
    assert_fails(&client.get("/api/v1/topics")?, 503, "which is its limit");
    let _silent = (0..300).map(|_| client.connect()).collect::<Result<Vec<_>>>()?;

    for path in ["/healthz", "/readyz", "/metrics"] {
        assert_eq!(client.get(path)?.status, 200, "{path}");
    }
    let record = requests::produce(SUBJECT, 0, requests::batch(Compression::None, [&b"to all"[..]]), -1);
    node.client()?.call(requests::PRODUCE_VERSION, &record)?;
    for mut poll in polls {
        assert_eq!(poll.receive()?.json()?["records"][0]["value"], "to all");
    }
    for mut stream in streams {
        let first = wait::until("the stream has a record", || stream.until_next_id().expect("it is open").pop());
        assert_eq!(first["value"], "to all");
    }
    Ok(())
}
