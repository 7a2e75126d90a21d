//! The relay's guide and `examples/outbox`, run with their own commands.
#![expect(clippy::disallowed_methods, reason = "copies an example as a newcomer does, outside of any simulation")]

use std::path::Path;

use anyhow::Result;
use testkit::{Broker, typed_python};

use super::postgres::Postgres;
use super::records;
use super::relay::node;
use crate::manual;
use crate::terminal::Terminal;

const GUIDE: &str = include_str!("../../../../../docs/using/outbox.md");

#[test]
fn the_guides_first_row_becomes_a_record() -> Result<()> {
    let [start] = manual::commands(GUIDE, "# The outbox relay");
    let transaction = GUIDE.split("```").find_map(|block| block.strip_prefix("sql\n")).expect("the guide has SQL");
    let (directory, postgres, broker) = (tempfile::tempdir()?, Postgres::start_default()?, node().start()?);
    let environment = environment(directory.path(), &postgres, &broker)?;
    let run = |commands: &str| manual::run(directory.path(), &[], &format!("{environment}{commands}"));
    run("createdb shop; psql shop -c 'CREATE TABLE users (id int, email text)'; ottla topic create user.changed")
        .expect("the setup works");

    let relay = Terminal::run(directory.path(), &format!("{environment}{start}"));
    relay.wait_for("publishing");
    run(&format!("psql shop -v ON_ERROR_STOP=1 <<'END'\n{transaction}END")).expect("the transaction commits");

    let consumer =
        Terminal::run(directory.path(), &format!("{environment}ottla consume user.changed --from beginning"));
    consumer.wait_for(r#"{"user_id": 42}"#);
    Ok(())
}

#[test]
fn a_sign_up_has_an_event_if_and_only_if_it_commits() -> Result<()> {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/outbox");
    let [_, setup, terminals] =
        manual::commands(include_str!("../../../../../examples/outbox/README.md"), "# A sign-up");
    let directory = tempfile::tempdir()?;
    std::os::unix::fs::symlink(typed_python()?, directory.path().join("venv"))?;
    std::fs::copy(source.join("signup.py"), directory.path().join("signup.py"))?;
    let (postgres, mut broker) = (Postgres::start_default()?, node().start()?);
    let environment = environment(directory.path(), &postgres, &broker)?;
    let run = |commands: &str| manual::run(directory.path(), &[], &format!("{environment}{commands}"));
    let sign_up = |email: &str| run(&setup.lines().last().unwrap_or_default().replace("user@example.com", email));

    assert!(run(setup).expect("the setup works").ends_with("signed up user 1\n"));
    let terminals =
        Vec::from_iter(terminals.lines().map(|line| Terminal::run(directory.path(), &format!("{environment}{line}"))));
    terminals[1].wait_for(r#"{"email": "user@example.com", "user_id": 1}"#);
    for rejected in ["nowhere", "user@example.com"] {
        assert!(sign_up(rejected).is_err_and(|output| output.contains("not signed up")));
    }
    broker.stop()?;
    assert_eq!(sign_up("new@example.com").as_deref(), Ok("signed up user 4\n"));
    broker.start()?;
    terminals[1].wait_for(r#"{"email": "new@example.com", "user_id": 4}"#);

    let mut keys =
        Vec::from_iter(records::all(&broker.bootstrap(), "user.created")?.into_iter().flat_map(|record| record.key));
    keys.dedup();
    assert_eq!(keys, [b"1", b"4"]);
    Ok(())
}

/// A line of shell with which the commands in `directory` find both servers.
fn environment(directory: &Path, postgres: &Postgres, broker: &Broker) -> Result<String> {
    std::fs::write(directory.join("client.properties"), format!("bootstrap.servers={}\n", broker.bootstrap()))?;
    let (programs, port) = (postgres.programs.display(), postgres.port);
    Ok(format!(
        "export PATH='{programs}':$PATH PGHOST=127.0.0.1 PGPORT={port} PGUSER=postgres OTTLA_COMMAND_CONFIG=client.properties\n"
    ))
}
