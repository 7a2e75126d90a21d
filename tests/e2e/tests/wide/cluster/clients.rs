//! The popular client libraries on a cluster whose leaders die: producers that are in the middle of a write, and groups that read and
//! commit, go on with the next leader.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read as _, Write as _};
use std::process::{Child, Stdio};
use std::time::Duration;

use e2e::{Group, Sample, read, record_lines};
use rdkafka::Offset;
use testkit::{ClientProgram, ClusterPlan, requests, wait};

const TOPIC: &str = "orders";

const PROGRAMS: [ClientProgram; 6] = [
    ClientProgram::ConfluentKafka,
    ClientProgram::ConfluentKafkaOfDebian,
    ClientProgram::Java,
    ClientProgram::FranzGo,
    ClientProgram::KafkaPython,
    ClientProgram::Kafkajs,
];

/// The libraries that write no record twice when a leader dies, with the settings of their programs.
const IDEMPOTENT: [ClientProgram; 3] = [ClientProgram::ConfluentKafka, ClientProgram::Java, ClientProgram::FranzGo];

const KILLS: usize = 3;
const RECORDS: usize = 40;

/// The time that producers have to send something to a leader that does not answer. It is shorter than the session of a broker.
const SENDING: Duration = Duration::from_secs(1);

/// The time in which a group catches up. kafkajs retries a dead coordinator for about 10 s, pauses for as long, and joins as a new
/// member, which waits for the old one's session of 20 s. Only then does it commit its backlog, record by record.
const CATCHING_UP: Duration = Duration::from_secs(120);

/// A program that waits for the end of its input, and then writes all of it.
struct Producer {
    program: ClientProgram,
    child: Child,
}

impl Producer {
    fn start(program: ClientProgram, bootstrap: &str, values: &[String]) -> Self {
        let sample = |value: &String| Sample {
            key: None,
            value: Some(value.clone().into_bytes()),
            headers: Vec::new(),
            timestamp: Some(1_700_000_000_000),
        };
        let lines = record_lines(&values.iter().map(sample).collect::<Vec<_>>());
        let arguments = ["produce", bootstrap, &format!("{TOPIC}=none")];
        let mut child = program.spawn(&arguments, Stdio::null(), Stdio::piped()).expect("the program starts");
        child.stdin.as_mut().expect("a pipe").write_all(lines.as_bytes()).expect("it reads its input");
        Self { program, child }
    }

    fn assert_success(mut self) {
        let name = self.program.name();
        let status = wait::until(&format!("{name} ends"), || self.child.try_wait().expect("a child can be asked"));
        let mut words = String::new();
        self.child.stderr.take().expect("a pipe").read_to_string(&mut words).expect("it writes UTF-8");
        assert!(status.success(), "{name}: {status}\n{words}");
    }
}

impl Drop for Producer {
    fn drop(&mut self) {
        // It may have ended by itself; then there is nothing to kill.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The value of a record: the library, the kill, and the record's number.
fn value(program: ClientProgram, kill: usize, number: usize) -> String {
    format!("{} {kill} {number:04}", program.name())
}

#[test]
fn every_library_goes_on_with_the_next_leader() {
    let mut cluster = ClusterPlan::combined(3).start().expect("the cluster starts");
    let bootstrap = cluster.bootstrap();
    let mut client = cluster.node(1).client().expect("it listens");
    requests::make_replicated_topic(&mut client, TOPIC, 1, 3, &[("min.insync.replicas", "2"), ("retention.ms", "-1")]);
    let mut groups = PROGRAMS.map(|program| Group::new(program, &bootstrap, program.name(), TOPIC));
    groups.iter_mut().for_each(|group| group.join("member"));
    groups.iter_mut().for_each(|group| drop(group.wait_until_shared(&["member"], 1)));

    for kill in 0..KILLS {
        cluster.wait_until_in_sync(TOPIC);
        let mut producers: Vec<Producer> = PROGRAMS
            .iter()
            .map(|program| {
                let values: Vec<_> = (0..RECORDS).map(|number| value(*program, kill, number)).collect();
                Producer::start(*program, &bootstrap, &values)
            })
            .collect();
        let leader = cluster.leader(TOPIC, 0);
        cluster.node(leader).pause().expect("it runs");
        producers.iter_mut().for_each(|producer| drop(producer.child.stdin.take()));
        wait::observe(SENDING, || None::<()>);
        cluster.node(leader).kill().expect("it ran until it was killed");
        let killed = wait::now();
        producers.into_iter().for_each(Producer::assert_success);
        println!(
            "after kill {kill}, of node {leader}, all records were acknowledged within {:?}",
            wait::now() - killed
        );
        cluster.node(leader).start().expect("it starts again");
    }

    let restarted = wait::now();
    let end = wait::until("the end of the topic is known", || {
        let leader = cluster.leader(TOPIC, 0);
        let mut client = cluster.node(leader).client().ok()?;
        let response = client.call(requests::LIST_OFFSETS_VERSION, &requests::list_offsets(TOPIC, 0, -1)).ok()?;
        let partition = &response.topics[0].partitions[0];
        (partition.error_code == 0).then_some(partition.offset)
    });
    for (program, group) in PROGRAMS.iter().zip(&mut groups) {
        group.wait_until_committed_within(&BTreeMap::from([(0, end)]), CATCHING_UP);
        println!("{} has committed all within {:?}", program.name(), wait::now() - restarted);
        let read: BTreeSet<i64> = group.read().into_iter().map(|(_, offset)| offset).collect();
        assert!(read.into_iter().eq(0..end), "{} has read every record", program.name());
    }

    let samples = read(&bootstrap, TOPIC, 0, Offset::Beginning, usize::try_from(end).expect("not negative"));
    let found: Vec<String> =
        samples.into_iter().map(|sample| String::from_utf8(sample.value.expect("a value")).expect("UTF-8")).collect();
    for program in PROGRAMS {
        let is_its = |value: &&String| value.split(' ').next() == Some(program.name());
        let mut of_program: Vec<&String> = found.iter().filter(is_its).collect();
        if !IDEMPOTENT.contains(&program) {
            let mut seen = BTreeSet::new();
            of_program.retain(|value| seen.insert(*value));
        }
        let written = (0..KILLS).flat_map(|kill| (0..RECORDS).map(move |number| value(program, kill, number)));
        assert!(of_program.into_iter().eq(written.collect::<Vec<_>>().iter()), "records of {}", program.name());
    }
}
