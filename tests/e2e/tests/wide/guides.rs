//! The commands of the guides that need only one node, run one after the other on the same node.

use std::path::Path;

use testkit::Redis;
use testkit::network::in_own_network_with_hosts;

use crate::manual::{blocks, commands, run};
use crate::terminal::Terminal;

const COMPACTION: &str = include_str!("../../../../docs/using/compaction.md");
const CONSUMING: &str = include_str!("../../../../docs/using/consuming.md");
const GROUPS: &str = include_str!("../../../../docs/using/groups.md");
const HTTP: &str = include_str!("../../../../docs/using/http.md");
const PRODUCING: &str = include_str!("../../../../docs/using/producing.md");
const QUOTAS: &str = include_str!("../../../../docs/operating/quotas.md");
const REDIS_STREAMS: &str = include_str!("../../../../docs/using/redis-streams.md");
const RETENTION: &str = include_str!("../../../../docs/using/retention.md");
const SCHEMAS: &str = include_str!("../../../../docs/using/schemas.md");
const TRANSACTIONS: &str = include_str!("../../../../docs/using/transactions.md");
const TROUBLESHOOTING: &str = include_str!("../../../../docs/operating/troubleshooting.md");

/// Shell functions that stand in for the reader, who confirms a question, ends a consumer, and notices an error response.
const READER: &str = r#"
    ottla() {
        case "$*" in
            *--exit*) ;;
            consume*) set -- "$@" --exit ;;
            'group skip'* | 'schema delete'*) set -- "$@" --yes ;;
        esac
        command ottla "$@"
    }
    curl() { command curl -sS --fail "$@"; }
    redis-cli() { "$REDIS_CLI" -e "$@"; }
"#;

const WITHOUT_THE_STREAM: &str = "ottla topic delete orders --yes";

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

/// The page, the heading, the commands that prepare the section, and the number of its first blocks that run.
const SECTIONS: &[(&str, &str, &str, usize)] = &[
    (PRODUCING, "# Producing", WITHOUT_THE_STREAM, 1),
    (CONSUMING, "# Consuming", RECORDS_TO_SKIP, 1),
    (CONSUMING, "Offsets and lag", "", 3),
    (CONSUMING, "Adding partitions", "", 1),
    (GROUPS, "# Consumer groups", "", 1),
    (GROUPS, "The consumer protocol", "", 1),
    (TROUBLESHOOTING, "A consumer group lags", "", 1),
    (TROUBLESHOOTING, "Consumers do not advance", "", 1),
    (COMPACTION, "# Compaction", "", 1),
    (RETENTION, "# Retention", "", 1),
    (RETENTION, "Deleting records", "", 1),
    (TRANSACTIONS, "When consumers are stuck", OPEN_TRANSACTION, 1),
    (HTTP, "Producing", "echo {} > order.json", 3),
    (HTTP, "Consuming", "seq 20 | ottla produce greetings", 1),
    (HTTP, "Administration", GROUP_WITHOUT_ORDERS, 1),
    (SCHEMAS, "The command line", SCHEMA_FILES, 1),
    (SCHEMAS, "Compatibility", "", 1),
    (QUOTAS, "# Quotas", "", 1),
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
        succeed(r#"printf '127.0.0.1 localhost broker\n::1 localhost\n' > "$HOSTS""#);

        let [streams] = commands(REDIS_STREAMS, "# Redis Streams");
        let (start, write_and_read) = streams.split_once('\n').expect("the first line starts the node");
        let node = Terminal::run(directory.path(), start);
        node.wait_for("listening on");
        let output = succeed(write_and_read);
        assert!(output.contains(r#""item":"tea""#), "{output}");

        for &(page, heading, set_up, count) in SECTIONS {
            succeed(&format!("{set_up}\n{}", blocks(page, heading)[..count].concat()));
        }
        node.interrupt();
    };
    in_own_network_with_hosts(|| (), test);
}
