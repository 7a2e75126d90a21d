//! Health checks, init scripts and volumes that were written for the Kafka images of Apache, Confluent and Bitnami.

use std::process::Command;

use testkit::network::in_own_network;

use super::IMAGE;
use super::engine::Engine;

const START: &str = "start() { docker rm -f node; docker run -d --name node \"$@\" ottla; docker exec node cub kafka-ready -b localhost:9092 1 60; }";

const SCRIPTS: [&str; 9] = [
    // Health checks pass, and can fail.
    r#"start -v data:/bitnami/kafka
    for check in 'nc -z localhost' 'timeout 5 nc -vz -w 2 localhost' 'f() { : >/dev/tcp/localhost/$1; }; f'; do
        docker exec node sh -c "$check 9092"
        if docker exec node sh -c "$check 9"; then exit 1; fi
    done"#,
    r#"docker exec node /usr/bin/env bash -ec 'tools=(/usr/bin/kafka-topics /opt/bitnami/kafka/bin/kafka-topics.sh)
    for n in {0..1}; do ${tools[n]} --bootstrap-server localhost:9092 --create --topic t$n; done'"#,
    // The topics are in the volume, also beside a new one at the image's own path.
    "start -v data:/bitnami/kafka -v empty:/var/lib/kafka/data; docker exec node ottla topic describe t1",
    // They are found when the volume moves, and named when a setting leaves them behind.
    "start -v data:/var/lib/kafka/data; docker exec node ottla topic describe t1
    start -v data:/kafka -v empty:/bitnami/kafka; docker exec node ottla topic describe t1
    start -v data:/kafka -e KAFKA_LOG_DIRS=/tmp/other; docker logs node 2>&1 | grep '/kafka/ottla has a node'",
    // A node that has data stays with it.
    "start -v own:/var/lib/kafka/data; docker exec node ottla topic create kept
    start -v own:/var/lib/kafka/data -v data:/bitnami/kafka; docker exec node ottla topic describe kept
    docker logs node 2>&1 | grep 'the volume at /bitnami/kafka is not used'",
    "docker run --rm -v old:/bitnami/kafka ottla touch /bitnami/kafka/data/meta.properties
    start -v old:/bitnami/kafka; docker logs node 2>&1 | grep 'kept but not served'",
    // A node does not start beside a volume that it cannot use, or a file that it would not read.
    "docker run --rm -v unwritable:/bitnami/kafka:ro ottla 2>&1 | grep 'ottla: the volume at /bitnami/kafka'",
    "docker run --rm -u 0 -v files:/files ottla touch /files/server.properties
    docker run --rm -v files:/opt/bitnami/kafka/config ottla 2>&1 | grep 'ottla: .*server.properties is not read'",
    // Without a volume, the data is in an anonymous one.
    "start; docker exec node ottla topic create anonymous; docker stop node
    docker run --rm --volumes-from node ottla ls /var/lib/kafka/data/anonymous-0",
];

#[test]
fn their_scripts_run_and_their_volumes_are_used_or_rejected() {
    in_own_network(
        || (),
        || {
            let engine = Engine::with_image(IMAGE).expect("Docker's engine runs");
            for script in SCRIPTS {
                let outcome = engine.run(Command::new("sh").args(["-exc", &format!("{START}\n{script}")]));
                assert!(outcome.is_ok(), "{outcome:?}");
            }
        },
    );
}
