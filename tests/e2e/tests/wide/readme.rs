//! The nodes of the README, started and used word for word in an empty folder.

use std::path::Path;

use testkit::Redis;
use testkit::network::in_own_network;

use crate::terminal::Terminal;

const README: &str = include_str!("../../../../README.md");

/// The blocks of commands below `heading`.
fn commands(heading: &str) -> Vec<&'static str> {
    crate::manual::blocks(README, heading)
}

#[test]
fn one_node_and_three_work_as_written() {
    let redis_cli = Redis::program("redis-cli").expect("it is installed");
    let redis_tools = Path::new(redis_cli.get_program()).parent().expect("a program lies in a folder");
    in_own_network(
        || (),
        || {
            let folder = tempfile::tempdir().expect("an empty folder");
            let succeed = |commands: &str| {
                let mut terminal = Terminal::run(folder.path(), commands);
                assert_eq!(terminal.end(), 0, "{commands}");
                terminal
            };
            succeed("ip link set lo up");

            let [start, write_and_read] = commands("One node")[..] else { panic!("two blocks") };
            let node = Terminal::run(folder.path(), start);
            node.wait_for("listening on");
            assert!(succeed(write_and_read).output().lines().any(|line| line == "hello"));
            let [http] = commands("The console and HTTP")[..] else { panic!("one block") };
            let curl = Terminal::run(folder.path(), http);
            curl.wait_for("id: 0:3");
            assert_eq!(curl.output().matches(r#""value":"{\"n\":1}""#).count(), 2, "{}", curl.output());
            curl.interrupt();
            let [queue] = commands("A job queue")[..] else { panic!("one block") };
            let worker = Terminal::run(folder.path(), queue);
            worker.wait_for("a second later");
            worker.interrupt();
            let [schemas] = commands("Schemas")[..] else { panic!("one block") };
            assert!(succeed(schemas).output().lines().any(|line| line == r#"{"name":"Ada"}"#));
            node.interrupt();

            let [start, write_and_read] = commands("Redis Streams")[..] else { panic!("two blocks") };
            let node = Terminal::run(folder.path(), start);
            node.wait_for("listening on");
            let output = succeed(&format!("PATH=$PATH:'{}'\n{write_and_read}", redis_tools.display())).output();
            assert!(output.contains("user\ngrace\n") && output.contains(r#"{"user":"ada"}"#), "{output}");
            node.interrupt();

            assert!(succeed(&commands("Three nodes").concat()).output().contains("before\nafter\n"));
        },
    );
}
