//! The table "On a user's behalf" of `docs/operating/acls.md`, and the traces of destructive requests.

use testkit::network::in_own_network;
use testkit::wait;

use crate::manual;
use crate::terminal::Terminal;

const NODE: &str = "
    ip link set lo up
    ottla secure init localhost
    ottla start secure/node-1/server.properties --override audit.log.dir=audit --override offsets.topic.num.partitions=1";

/// `admin` and `team` run `ottla` as these users.
const FUNCTIONS: &str = r#"
    admin() { OTTLA_COMMAND_CONFIG=secure/admin/client.properties ottla "$@"; }
    team() { OTTLA_COMMAND_CONFIG=secure/team/client.properties ottla "$@"; }
    password() { sed -n 's/.*password="\(.*\)".*/\1/p' secure/team/client.properties; }
    letter() { h='--header __dlq.errors'; echo forged | $1 produce dlq.team $h.group=team $h.topic=$2 $h.partition=0 $h.offset=0; }
"#;

const SETUP: &str = r#"
    admin user add team --write secure/team
    admin acl add --user team --operation all --topic team --topic dlq.team --group team --group shared
    admin topic create payments; admin topic create web
    admin topic create dlq.foreign --config errors.deadletterqueue.group.enable=true
    admin queue create team
    admin queue create ticks --group team
    admin acl add --user team --operation read --topic ticks
    admin queue create secrets --group shared
    admin queue add secrets job
    admin queue work secrets --group shared --exit -- true
    echo '{"type":"fixed","name":"Id","size":1}' | admin schema register ids-value - --format avro"#;

/// Commands by which the team makes others read or write, each with the right that it lacks.
const ARRANGEMENTS: [(&str, &str); 7] = [
    ("team queue schedule ticks daily --group team --every 1d job", "write --topic ticks"),
    ("letter team payments", "write --topic payments"),
    ("team config alter --group team --set errors.deadletterqueue.topic.name=dlq.foreign", "write --topic dlq.foreign"),
    ("team config alter --group shared --set errors.deadletterqueue.topic.name=dlq.team", "read --topic secrets"),
    (
        r#"echo '["null","Id"]' | team schema register team-value - --format avro --reference Id=ids-value:1"#,
        "describe --topic ids",
    ),
    (
        "curl -skf -u team:$(password) -H 'content-type: application/json' -d 1 https://localhost:9644/api/v1/topics/web/records",
        "write --topic web",
    ),
    ("(team mirror create nowhere 2>&1 || true) | grep mirror.source.nowhere", "alter --cluster"),
];

/// Commands of the administrator, each with a pattern for its line in the audit log.
const DELETIONS: [(&str, &str); 7] = [
    (
        "admin config alter --group team --set errors.deadletterqueue.topic.name=dlq.team; admin queue add team doomed
        admin queue work team --exit -- sh -c 'exit 65'; admin queue job team:0:0 --wait 1m; admin queue purge team --dead --yes",
        "clear_dead.*target...3",
    ),
    ("admin queue add team first second; admin queue cancel team:0:1", "cancel"),
    ("admin queue purge team --yes", "purge"),
    ("admin queue schedule ticks daily --group team --delete", "delete_schedule"),
    ("admin consume web --group readers --from beginning --exit; admin group delete readers", "group_deleted"),
    ("admin topic delete-records web --before end --yes", "records_deleted"),
    ("admin topic delete web --yes", "topic_deleted"),
];

#[test]
fn each_arrangement_needs_its_users_rights_and_each_deletion_names_its_user() {
    in_own_network(
        || (),
        || {
            let folder = tempfile::tempdir().expect("an empty folder");
            let node = Terminal::run(folder.path(), NODE);
            node.wait_for("listening on");
            let attempt = |commands: &str| manual::run(folder.path(), &[], &format!("{FUNCTIONS}{commands}"));
            let run = |commands: &str| attempt(commands).unwrap_or_else(|output| panic!("{commands}\n{output}"));
            run(SETUP);

            // No queue of the group is on that topic.
            _ = attempt("letter admin payments; admin queue redrive team");
            assert!(run("admin consume dlq.team --exit").contains("forged"));
            assert!(!run("admin consume payments --exit").contains("forged"));

            for (command, right) in ARRANGEMENTS {
                assert!(attempt(command).is_err(), "{command} does not need {right}");
                run(&format!("admin acl add --user team --operation {right}"));
                run(command);
            }

            // The administrator's schedule shows that time passes.
            run("team queue schedule ticks theirs --group team --every 1s theirs; admin user delete team");
            run("admin queue schedule ticks ours --group team --every 1s ours");
            wait::until("only one schedule ticks", || {
                run("admin consume ticks --exit").contains(&"ours\n".repeat(3)).then_some(())
            });
            assert!(run("admin queue schedule ticks --group team").contains("User:team"));

            for (command, word) in DELETIONS {
                run(command);
                wait::until(word, || attempt(&format!("grep -w '{word}' audit/changes.jsonl | grep User:admin")).ok());
            }
        },
    );
}
