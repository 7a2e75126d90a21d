//! A right that is revoked in the source is revoked in the copy.

use anyhow::Result;
use serde_json::Value;
use testkit::Launcher;

use super::SETTINGS;
use super::operator::Operator;

const BEFORE: &str = r#"
    echo one | original produce moved
    echo one | original produce payroll
    for user in both early late; do original acl add --user $user --operation read --topic payroll; done
    original acl add --user mover --operation read --topic moved --group readers
    original acl add --user idle --operation read --group idlers
    copy acl add --user own --operation read --topic payroll
    copy mirror create old --acls"#;

const REVOCATIONS: &str = r#"
    copy acl add --user both --operation read --topic payroll
    copy mirror failover old --topic moved --yes
    copy consume moved --group readers --from beginning --max-messages 1
    for user in both early mover idle; do original acl delete --user $user --yes; done"#;

#[test]
fn revoked_acls_go_unless_the_operator_or_a_promoted_topic_needs_them() -> Result<()> {
    let source = Launcher::default().settings(SETTINGS).start()?;
    let copy = Launcher::default().settings(SETTINGS);
    let copy = copy.setting("mirror.source.old.bootstrap.servers", source.bootstrap()).start()?;
    let operator = Operator::new(&source.bootstrap(), &copy.bootstrap());
    operator.run(BEFORE);
    operator.wait_for("old", |mirror| mirror["lag"] == 0 && users(&operator).len() == 7);

    operator.run(REVOCATIONS);
    operator.wait_for("old", |mirror| mirror["extra_acls"]["count"] == 4 && users(&operator).len() == 5);
    assert_eq!(users(&operator), ["both", "late", "mover", "mover", "own"]);
    let described = operator.run("copy mirror describe old");
    assert!(described.contains("ALLOW User:own from * to READ TOPIC payroll"), "{described}");

    operator.run("original acl delete --user late --yes; copy mirror failover old --yes");
    assert_eq!(users(&operator), ["both", "mover", "mover", "own"]);
    Ok(())
}

/// The user of each ACL in the copy, sorted.
fn users(operator: &Operator) -> Vec<String> {
    let user = |acl: &Value| acl["principal"].as_str().expect("a principal").replace("User:", "");
    let mut users = Vec::from_iter(operator.json("copy acl list").as_array().expect("a list").iter().map(user));
    users.sort();
    users
}
