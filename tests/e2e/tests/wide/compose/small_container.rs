//! A node in a container with 128 MB. At full size, it compacts five million records, and all its clients work for five minutes.

use std::net::{Ipv4Addr, SocketAddr};
use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use testkit::network::in_own_network;
use testkit::{Kcat, OttlaCli, Page, proof, wait};

use super::IMAGE;
use super::engine::Engine;

const BOOTSTRAP: &str = "localhost:9092";
const RUN: &str = "run -d --name small --network host -m 128000000 --memory-swap 128000000 -v data:/var/lib/kafka/data \
    -e KAFKA_LOG_CLEANER_BACKOFF_MS=500 -e KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0 ottla";

const KEYS: usize = 100_000;

#[test]
fn a_small_container_runs_all_kinds_of_work_together() {
    in_own_network(
        || (),
        || {
            let engine = Engine::with_image(IMAGE).expect("Docker's engine runs");
            let docker = |line: &str| engine.docker(&Vec::from_iter(line.split(' '))).expect("the container runs");
            docker(RUN);
            docker("exec small cub kafka-ready -b localhost:9092 1 60");

            let one_by_one = ["-P", "-t", "first", "-X", "batch.num.messages=1", "-X", "max.in.flight=1"];
            Kcat::new(BOOTSTRAP).run(&one_by_one, "small\n".repeat(1000).as_bytes()).expect("kcat produces");
            let disk_kib: u64 =
                docker("exec small du -sk /var/lib/kafka/data").split('\t').next().unwrap().parse().unwrap();
            proof::report("KiB of disk after a thousand records", disk_kib.into());
            assert!(disk_kib * 1024 <= 40_000_000, "{disk_kib} KiB");

            let outcome = work();
            assert_eq!(docker("inspect -f {{.State.Running}},{{.State.OOMKilled}} small"), "true,false\n");
            outcome.expect("all clients are served");
            assert!(metric("ottla_member_memory_limit_bytes") <= 16e6, "the node has found its limit");
        },
    );
}

fn work() -> Result<()> {
    let until = wait::now() + Duration::from_secs(if proof::is_full_size() { 300 } else { 5 });
    let rounds: [fn(usize) -> Result<()>; 4] = [produce_and_consume, compact, run_jobs, use_a_schema];
    thread::scope(|scope| {
        let clients = rounds
            .map(|round| scope.spawn(move || (0..).take_while(|n| *n == 0 || wait::now() < until).try_for_each(round)));
        clients.into_iter().try_for_each(|client| client.join().expect("it ends with a result"))
    })
}

fn produce_and_consume(round: usize) -> Result<()> {
    let (topic, records) = (format!("events-{round}"), format!("{}\n", "x".repeat(999)).repeat(20_000));
    ottla(&format!("topic create {topic} --partitions 6 --config file.delete.delay.ms=0"), "")?;
    Kcat::new(BOOTSTRAP).run(&["-P", "-t", &topic], records.as_bytes())?;
    ensure!(ottla(&format!("consume {topic} --group readers --from beginning --exit"), "")? == records);
    ottla(&format!("topic delete {topic} --yes"), "").map(drop)
}

/// All records are in one segment, so that compaction takes them at once.
fn compact(round: usize) -> Result<()> {
    let (topic, records) = (format!("table-{round}"), String::from_iter((0..KEYS).map(|key| format!("{key}:v\n"))));
    let produce = |records: &str| Kcat::new(BOOTSTRAP).run(&["-P", "-K:", "-t", &topic], records.as_bytes());
    ottla(&format!("topic create {topic} --config cleanup.policy=compact"), "")?;
    produce(&records.repeat(if proof::is_full_size() { 50 } else { 2 }))?;
    ottla(&format!("topic alter {topic} --set max.compaction.lag.ms=1"), "")?;

    let first_offset = || Kcat::new(BOOTSTRAP).run_text(&["-C", "-t", &topic, "-c", "1", "-f", "%o"], b"").ok();
    wait::until("the topic is compacted", || first_offset().filter(|offset| offset != "0"));
    ensure!(ottla(&format!("consume {topic} --from beginning --exit"), "")?.lines().count() == KEYS);
    Ok(())
}

fn run_jobs(round: usize) -> Result<()> {
    if round == 0 {
        ottla("queue create mail", "")?;
    }
    ottla("queue add mail", &"job\n".repeat(200))?;
    ottla("queue work mail --max-jobs 200 --concurrency 8 -- true", "").map(drop)
}

fn use_a_schema(round: usize) -> Result<()> {
    let schema = format!(r#"{{"type":"record","name":"R","fields":[{{"name":"f{round}","type":"int","default":0}}]}}"#);
    ottla("schema register typed-value - --format avro", &schema)?;
    ottla("produce typed --encode", &format!("{{\"f{round}\":1}}\n").repeat(1000)).map(drop)
}

fn ottla(line: &str, input: &str) -> Result<String> {
    OttlaCli::new(BOOTSTRAP).run(&Vec::from_iter(line.split(' ')), input.as_bytes())
}

fn metric(name: &str) -> f64 {
    let page = Page::get(SocketAddr::from((Ipv4Addr::LOCALHOST, 9644)), "/metrics").expect("the node responds");
    page.body.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).expect("it has the metric")
}
