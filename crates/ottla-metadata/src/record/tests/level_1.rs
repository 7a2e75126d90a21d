//! The bytes of metadata level 1, recorded from the version that founded the first clusters: they are in the logs of its data folders.

use std::fmt::Write;

use ottla_base::PartitionEpoch;

use crate::record::*;

fn id(byte: u8) -> Uuid {
    Uuid([byte; 16])
}

fn broker_ids(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

fn partition_record(state: Partition) -> Record {
    Record::Partition(PartitionRecord { topic_id: TopicId(id(1)), partition: PartitionIndex(300), state })
}

fn partition() -> Partition {
    Partition {
        replicas: broker_ids(&[1, 2, 3]),
        directories: vec![DirectoryId(id(4)), DirectoryId(id(5)), DirectoryId(id(6))],
        isr: broker_ids(&[1]),
        elr: broker_ids(&[2]),
        last_known_elr: broker_ids(&[3]),
        leader: Some(BrokerId(1)),
        leader_epoch: LeaderEpoch(7),
        partition_epoch: PartitionEpoch(8),
        recovery_state: LeaderRecoveryState::Recovering,
        durable_acks: true,
        adding: Vec::new(),
        removing: Vec::new(),
        candidates: Vec::new(),
        unclean_epoch: None,
    }
}

fn partition_change() -> PartitionChangeRecord {
    PartitionChangeRecord {
        isr: Some(broker_ids(&[1])),
        elr: Some(broker_ids(&[2])),
        last_known_elr: Some(Vec::new()),
        leader: Some(Some(BrokerId(1))),
        recovery_state: Some(LeaderRecoveryState::Recovered),
        durable_acks: Some(false),
        ..PartitionChangeRecord::of(TopicId(id(1)), PartitionIndex(0))
    }
}

fn registration() -> Broker {
    Broker {
        broker_id: BrokerId(1),
        broker_epoch: BrokerEpoch(1_000_000),
        incarnation: Incarnation(id(2)),
        start_counter: 200,
        directories: vec![DirectoryId(id(3))],
        listeners: vec![Listener {
            name: "PLAINTEXT".to_owned(),
            host: "::1".to_owned(),
            port: 9092,
            security_protocol: None,
        }],
        rack: Some("a".to_owned()),
        fenced: true,
        features: LevelRanges::new(),
        is_dialable: false,
        deletion_defaults: None,
        shutting_down: false,
    }
}

fn broker_change(fenced: Option<bool>, directories: Option<Vec<DirectoryId>>) -> Record {
    let change = BrokerRegistrationChangeRecord::of(BrokerId(1), BrokerEpoch(5));
    Record::BrokerRegistrationChange(BrokerRegistrationChangeRecord { fenced, directories, ..change })
}

fn config(resource: ConfigResource, value: Option<&str>) -> Record {
    Record::Config(ConfigRecord { resource, name: "n".to_owned(), value: value.map(str::to_owned) })
}

/// Each record of level 1, with the bytes that it had.
fn recorded() -> Vec<(Record, &'static str)> {
    let topic = || TopicName::new("t.1").expect("a legal name");
    let leaderless =
        PartitionChangeRecord { leader: Some(None), ..PartitionChangeRecord::of(TopicId(id(1)), PartitionIndex(0)) };
    vec![
        (Record::ClusterId(ClusterIdRecord { cluster_id: id(1) }), "01 12 01 00 01*16"),
        (
            Record::FeatureLevel(FeatureLevelRecord { name: "ottla.metadata.version".to_owned(), level: 1 }),
            "01 1a 02 00 16 6f 74 74 6c 61 2e 6d 65 74 61 64 61 74 61 2e 76 65 72 73 69 6f 6e 02",
        ),
        (
            Record::RegisterBroker(registration()),
            "01 3e 03 00 02 80 89 7a 02*16 c8 01 01 03*16 01 09 50 4c 41 49 4e 54 45 58 54 03 3a 3a 31 84 47 01 01 61 01",
        ),
        (
            Record::RegisterBroker(Broker { rack: None, fenced: false, ..registration() }),
            "01 3c 03 00 02 80 89 7a 02*16 c8 01 01 03*16 01 09 50 4c 41 49 4e 54 45 58 54 03 3a 3a 31 84 47 00 00",
        ),
        (broker_change(Some(false), Some(vec![DirectoryId(id(3))])), "01 18 04 00 02 0a 01 00 01 01 03*16"),
        (broker_change(None, None), "01 06 04 00 02 0a 00 00"),
        (Record::Topic(TopicRecord { name: topic(), topic_id: TopicId(id(1)) }), "01 16 05 00 03 74 2e 31 01*16"),
        (Record::RemoveTopic(RemoveTopicRecord { topic_id: TopicId(id(1)) }), "01 12 06 00 01*16"),
        (
            partition_record(partition()),
            "01 55 07 00 01*16 d8 04 03 02 04 06 03 04*16 05*16 06*16 01 02 01 04 01 06 01 02 0e 10 01 01",
        ),
        (
            partition_record(Partition { leader: None, durable_acks: false, ..partition() }),
            "01 54 07 00 01*16 d8 04 03 02 04 06 03 04*16 05*16 06*16 01 02 01 04 01 06 00 0e 10 01 00",
        ),
        (
            Record::PartitionChange(partition_change()),
            "01 22 08 00 01*16 00 01 01 02 01 01 04 01 00 01 01 02 01 00 01 00",
        ),
        (Record::PartitionChange(leaderless), "01 1a 08 00 01*16 00 00 00 00 01 00 00 00"),
        (
            Record::PartitionChange(PartitionChangeRecord::of(TopicId(id(1)), PartitionIndex(0))),
            "01 19 08 00 01*16 00 00 00 00 00 00 00",
        ),
        (config(ConfigResource::Topic(topic()), Some("v")), "01 0c 09 00 00 03 74 2e 31 01 6e 01 01 76"),
        (config(ConfigResource::Broker(BrokerId(-1)), Some("")), "01 08 09 00 01 01 01 6e 01 00"),
        (config(ConfigResource::ClusterDefault, None), "01 06 09 00 02 01 6e 00"),
        (
            Record::ProducerIds(ProducerIdsRecord { next_producer_id: ProducerId(1 << 40) }),
            "01 08 0a 00 80 80 80 80 80 40",
        ),
    ]
}

/// The bytes as hexadecimal digits, with a run of sixteen equal bytes as `XX*16`.
fn text(bytes: &[u8]) -> String {
    let mut text = String::new();
    let mut rest = bytes;
    while let [first, ..] = rest {
        let is_run = rest.len() >= 16 && rest[..16].iter().all(|byte| byte == first);
        let (length, suffix) = if is_run { (16, "*16") } else { (1, "") };
        write!(text, "{}{first:02x}{suffix}", if text.is_empty() { "" } else { " " }).expect("a string has room");
        rest = &rest[length..];
    }
    text
}

#[test]
fn records_of_level_1_keep_their_bytes() {
    for (record, expected) in recorded() {
        let mut bytes = Vec::new();
        encode_records(std::slice::from_ref(&record), &mut bytes);
        assert_eq!(text(&bytes), expected, "{record:?}");
        assert_eq!(decode_records(&bytes), Ok(vec![record]));
    }
}
