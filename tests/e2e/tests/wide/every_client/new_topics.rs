//! The first records of a topic that does not exist. Kafka has the client ask again, and Ottla answers once the topic is there.

use e2e::{Target, assert_same, read, record_lines, samples};
use ottla_base::{Clock, SystemClock};
use rdkafka::Offset;
use testkit::ClientProgram;

/// The libraries whose producers have topics created by default. franz-go's does not.
const PROGRAMS: [ClientProgram; 6] = [
    ClientProgram::ConfluentKafka,
    ClientProgram::ConfluentKafkaOfDebian,
    ClientProgram::KafkaPython,
    ClientProgram::Kafkajs,
    ClientProgram::Sarama,
    ClientProgram::Java,
];

#[test]
fn producers_write_to_a_topic_that_their_metadata_request_creates() {
    let target = Target::start();
    let mut records = samples()[..1].to_vec();
    records[0].headers.clear();
    // Retention would delete a record with the sample's time.
    records[0].timestamp = Some(SystemClock::new().wall().0);
    for program in PROGRAMS {
        let topic = target.unused_topic_name(program.name());
        let arguments = ["produce", target.bootstrap(), &format!("{topic}=none")];
        program.run(&arguments, record_lines(&records).as_bytes()).expect("it writes");
        assert_same(&read(target.bootstrap(), &topic, 0, Offset::Beginning, 1), &records);
    }
}
