//! Logins, TLS, ACLs and quotas of Redis clients.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::Result;
use testkit::certificates::Authority;
use testkit::{Broker, Launcher, OttlaCli, Page, Resp, RespClient, TlsClient, free_port, wait};

const NO_LOGIN: &str = "NOAUTH Authentication required.";
const WRONG_PASSWORD: &str = "WRONGPASS invalid username-password pair or user is disabled.";

/// A node whose Redis clients log in with the SCRAM users of its SASL listener. Its plaintext listener is for the test's own commands.
fn with_users(settings: &[&str]) -> Result<Broker> {
    let (plain, sasl) = (free_address()?, free_address()?);
    let users = ["default", "alice", "eve"].map(|name| format!("SCRAM-SHA-256=[name={name},password={name}-secret]"));
    Launcher::default()
        .listen_at(plain)
        .setting("listeners", format!("PLAINTEXT://{plain},SASL_PLAINTEXT://{sasl}"))
        .setting("sasl.enabled.mechanisms", "SCRAM-SHA-256")
        .setting("sasl.scram.initial.users", users.join(";"))
        .settings(settings)
        .redis()?
        .start()
}

fn free_address() -> Result<SocketAddr> {
    Ok((Ipv4Addr::LOCALHOST, free_port()?).into())
}

fn log_in(broker: &Broker, user: &str) -> Result<RespClient> {
    let mut client = broker.redis_client()?;
    client.run(&format!("AUTH {user} {user}-secret"))?;
    Ok(client)
}

fn user_of(client: &mut RespClient) -> Result<String> {
    let info = client.run("CLIENT INFO")?;
    Ok(info.text()?.split(' ').find_map(|field| field.strip_prefix("user=")).unwrap_or_default().to_owned())
}

fn ottla(broker: &Broker, arguments: &str) -> Result<String> {
    OttlaCli::new(broker.bootstrap()).run(&arguments.split(' ').collect::<Vec<_>>(), b"")
}

#[test]
fn a_node_with_a_sasl_listener_serves_redis_clients_only_after_a_login() -> Result<()> {
    let broker = with_users(&[])?;
    let mut client = broker.redis_client()?;
    for command in ["XADD s * a b", "PING", "KEYS *", "MULTI", "INFO"] {
        assert_eq!(client.rejection(command)?, NO_LOGIN, "{command}");
    }
    assert!(client.rejection("HELLO 3")?.starts_with("NOAUTH HELLO must be called with the client already"));
    assert_eq!(client.rejection("AUTH alice eve-secret")?, WRONG_PASSWORD);
    assert_eq!(client.rejection("HELLO 3 AUTH nobody alice-secret")?, WRONG_PASSWORD);
    assert_eq!(client.rejection("XLEN s")?, NO_LOGIN);

    assert!(matches!(client.run("HELLO 3 AUTH alice alice-secret")?, Resp::Map(_)));
    assert_eq!(client.run("XLEN s")?, Resp::Integer(0));
    assert_eq!(client.rejection("AUTH eve wrong")?, WRONG_PASSWORD);
    assert_eq!(user_of(&mut client)?, "alice");
    client.run("AUTH default-secret")?;
    assert_eq!(user_of(&mut client)?, "default");
    client.run("RESET")?;
    assert_eq!(client.rejection("XLEN s")?, NO_LOGIN);

    let mut deleted = log_in(&broker, "eve")?;
    ottla(&broker, "user delete eve --yes")?;
    deleted.send(["PING"])?;
    assert!(deleted.is_closed()?);
    Ok(())
}

#[test]
fn a_client_that_does_not_log_in_gets_little_memory_few_commands_and_few_guesses() -> Result<()> {
    let broker = with_users(&[])?;
    let replies = |bytes: &str| -> Result<Vec<Resp>> {
        let (mut client, mut replies) = (broker.redis_client()?, Vec::new());
        client.send_bytes(bytes.as_bytes())?;
        while !client.is_closed()? {
            replies.push(client.receive()?);
        }
        Ok(replies)
    };
    let errors = |text: &str, count| vec![Resp::Error(text.to_owned()); count];
    assert_eq!(replies("*11\r\n")?, errors("ERR Protocol error: unauthenticated multibulk length", 1));
    assert_eq!(replies("*1\r\n$20000\r\n")?, errors("ERR Protocol error: unauthenticated bulk length", 1));
    assert_eq!(replies(&"PING\r\n".repeat(99))?, errors(NO_LOGIN, 16));
    assert_eq!(replies(&"AUTH alice guess\r\n".repeat(9))?, errors(WRONG_PASSWORD, 5));
    Ok(())
}

#[test]
fn idle_for_ten_seconds_only_a_client_that_has_logged_in_keeps_its_connection() -> Result<()> {
    let broker = with_users(&["connections.max.idle.ms=2000"])?;
    let (mut known, mut unknown) = (log_in(&broker, "alice")?, broker.redis_client()?);
    assert!(unknown.is_closed()?);
    assert_eq!(known.run("PING")?.text()?, "PONG");
    Ok(())
}

#[test]
fn a_listener_with_sasl_settings_of_its_own_has_its_own_users() -> Result<()> {
    let users = r#"org.apache.kafka.common.security.plain.PlainLoginModule required user_default="own";"#;
    let broker = Launcher::default()
        .variable("KAFKA_LISTENER_NAME_RESP_SASL_ENABLED_MECHANISMS", "PLAIN")
        .variable("KAFKA_LISTENER_NAME_RESP_PLAIN_SASL_JAAS_CONFIG", users)
        .redis()?
        .start()?;
    let mut client = broker.redis_client()?;
    assert_eq!(client.rejection("PING")?, NO_LOGIN);
    client.run("AUTH own")?;
    assert_eq!(user_of(&mut client)?, "default");
    assert!(!broker.stderr().contains("has no effect"), "{}", broker.stderr());
    Ok(())
}

#[test]
fn over_tls_a_certificate_is_a_login() -> Result<()> {
    let (authority, plain, redis) = (Authority::new(), free_address()?, free_address()?);
    let broker = Launcher::default()
        .listen_at(plain)
        .setting("listeners", format!("PLAINTEXT://{plain},SSL://{},RESP_SSL://{redis}", free_address()?))
        .settings(authority.issue("node").settings())
        .settings(authority.trust_settings())
        .setting("listener.name.ssl.ssl.client.auth", "required")
        .setting("listener.name.resp_ssl.ssl.client.auth", "requested")
        .start()?;
    let mut alice = RespClient::over_tls(redis, &TlsClient::new(&authority, Some(&authority.issue("alice"))))?;
    alice.run("RESET")?;
    assert_eq!(user_of(&mut alice)?, "CN=alice");
    let value = "x".repeat(900_000);
    alice.call(["XADD", "s", "*", "value", &value])?.ok()?;
    assert!(alice.run("XRANGE s - +")?.entries()?[0].fields[1] == value.as_bytes());

    let mut anonymous = RespClient::over_tls(redis, &TlsClient::new(&authority, None))?;
    assert_eq!(anonymous.rejection("XLEN s")?, NO_LOGIN);
    assert_eq!(anonymous.rejection("AUTH default anything")?, WRONG_PASSWORD);
    assert!(RespClient::connect(redis)?.run("PING").is_err());
    broker.wait_for_log("at listener RESP_SSL");
    Ok(())
}

#[test]
fn with_users_only_the_listeners_own_setting_makes_a_certificate_a_login() -> Result<()> {
    let users = r#"org.apache.kafka.common.security.plain.PlainLoginModule required user_default="own";"#;
    let authority = Authority::new();
    for (setting, is_login) in [("ssl.client.auth", false), ("listener.name.resp_ssl.ssl.client.auth", true)] {
        let (plain, redis) = (free_address()?, free_address()?);
        let broker = Launcher::default()
            .listen_at(plain)
            .setting("listeners", format!("PLAINTEXT://{plain},RESP_SSL://{redis}"))
            .settings(authority.issue("node").settings())
            .settings(authority.trust_settings())
            .setting("listener.name.resp_ssl.sasl.enabled.mechanisms", "PLAIN")
            .setting("listener.name.resp_ssl.plain.sasl.jaas.config", users)
            .setting(setting, "requested")
            .redis()?
            .start()?;
        let mut certified = RespClient::over_tls(redis, &TlsClient::new(&authority, Some(&authority.issue("alice"))))?;
        assert_eq!(certified.run("PING").is_ok(), is_login, "{setting}");
        certified.run("AUTH own")?;

        // The users of one RESP listener close the other.
        let mut beside = broker.redis_client()?;
        assert_eq!(beside.rejection("XADD s * a b")?, NO_LOGIN);
        beside.run("AUTH own")?;
    }
    Ok(())
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the test reads the node's audit log")]
fn acls_decide_each_command_and_denials_are_audited() -> Result<()> {
    let audit = tempfile::tempdir()?;
    let broker = with_users(&[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ANONYMOUS",
        "redis.flush.enable=true",
        &format!("audit.log.dir={}", audit.path().display()),
    ])?;
    ottla(&broker, "acl add --user alice --producer --consumer --topic orders --group billing")?;
    let mut client = log_in(&broker, "alice")?;
    for allowed in
        ["XADD orders * a b", "XGROUP CREATE orders billing 0", "XREADGROUP GROUP billing c STREAMS orders >"]
    {
        client.run(allowed)?;
    }
    for denied in [
        "XADD other * a b",
        "XADD orders MAXLEN 0 * a b",
        "XTRIM orders MAXLEN 0",
        "XGROUP CREATE orders other 0",
        "XREAD STREAMS orders other 0 0",
        "DEL orders",
        "FLUSHALL",
    ] {
        assert!(client.rejection(denied)?.starts_with("NOPERM"), "{denied}");
    }
    assert_eq!(client.run("XLEN orders")?, Resp::Integer(1));
    assert_eq!(client.run("KEYS *")?, Resp::Array(vec![Resp::Bulk("orders".into())]));

    // The rights change with the login.
    client.rejection("AUTH mallory guess")?;
    client.run("AUTH eve eve-secret")?;
    assert!(client.rejection("XRANGE orders - +")?.starts_with("NOPERM"));
    assert_eq!(client.run("KEYS *")?, Resp::Array(Vec::new()));

    let has_line = |parts: [&str; 3]| {
        let mut files = std::fs::read_dir(audit.path()).ok()?.flatten();
        let has_it = |text: String| text.lines().any(|line| parts.iter().all(|part| line.contains(part)));
        files.any(|file| std::fs::read_to_string(file.path()).is_ok_and(has_it)).then_some(())
    };
    wait::until("the login is audited", || has_line(["authentication_failed", "mallory", r#""listener":"RESP""#]));
    wait::until("the denial is audited", || has_line(["authorization_failed", "User:eve", "orders"]));
    Ok(())
}

#[test]
fn a_quota_delays_the_commands_of_its_client_and_of_no_other() -> Result<()> {
    let broker = Launcher::default().admin()?.redis()?.start()?;
    ottla(&broker, "quota set --client greedy producer_byte_rate=1000")?;
    let (mut modest, add) = (broker.redis_client()?, ["XADD", "s", "*", "value", &"x".repeat(500_000)]);
    modest.call(add)?.ok()?;
    let mut greedy = RespClient::connect_within(broker.redis_address(), Duration::from_secs(1))?;
    greedy.send(["CLIENT", "SETNAME", "greedy"])?;
    wait::until("a reply stays out", || greedy.call(add).err());
    wait::until("the client is throttled", || {
        let page = Page::get(broker.admin_address(), "/metrics").ok()?.body;
        let is_throttle = |line: &str| line.starts_with("ottla_quota_throttled") && line.contains("greedy");
        page.lines().any(|line| is_throttle(line) && !line.ends_with(" 0")).then_some(())
    });
    greedy.send(["PING"])?;
    while let Ok(reply) = greedy.receive() {
        assert_ne!(reply.text()?, "PONG");
    }

    // A throttled client that leaves is served at once, and so released.
    let mut leaving = broker.redis_client()?;
    leaving.run("CLIENT SETNAME greedy")?;
    leaving.run("XADD last * a b")?;
    leaving.send(["XADD", "last", "*", "a", "b"])?;
    drop(leaving);
    wait::until("its last entry is added", || {
        (modest.run("XLEN last").ok()? == testkit::Resp::Integer(2)).then_some(())
    });
    modest.call(add)?.ok().map(drop)
}
