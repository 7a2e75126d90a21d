//! The commands of the guides for applications. Most run one after the other on the same node.

use std::path::Path;

use testkit::Redis;
use testkit::certificates::Authority;
use testkit::network::in_own_network_with_hosts;

use super::{Block, blocks_missing_from};
use crate::manual::{blocks, commands, run, shell_blocks};
use crate::terminal::Terminal;

const COMPACTION: &str = include_str!("../../../../../docs/using/compaction.md");
const CONSUMING: &str = include_str!("../../../../../docs/using/consuming.md");
const GROUPS: &str = include_str!("../../../../../docs/using/groups.md");
const HTTP: &str = include_str!("../../../../../docs/using/http.md");
const OUTBOX: &str = include_str!("../../../../../docs/using/outbox.md");
const PRODUCING: &str = include_str!("../../../../../docs/using/producing.md");
const QUEUES: &str = include_str!("../../../../../docs/using/queues.md");
const QUOTAS: &str = include_str!("../../../../../docs/operating/quotas.md");
const REDIS_STREAMS: &str = include_str!("../../../../../docs/using/redis-streams.md");
const RETENTION: &str = include_str!("../../../../../docs/using/retention.md");
const SCHEMAS: &str = include_str!("../../../../../docs/using/schemas.md");
const TRANSACTIONS: &str = include_str!("../../../../../docs/using/transactions.md");
const TROUBLESHOOTING: &str = include_str!("../../../../../docs/operating/troubleshooting.md");

/// Shell functions that stand in for the reader, who confirms a question, ends a consumer, worker or stream, and notices an error response.
const READER: &str = r#"
    ottla() {
        case "$*" in
            *--exit*) ;;
            consume*) set -- "$@" --exit ;;
            'queue work'*) set -- queue work --exit "${@:3}" ;;
            'group skip'* | 'schema delete'* | 'queue purge'* | 'queue delete'*) set -- "$@" --yes ;;
        esac
        command ottla "$@"
    }
    curl() {
        case $1 in
            -N) grep -m 1 '^data: .*"offset":' <(exec curl -sS --fail --max-time 60 "$@") && { kill $! || true; } ;;
            *) command curl -sS --fail "$@" ;;
        esac
    }
    redis-cli() { "$REDIS_CLI" -e "$@"; }
"#;

const WITHOUT_ORDERS: &str = "ottla topic delete orders --yes";

const RECORDS_TO_SKIP: &str = "seq 3 | ottla produce orders --partition 1; seq 3 | ottla produce orders --partition 3";

/// kcat keeps its transaction open until the shell ends.
const OPEN_TRANSACTION: &str = "
    exec 3> >(kcat -b localhost:9092 -P -t payments -X transactional.id=payments-1)
    seq 2000 >&3
    until ottla transaction list --open | grep payments-1; do sleep 0.1; done";

const GROUP_WITHOUT_ORDERS: &str = "
    ottla group reset-offsets billing --topic greetings --to beginning --execute
    ottla topic delete orders --yes";

const SCHEMA_FILES: &str = r#"
    echo '{"type":"record","name":"User","fields":[{"name":"name","type":"string"}]}' > user.avsc
    echo 'syntax = "proto3"; message Money { int64 cents = 1; }' > money.proto
    echo 'syntax = "proto3"; import "money.proto"; message Order { Money total = 1; }' > order.proto
    ottla schema register money money.proto"#;

const OLD_REGISTRY: [&str; 5] = [
    "listeners=PLAINTEXT://127.0.0.1:19092,SASL_SSL://127.0.0.1:19093",
    "admin.listeners=",
    "log.dirs=old",
    "sasl.enabled.mechanisms=SCRAM-SHA-256",
    "sasl.scram.initial.users=SCRAM-SHA-256=[name=reader,password=a-long-secret]",
];

/// The old registry first gets the schemas of the earlier sections, so that its next id is free in the new registry.
const OLD_SCHEMA: &str = r#"
    echo a-long-secret > password.txt
    ottla schema export | ottla schema import - -b 127.0.0.1:19092
    echo '"long"' | ottla schema register old - --format avro -b 127.0.0.1:19092"#;

const MAIL_PROGRAMS: &str = r"
    printf '#!/bin/sh\necho sent to $(cat)\n' | tee send-mail.py send-email
    chmod +x send-mail.py send-email";

const DEAD_JOBS: &str = "
    ottla queue delete mail
    ottla queue create mail
    seq 20 | ottla queue add mail
    ottla queue work mail --concurrency 10 -- sh -c 'exit 65'";

/// Its own test runs this whole page.
const FIRST_HOUR: &str = include_str!("../../../../../docs/using/first-hour.md");

/// The sections that need a second terminal or server. They have steps of their own, below or in the tests of the outbox.
const OTHER_SECTIONS: [(&str, &str); 4] = [
    (REDIS_STREAMS, "# Redis Streams"),
    (HTTP, "Queues"),
    (SCHEMAS, "Moving from another registry"),
    (OUTBOX, "# The outbox relay"),
];

/// The page, the heading, and the commands that prepare the section.
const SECTIONS: &[(&str, &str, &str)] = &[
    (PRODUCING, "# Producing", WITHOUT_ORDERS),
    (CONSUMING, "# Consuming", RECORDS_TO_SKIP),
    (CONSUMING, "Offsets and lag", ""),
    (CONSUMING, "Adding partitions", ""),
    (GROUPS, "# Consumer groups", ""),
    (GROUPS, "The consumer protocol", ""),
    // `exactly_once::streams` runs these commands on a real streams group.
    (GROUPS, "Streams groups", "ottla consume orders --group word-count --from beginning"),
    (TROUBLESHOOTING, "A consumer group lags", ""),
    (TROUBLESHOOTING, "Consumers do not advance", ""),
    (COMPACTION, "# Compaction", ""),
    (RETENTION, "# Retention", ""),
    (RETENTION, "Deleting records", ""),
    (TRANSACTIONS, "When consumers are stuck", OPEN_TRANSACTION),
    (HTTP, "Producing", "echo {} > order.json"),
    (HTTP, "Consuming", "seq 20 | ottla produce greetings"),
    (HTTP, "Administration", GROUP_WITHOUT_ORDERS),
    (SCHEMAS, "The command line", SCHEMA_FILES),
    (SCHEMAS, "Compatibility", ""),
    (QUEUES, "# Queues", MAIL_PROGRAMS),
    (QUEUES, "Adding jobs", ""),
    (QUEUES, "Single jobs", "seq 20 | ottla queue add mail --delay 1h"),
    (QUEUES, "Dead jobs", DEAD_JOBS),
    (QUEUES, "Order by key", WITHOUT_ORDERS),
    (QUEUES, "Operating", ""),
    (QUOTAS, "# Quotas", ""),
];

#[test]
fn the_commands_of_the_guides_succeed() {
    let redis_cli = Redis::program("redis-cli").expect("it is installed");
    let redis_cli = redis_cli.get_program().to_str().expect("the path is UTF-8");
    let test = |hosts: &Path| {
        let directory = tempfile::tempdir().expect("an empty directory");
        let variables = [("REDIS_CLI", redis_cli), ("HOSTS", hosts.to_str().expect("the path is UTF-8"))];
        let succeed = |script: &str| {
            let outcome = run(directory.path(), &variables, &format!("{READER}{script}"));
            outcome.unwrap_or_else(|output| panic!("{script}\n{output}"))
        };
        succeed(r#"printf '127.0.0.1 localhost broker old-registry\n::1 localhost\n' > "$HOSTS""#);

        let [streams] = commands(REDIS_STREAMS, "# Redis Streams");
        let (start, write_and_read) = streams.split_once('\n').expect("the first line starts the node");
        let node = Terminal::run(directory.path(), start);
        node.wait_for("listening on");
        let output = succeed(write_and_read);
        assert!(output.contains(r#""item":"tea""#), "{output}");

        for &(page, heading, set_up) in SECTIONS {
            succeed(&format!("{set_up}\n{}", blocks(page, heading).concat()));
        }

        let [add_and_take, work] = commands(HTTP, "Queues");
        let taken = succeed(&format!("ottla queue create emails\n{add_and_take}"));
        assert!(taken.contains(r#""value":"ada@example.com""#), "{taken}");

        let worker = Terminal::run(directory.path(), work);
        let ended = succeed("ottla queue job $(ottla queue add emails eve@example.com --ids) --wait 60s");
        assert!(ended.contains("completed"), "{ended}");
        worker.wait_for("sent to eve@example.com");
        worker.interrupt();

        let authority = Authority::new();
        let _old_registry = start_old_registry(directory.path(), &authority);
        let [import] = commands(SCHEMAS, "Moving from another registry");
        let imported = succeed(&format!("export SSL_CERT_FILE={}\n{OLD_SCHEMA}\n{import}", authority.path().display()));
        assert!(imported.contains(": 1 imported"), "{imported}");
        node.interrupt();
    };
    in_own_network_with_hosts(|| (), test);
}

/// Starts a second node, whose registry has TLS and the user `reader`.
fn start_old_registry(directory: &Path, authority: &Authority) -> Terminal {
    let mut settings = authority.issue_for("old", &["old-registry"], 1).settings();
    settings.extend(OLD_REGISTRY.map(str::to_owned));
    let overrides = String::from_iter(settings.iter().map(|setting| format!(" --override '{setting}'")));

    let node = Terminal::run(directory, &format!("ottla start --registry=127.0.0.1:8081{overrides}"));
    node.wait_for("listening on");
    node
}

#[test]
fn every_command_of_the_guides_for_applications_is_run() {
    let missing = blocks_missing_from(&run_blocks(), "docs/using");
    assert!(missing.is_empty(), "add the sections of these commands to SECTIONS:\n{}", missing.concat());
}

/// The blocks that the tests of the guides for applications run. A few are in pages for operators.
pub(super) fn run_blocks() -> Vec<Block> {
    let sections = SECTIONS.iter().map(|&(page, heading, _)| (page, heading)).chain(OTHER_SECTIONS);
    let first_hour = shell_blocks(FIRST_HOUR).into_iter().map(|commands| Block { page: FIRST_HOUR, commands });
    sections.flat_map(|(page, heading)| Block::all_in(page, heading)).chain(first_hour).collect()
}
