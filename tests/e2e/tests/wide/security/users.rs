//! SCRAM users and delegation tokens, made with Kafka's own tools and with `ottla user`, before and after a crash.
#![expect(clippy::disallowed_methods, reason = "writes the files of clients, outside of any simulation")]

use std::path::Path;

use anyhow::{Result, ensure};
use testkit::{KafkaTools, Launcher, OttlaCli, free_port, wait};

/// Runs `ottla` with the options of a JAAS line.
fn ottla(port: u16, login: &str, command: &str, input: &str) -> Result<String> {
    let file = tempfile::NamedTempFile::new()?;
    let jaas = format!("org.apache.kafka.common.security.scram.ScramLoginModule required {login};");
    std::fs::write(
        &file,
        format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config={jaas}"),
    )?;
    let option = format!("--command-config={}", file.path().display());
    let words: Vec<_> = command.split(' ').chain([option.as_str()]).collect();
    OttlaCli::new(format!("127.0.0.1:{port}")).run(&words, input.as_bytes())
}

#[test]
fn users_and_tokens_follow_kafkas_rules_and_survive_a_crash() -> Result<()> {
    let (open, port, folder) = (free_port()?, free_port()?, tempfile::tempdir()?);
    let mut broker = Launcher::default()
        .listen_at(([127, 0, 0, 1], open).into())
        .setting("listeners", format!("PLAINTEXT://127.0.0.1:{open},SASL_PLAINTEXT://127.0.0.1:{port}"))
        .setting("sasl.enabled.mechanisms", "SCRAM-SHA-256")
        .setting(
            "sasl.scram.initial.users",
            "SCRAM-SHA-256=[name=admin,password=admin],SCRAM-SHA-256=[name=first,password=first]",
        )
        .setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .setting("super.users", "User:admin")
        .setting("delegation.token.secret.key", "key")
        .setting("delegation.token.expiry.check.interval.ms", 100)
        .setting("audit.log.dir", folder.path().display())
        .start()?;
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/wide/security/users");
    let java = KafkaTools::get()?.program(&sources, "Tokens")?.arg(port.to_string()).current_dir(&folder).output()?;
    ensure!(java.status.success(), "{}", String::from_utf8_lossy(&java.stderr));
    let token = std::fs::read_to_string(folder.path().join("token"))?;
    for error in ["DELEGATION_TOKEN_OWNER_MISMATCH", "DELEGATION_TOKEN_REQUEST_NOT_ALLOWED"] {
        let line = format!(r#""event":"token_refused","error":"{error}""#);
        let refusals = || std::fs::read_to_string(folder.path().join("refusals.jsonl")).ok();
        wait::until(&line, || refusals().filter(|refusals| refusals.contains(&line)));
    }

    let (old, new) = ("username=admin password=admin", "username=admin password=\"new one\"");
    assert_eq!(ottla(port, old, "user delete first bob", "")?, "deleted user first\ndeleted user bob\n");
    assert!(ottla(port, old, "user add admin", "").unwrap_err().to_string().contains("add --replace"));
    assert_eq!(
        ottla(port, old, "user add admin --replace --password-stdin", "new one\r\n")?,
        "replaced the password of user admin\n"
    );
    let added: serde_json::Value = serde_json::from_str(&ottla(port, new, "user add carol --json", "")?)?;
    broker.kill()?;
    broker.start()?;

    let users = "USER   MECHANISMS\nadmin  SCRAM-SHA-256, SCRAM-SHA-512\nalice  SCRAM-SHA-256\ncarol  SCRAM-SHA-256, SCRAM-SHA-512\n";
    assert_eq!(ottla(port, new, "user list", "")?, users);
    let logs_in = |login: &str| ottla(port, login, "topic list", "").is_ok();
    assert!(logs_in("username=alice password=alice") && logs_in(&token));
    assert!(logs_in(&format!("username=carol password={}", added["password"])));
    assert!(!logs_in(old) && !logs_in("username=first password=first"));
    ottla(port, new, "user delete alice", "")?;
    assert!(!logs_in(&token));
    Ok(())
}
