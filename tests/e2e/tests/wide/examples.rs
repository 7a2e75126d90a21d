//! The examples of several programs, run with the commands of their READMEs. They use the default ports, so each has a network of its own.
#![expect(clippy::disallowed_methods, reason = "copies an example as a newcomer does, outside of any simulation")]

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context as _, Result};
use tempfile::TempDir;
use testkit::network::in_own_network;
use testkit::{Redis, Resp, RespClient, typed_python, wait};

use crate::manual;
use crate::terminal::Terminal;

/// A copy of an example, with its packages installed.
struct Example {
    folder: TempDir,
    /// The README's commands before its services start.
    setup: String,
    /// The README's commands that each need a terminal.
    services: Vec<String>,
}

impl Example {
    fn copy(name: &str) -> Result<Example> {
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples").join(name);
        let readme = std::fs::read_to_string(source.join("README.md"))?;
        let mut blocks = readme.split("```").filter_map(|block| block.strip_prefix("sh\n"));
        assert_eq!(blocks.next(), Some("python3 -m venv venv && venv/bin/pip install -r requirements.txt\n"));
        let setup = blocks.next().context("the README has commands")?.to_owned();
        let services = blocks.flat_map(str::lines).map(str::to_owned).collect();
        let example = Example { folder: tempfile::tempdir()?, setup, services };
        example.run(&format!("cp '{}'/*.py . && ln -s '{}' venv", source.display(), typed_python()?.display()));
        Ok(example)
    }

    fn start(&self, command: &str) -> Terminal {
        Terminal::run(self.folder.path(), command)
    }

    fn start_node(&self, command: &str) -> Terminal {
        let node = self.start(command);
        node.wait_for("listening on");
        node
    }

    fn start_services<const N: usize>(&self) -> [Terminal; N] {
        assert_eq!(self.services.len(), N);
        std::array::from_fn(|index| self.start(&self.services[index]))
    }

    #[track_caller]
    fn run(&self, commands: &str) -> String {
        self.try_run(commands).unwrap_or_else(|output| panic!("{commands}\n{output}"))
    }

    fn try_run(&self, commands: &str) -> Result<String, String> {
        manual::run(self.folder.path(), &[], commands)
    }
}

fn with_example(name: &str, test: impl FnOnce(&Example) -> Result<()>) {
    let install = || typed_python().and_then(|_| Redis::program("redis-server")).map(drop).expect("they are installed");
    in_own_network(install, || {
        let example = Example::copy(name).expect("the example is complete");
        example.run("ip link set lo up");
        test(&example).expect("the example works");
    });
}

fn connect(port: u16) -> RespClient {
    wait::until("the port is open", || RespClient::connect(SocketAddr::from(([127, 0, 0, 1], port))).ok())
}

#[test]
fn an_event_fans_out_to_a_consumer_group_a_redis_group_and_a_queue() {
    with_example("fan-out", |example| {
        let _node = example.start_node("ottla start --redis");
        example.run(&example.setup);
        // A CRM service has taken the event a minute ago, and died.
        let mut redis = connect(6379);
        redis.run("XGROUP CREATE user.created crm 0")?;
        let id = redis.run("XREADGROUP GROUP crm dead STREAMS user.created >")?.entries_read()?[0].id;
        redis.run(&format!("XCLAIM user.created crm dead 0 {id} IDLE 60000"))?;

        let [billing, crm, email] = example.start_services();
        billing.wait_for("opened an account for user 42");
        crm.wait_for("saved user 42 as user@example.com");
        email.wait_for("welcomed user 42 at user@example.com");

        // While billing is down come a duplicate, a malformed event, and an event by Kafka's protocol.
        billing.interrupt();
        example.run(&example.setup);
        example.run(r#"printf '%s\n' oops '{"user_id": 43, "email": "new@example.com"}' | ottla produce user.created"#);
        crm.wait_for("saved user 43 as new@example.com");
        email.wait_for("welcomed user 43 at new@example.com");
        let billing = example.start(&example.services[0]);
        billing.wait_for("opened an account for user 43");
        assert!(billing.output().contains("skipped the malformed event at offset 2"));
        assert!(!billing.output().contains("user 42"));

        assert_eq!(example.run("ottla consume dlq.email -n1"), "oops\n");
        let mut pending = || redis.run("XPENDING user.created crm").ok()?.items().ok()?[0].integer().ok();
        wait::until("only the malformed event is pending", || (pending() == Some(1)).then_some(()));
        Ok(())
    });
}

#[test]
fn a_saga_ships_one_order_refunds_another_and_ignores_duplicates() {
    with_example("saga", |example| {
        let _node = example.start_node("ottla");
        let story = |events: &Terminal, order: &str| {
            let parsed =
                events.output().lines().filter_map(|line| line.parse().ok()).collect::<Vec<serde_json::Value>>();
            let of_order = parsed.iter().filter(|event| event["order_id"] == order && event["quantity"].is_u64());
            of_order.filter_map(|event| event["type"].as_str()).collect::<Vec<_>>().join(" ")
        };
        let effects = [
            "inventory: lacks 9 for order B",
            "inventory: reserved 2 for order A",
            "payment: charged order A",
            "payment: charged order B",
            "payment: refunded order B",
            "shipping: shipped order A",
        ];
        // In the second round, restarted services get both orders again.
        for (round, effects) in [(1, &effects[..]), (2, &[])] {
            example.run(&example.setup);
            let [payment, inventory, shipping, events] = example.start_services();
            for (order, steps) in [
                ("A", "order.placed payment.charged inventory.reserved order.shipped"),
                ("B", "order.placed payment.charged inventory.reserve.failed payment.refunded"),
            ] {
                let expected = vec![steps; round].join(" ");
                wait::until(&expected, || (story(&events, order) == expected).then_some(()));
            }
            // A service that has skipped these malformed ones is done with the orders, so Ctrl-C makes it repeat no step.
            example.run(&example.setup.replace(r#""quantity": "#, r#""quantity": -"#));
            for service in [&payment, &inventory, &shipping] {
                wait::until("both are skipped", || (service.output().matches("skipped").count() >= 2).then_some(()));
            }

            let output = [&payment, &inventory, &shipping].map(Terminal::output).concat();
            let is_effect = |line: &&str| line.ends_with("order A") || line.ends_with("order B");
            let mut printed: Vec<&str> = output.lines().filter(is_effect).collect();
            printed.sort_unstable();
            assert_eq!(printed, effects);
            [payment, inventory, shipping].into_iter().for_each(Terminal::interrupt);
        }
        Ok(())
    });
}

#[test]
fn streams_move_from_redis_with_ids_groups_and_pending_entries() {
    with_example("from-redis", |example| {
        let server = Redis::program("redis-server")?;
        let _redis = example.start(&format!("{:?} --bind 127.0.0.1 --save ''", server.get_program()));
        let _node = example.start_node("ottla start --redis=6380");
        let (mut source, mut target) = (connect(6379), connect(6380));
        // There are more entries, and more pending ones, than a page of the script.
        let mut ids = Vec::new();
        for user in 0..1200 {
            ids.push(source.run(&format!("XADD user.created * user_id {user}"))?.id()?);
        }
        source.call([&b"XADD"[..], b"user.created", b"*", b"twice", b"\xff", b"twice", b""])?.ok()?;
        let deleted = source.run("XADD user.created * user_id last")?.id()?;
        for line in [
            &format!("XDEL user.created {} {deleted}", ids[1100]),
            "XGROUP CREATE user.created late $",
            "XGROUP CREATE user.created email-service 0",
            "XREADGROUP GROUP email-service one COUNT 700 STREAMS user.created >",
            &format!("XACK user.created email-service {}", ids[0]),
            &format!("XCLAIM user.created email-service two 0 {}", ids[1]),
            "XADD empty MAXLEN 0 7-7 a b",
        ] {
            source.run(line)?;
        }

        assert_eq!(example.run(&example.setup), "user.created: copied 1200 entries and 2 groups\n");
        example.run(&example.setup.replace("user.created", "empty"));
        assert!(example.try_run(&example.setup).is_err_and(|output| output.contains("has this stream already")));
        for line in [
            "XRANGE user.created - +",
            "XPENDING user.created email-service",
            "XREADGROUP GROUP email-service one COUNT 1 STREAMS user.created >",
            "XREADGROUP GROUP late one STREAMS user.created >",
        ] {
            assert_eq!(target.run(line)?, source.run(line)?, "{line}");
        }
        let claimed = target.run("XPENDING user.created email-service - + 9 two")?;
        assert_eq!(claimed.items()?[0].items()?[3], Resp::Integer(2));
        assert_eq!(target.run("XINFO STREAM empty")?.get("last-generated-id")?.text()?, "7-7");

        // The service reads on, up to an entry that was added here, and then changes to a Kafka client.
        let last = target.run("XADD user.created * user_id read")?.id()?;
        target.run("XREADGROUP GROUP email-service one NOACK STREAMS user.created >")?;
        target.run("XADD user.created * user_id unread")?;
        let page = include_str!("../../../../docs/which-one-when.md");
        let [switch] = manual::commands(page, "From Redis Streams to Ottla");
        manual::run(example.folder.path(), &[("LAST_DELIVERED_ID", &last.to_string())], switch).expect("it is reset");
        assert_eq!(
            example.run("ottla consume user.created --group email-service --exit"),
            "{\"user_id\":\"unread\"}\n"
        );
        Ok(())
    });
}
