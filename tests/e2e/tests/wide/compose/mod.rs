//! The image in compose files: the README's two, and Kafka's own with nothing but the image's name replaced. kcat connects
//! from the host. Of three nodes, one is killed while kcat produces and consumes.
#![expect(clippy::disallowed_methods, reason = "talks to Docker's engine and its files, outside of any simulation")]

mod engine;
mod other_images;
mod small_container;
mod stream;
mod testcontainers;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use testkit::build::workspace_dir;
use testkit::network::in_own_network;
use testkit::{Kcat, Page, wait};

use engine::{Engine, Services};
use stream::Stream;

const IMAGE: &str = "ottla";

/// The time in which clients have to go on after a node is gone. It takes them five seconds at most on two cores that do nothing else; the
/// rest is for a busy machine.
const PAUSE_MAX: Duration = Duration::from_secs(25);

/// The file that adds the schema registry to either of ours.
const WITH_REGISTRY: &str = "docker-compose.registry.yml";

/// The pages and sections that start a single node with `docker run`.
const DOCKER_RUN: [(&str, &str); 2] = [
    (include_str!("../../../../../README.md"), "In Docker"),
    (include_str!("../../../../../docs/operating/docker.md"), "# Docker"),
];

/// Compose files with three brokers.
struct Cluster {
    files: Vec<PathBuf>,
    /// The broker to kill, and the addresses of all on the host.
    victim: &'static str,
    bootstrap: &'static str,
    /// The ports of the consoles on the host.
    consoles: &'static [u16],
    /// Likewise of the schema registry.
    registries: &'static [u16],
}

fn of_kafka(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("data/compose").join(name)
}

#[test]
fn compose_files_start_nodes_that_clients_can_use() {
    in_own_network(
        || (),
        || {
            let engine = Engine::start().expect("Docker's engine runs");
            // Each of our own files builds the image if it is missing.
            serves_only_its_admin(&engine);
            if std::env::var_os("OTTLA_IMAGE").is_none() {
                engine.docker(&["image", "rm", IMAGE]).expect("the image was built");
            }
            for cluster in [
                Cluster {
                    files: vec![workspace_dir().join("docker-compose.yml"), workspace_dir().join(WITH_REGISTRY)],
                    victim: "ottla-1",
                    bootstrap: "localhost:9092,localhost:9192,localhost:9292",
                    consoles: &[9644, 9744, 9844],
                    registries: &[8081, 8181, 8281],
                },
                Cluster {
                    files: vec![of_kafka("cluster-combined-plaintext.yml")],
                    victim: "kafka-1",
                    bootstrap: "localhost:29092,localhost:39092,localhost:49092",
                    consoles: &[],
                    registries: &[],
                },
                Cluster {
                    files: vec![of_kafka("cluster-isolated-plaintext.yml")],
                    victim: "kafka-1",
                    bootstrap: "localhost:29092,localhost:39092,localhost:49092",
                    consoles: &[],
                    registries: &[],
                },
            ] {
                survives_the_loss_of_a_node(&engine, cluster);
            }
            serves_alone(&engine, of_kafka("single-node-plaintext.yml"));
            for (page, heading) in DOCKER_RUN {
                serves_localhost_as_written(&engine, page, heading);
            }
        },
    );
}

fn serves_alone(engine: &Engine, file: PathBuf) {
    let services = Services::up(engine, vec![file], IMAGE).expect("the service is healthy");
    let kcat = Kcat::new("localhost:9092");
    kcat.run(&["-P", "-t", "events"], b"one\ntwo\n").expect("kcat produces");
    let read = kcat.run_text(&["-C", "-t", "events", "-e", "-q"], b"").expect("kcat consumes");
    assert_eq!(read, "one\ntwo\n", "{}", services.logs().unwrap_or_default());
}

fn serves_localhost_as_written(engine: &Engine, page: &'static str, heading: &str) {
    let [block] = crate::manual::commands(page, heading);
    let (_, options) = block.split_once("docker run ").expect("the block runs the image");
    let options = options.split_whitespace().filter(|word| *word != "\\");
    let run = Vec::from_iter(["run", "--detach", "--name=node"].into_iter().chain(options));
    engine.docker(&run).expect("the container starts");

    let ports = engine.docker(&["port", "node"]).expect("the container runs");
    assert!(ports.lines().count() == 2 && ports.lines().all(|port| port.contains("-> 127.0.0.1:")), "{ports}");

    let topics = || crate::manual::run(&workspace_dir(), &[], "curl -fsS localhost:9644/api/v1/topics").ok();
    wait::until("the console's API responds", topics);
    Kcat::new("localhost:9092").run(&["-P", "-t", "greetings"], b"hello\n").expect("kcat produces");
    assert!(topics().is_some_and(|topics| topics.contains("greetings")));
    engine.docker(&["rm", "--force", "node"]).expect("the container ends");
}

fn serves_only_its_admin(engine: &Engine) {
    let files = vec![workspace_dir().join("docker-compose.secure.yml"), workspace_dir().join(WITH_REGISTRY)];
    let services = Services::up(engine, files, IMAGE).expect("the services are healthy");
    let folder = tempfile::tempdir().expect("an empty folder");
    let commands = "docker-compose run --rm -T init tar -cC / secure/admin | tar -x
        echo one | timeout 60 kcat -F secure/admin/librdkafka.properties -P -t events
        timeout 60 kcat -F secure/admin/librdkafka.properties -C -t events -e -q
        kcat -F secure/admin/librdkafka.properties -X sasl.password=wrong -L -m 2 || echo refused
        for port in 9644 9744 9844; do curl -sS --cacert secure/admin/ca.pem -o /dev/null https://localhost:$port/; done
        password=$(sed -n 's/^sasl.password=//p' secure/admin/librdkafka.properties)
        for user in admin nobody; do
            curl -sS --cacert secure/admin/ca.pem -u $user:$password -o /dev/null -w '%{http_code}\\n' \\
                --resolve schema-registry:8081:127.0.0.1 https://schema-registry:8081/subjects
        done";
    let output = services.shell(folder.path(), commands).unwrap_or_else(|error| format!("{error:#}"));
    assert_eq!(output, "one\nrefused\n200\n401\n", "{}", services.logs().unwrap_or_default());
}

fn survives_the_loss_of_a_node(engine: &Engine, Cluster { files, victim, bootstrap, consoles, registries }: Cluster) {
    let name = files[0].display().to_string();
    let services = Services::up(engine, files, IMAGE).unwrap_or_else(|error| panic!("{name}: {error:#}"));
    let listed = Kcat::new(bootstrap).run_text(&["-L"], b"").expect("kcat lists the brokers");
    assert!(listed.contains("\n 3 brokers:\n"), "{name}: {listed}");
    for port in consoles {
        let page = Page::get(SocketAddr::from((Ipv4Addr::LOCALHOST, *port)), "/").expect("the port is published");
        assert_eq!(page.status, 200, "{name}: {page:?}");
    }
    for port in registries {
        let page =
            Page::get(SocketAddr::from((Ipv4Addr::LOCALHOST, *port)), "/subjects").expect("the port is published");
        assert_eq!((page.status, page.body.as_str()), (200, "[]"), "{name}");
        services
            .execute(victim, "wget -q -O /dev/null http://schema-registry:8081/subjects")
            .expect("the name is known");
    }

    // Some partitions are led by the node that is killed.
    let topic =
        "/opt/kafka/bin/kafka-topics.sh --bootstrap-server localhost:19092 --create --topic events --partitions 6";
    services.execute(victim, topic).expect("Kafka's tool creates a topic");
    // A consumer ends if it asks a broker that does not know the topic yet.
    Kcat::new(bootstrap).run(&["-P", "-t", "events"], b"first\n").expect("all replicas have the topic");
    let mut stream = Stream::start(bootstrap, "events");
    let went_on = stream.passes(wait::TIMEOUT).and_then(|()| {
        services.kill(victim)?;
        let killed = wait::now();
        stream.passes(PAUSE_MAX)?;
        println!("{name}: went on {} ms after the kill", (wait::now() - killed).as_millis());
        Ok(())
    });
    if let Err(error) = went_on {
        panic!("{name}: {error:#}\n{}", services.logs().unwrap_or_default());
    }
}
