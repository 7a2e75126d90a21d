//! Passwords and TLS on the way to the database.
#![expect(clippy::disallowed_methods, reason = "the files of processes under test, outside of any simulation")]

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use anyhow::Result;
use testkit::certificates::Authority;

use super::postgres::Postgres;
use super::relay::{Relay, node};

const PASSWORD: &str = "s3cret/word";

const HBA: &str = "local all all trust
hostssl all relay 127.0.0.1/32 scram-sha-256
hostssl all certified 127.0.0.1/32 cert
hostnossl all plain 127.0.0.1/32 trust
";

#[test]
fn sslmode_means_what_it_does_in_libpq_and_the_password_is_never_shown() -> Result<()> {
    let (mut postgres, broker) = (Postgres::create()?, node().start()?);
    let (authority, other) = (Authority::new(), Authority::new());
    let (server, client) = (authority.issue_for("db", &["localhost"], 1), authority.issue("certified"));
    for (name, path) in
        [("server.crt", &server.certificate), ("server.key", &server.key), ("ca.crt", &authority.path())]
    {
        postgres.write(name, &fs::read(path)?)?;
    }
    postgres.write("pg_hba.conf", HBA.as_bytes())?;
    postgres.write("test.conf", b"ssl = on\nssl_ca_file = 'ca.crt'\n")?;
    postgres.start()?;
    postgres.sql(&format!(
        "CREATE USER relay PASSWORD '{PASSWORD}'; CREATE USER certified; CREATE USER plain;
        CREATE TABLE outbox (id serial PRIMARY KEY, topic text, payload text, published bool); GRANT ALL ON outbox TO public"
    ))?;
    let (port, bootstrap) = (postgres.port, broker.bootstrap());
    // `error` is empty if the relay gets in.
    let check = |login: &str, query: &str, password: &str, options: &[&str], error: &str| -> Result<()> {
        let url = format!("postgres://{login}:{port}/postgres?{query}");
        let relay = Relay::start_with(&[("PGPASSWORD", password), ("OTTLA_LOG", "trace")], &url, &bootstrap, options)?;
        let log = if error.is_empty() {
            relay.wait_for("columns: ");
            relay.stop()?
        } else {
            relay.end(1)?
        };
        assert!(log.contains(error) && !log.contains("s3cret"), "{url}: {log}");
        Ok(())
    };

    let (ours, others) =
        (format!("sslrootcert={}", authority.path().display()), format!("sslrootcert={}", other.path().display()));
    let identity = format!("sslcert={}&sslkey={}", client.certificate.display(), client.key.display());
    for (login, query, error) in [
        ("relay@127.0.0.1", "", ""),
        ("plain@127.0.0.1", "", ""),
        ("relay@127.0.0.1", "sslmode=disable", "no encryption"),
        ("relay@127.0.0.1", "sslmode=allow", ""),
        ("relay@127.0.0.1", "sslmode=require", ""),
        ("plain@127.0.0.1", "sslmode=require", "no pg_hba.conf entry"),
        ("relay@127.0.0.1", &format!("sslmode=require&{others}"), "not signed by a trusted CA (sslrootcert)"),
        ("relay@127.0.0.1", "sslmode=verify-ca", "needs sslrootcert"),
        ("relay@127.0.0.1", "sslmode=verify-ca&sslrootcert=missing.pem", "sslrootcert=missing.pem"),
        ("relay@127.0.0.1", &format!("sslmode=verify-ca&{ours}"), ""),
        ("relay@127.0.0.1", &format!("sslmode=verify-full&{ours}"), "its certificate is for other hosts"),
        ("relay@localhost", &format!("sslmode=verify-full&{ours}"), ""),
        ("relay@localhost", "sslrootcert=system", "not signed by a trusted CA"),
        ("certified@localhost", &format!("sslmode=require&{identity}"), ""),
        ("certified@localhost", &format!("sslmode=verify-full&{ours}&{identity}"), ""),
        ("certified@localhost", "sslmode=require", "requires a valid client certificate"),
        ("certified@localhost", &format!("sslcertmode=disable&{identity}"), "requires a valid client certificate"),
        ("plain@127.0.0.1", "ssl=true", "no pg_hba.conf entry"),
        ("relay@127.0.0.1", "channel_binding=require&require_auth=scram-sha-256", ""),
        ("relay@127.0.0.1", "channel_binding=require&ssl_max_protocol_version=TLSv1.2", ""),
        ("plain@127.0.0.1", "channel_binding=require", "did not use channel binding"),
        ("plain@127.0.0.1", "require_auth=scram-sha-256", "its authentication method is none"),
        ("relay@db.invalid", &format!("hostaddr=127.0.0.1&sslmode=verify-full&{ours}"), "is for other hosts"),
    ] {
        check(login, query, PASSWORD, &[], error)?;
    }

    let file = postgres.directory().join("password").display().to_string();
    fs::write(&file, format!("\u{feff}{PASSWORD}\r\n"))?;
    check("relay@127.0.0.1", "", "s3cret-wrong", &["--password-file", &file], "")?;
    check("relay@127.0.0.1", "", "", &["--password-file", PASSWORD], "read the password file")?;
    check("relay@127.0.0.1", "", "s3cret-wrong", &[], "password authentication failed")?;
    check("relay@127.0.0.1", "", "", &[], "set PGPASSWORD")?;
    check("relay:s3cret%2Fword@127.0.0.1", "", "", &[], "")?;
    check("relay:s3cret/word@127.0.0.1", "", "", &[], "as %2F")?;

    let home = postgres.directory();
    let directory = home.display().to_string();
    let start = |text: &str| Relay::start_with(&[("HOME", &directory), ("PGSERVICE", "shop")], text, &bootstrap, &[]);
    fs::write(home.join(".pg_service.conf"), format!("[shop]\nhost=127.0.0.1\nport={port}\ndbname=postgres\n"))?;
    fs::write(home.join(".pgpass"), format!("127.0.0.1:{port}:*:relay:{PASSWORD}\n"))?;
    fs::set_permissions(home.join(".pgpass"), Permissions::from_mode(0o640))?;
    start("user=relay")?.wait_for("must be 0600");
    fs::set_permissions(home.join(".pgpass"), Permissions::from_mode(0o600))?;
    start(&format!("user=relay host={directory}/missing,127.0.0.1"))?.wait_for("columns: ");
    start(&format!("user=relay host={directory} requirepeer=root"))?.wait_for("not the user of requirepeer");
    let read_only = "options='-c default_transaction_read_only=on'";
    start(&format!("user=relay {read_only} target_session_attrs=read-write"))?.wait_for("it is read-only");
    start("user=plain")?.wait_for("outbox-plaintext");
    fs::create_dir(home.join(".postgresql"))?;
    fs::write(home.join(".postgresql/root.crl"), "")?;
    assert!(start(&format!("user=plain {ours}"))?.end(1)?.contains("root.crl exists"));
    assert!(!Relay::start(&postgres.url(), &bootstrap, &["password=s3cret"])?.end(2)?.contains("s3cret"));

    postgres.crash()?;
    postgres.write("test.conf", b"")?;
    postgres.start()?;
    check("plain@127.0.0.1", "sslmode=require", "", &[], "it offers no TLS")
}
