//! Arbitrary records for property tests.

use ottla_base::{
    BrokerEpoch, BrokerId, DirectoryId, Generation, Incarnation, LeaderEpoch, Offset, PartitionEpoch, PartitionIndex,
    Principal, ProducerId, Timestamp, TopicId, TopicName, Uuid,
};
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use super::*;
use crate::{
    Acl, AclOperation, AclPermission, AclResourceType, Backup, Configs, CopyEnd, CopyFailure, CopyStart,
    DeletionDefaults, Ending, EntityName, LevelRange, LogStart, LogStartRecord, MirrorSpec, MirrorState,
    MirroredPartition, MirroredTopic, PatternType, Restore, RestoreBroker, RestoreScope, RootId, ScramCredential,
    ScramMechanism, Selection, SourceEpoch, TopicState,
};

/// Any record, sensible or not.
pub(crate) fn record() -> impl Strategy<Value = Record> {
    prop_oneof![
        uuid().prop_map(|cluster_id| Record::ClusterId(ClusterIdRecord { cluster_id })),
        (".*", any::<i16>()).prop_map(|(name, level)| Record::FeatureLevel(FeatureLevelRecord { name, level })),
        register_broker(),
        broker_registration_change(),
        (topic_name(), topic_id()).prop_map(|(name, topic_id)| Record::Topic(TopicRecord { name, topic_id })),
        topic_id().prop_map(|topic_id| Record::RemoveTopic(RemoveTopicRecord { topic_id })),
        partition(),
        partition_change(),
        (resource(), ".*", option::of(".*")).prop_map(|(resource, name, value)| Record::Config(ConfigRecord {
            resource,
            name,
            value
        })),
        (uuid(), any::<i64>()).prop_map(|(term_id, n)| Record::Term(TermRecord { term_id, after: Offset(n) })),
        any::<i64>().prop_map(|n| Record::ProducerIds(ProducerIdsRecord { next_producer_id: ProducerId(n) })),
        (uuid(), any::<[u8; 32]>(), vec(uuid().prop_map(Generation), 0..3)).prop_map(
            |(generation, secret, earlier)| {
                let (generation, secret) = (Generation(generation), ClusterSecret(secret));
                Record::Generation(GenerationRecord { generation, secret, earlier })
            }
        ),
        acl().prop_map(Record::Acl),
        acl().prop_map(Record::RemoveAcl),
        register_controller(),
        client_quota(),
        broker().prop_map(|controller_id| Record::UnregisterController(UnregisterControllerRecord { controller_id })),
        broker().prop_map(|broker_id| Record::UnregisterBroker(UnregisterBrokerRecord { broker_id })),
        (topic_id(), option::of(any::<i16>())).prop_map(|(topic_id, replication_factor)| {
            Record::WantedReplicas(WantedReplicasRecord { topic_id, replication_factor })
        }),
        credential(),
        mirror_record(),
        backup().prop_map(|backup| Record::Backup(backup.into())),
        log_start(),
        (uuid(), acl(), any::<bool>()).prop_map(|(mirror_id, acl, is_set)| Record::AclMark(AclMarkRecord {
            mirror_id,
            acl,
            is_set
        })),
        any::<(bool, bool, Vec<u8>)>().prop_map(|(is_first, is_last, bytes)| {
            Record::Fragment(crate::FragmentRecord { is_first, is_last, bytes: bytes.into() })
        }),
    ]
}

fn log_start() -> impl Strategy<Value = Record> {
    (topic_id(), any::<i32>(), option::of(any::<(i64, i32)>())).prop_map(|(topic_id, partition, start)| {
        let start = start.map(|(offset, epoch)| LogStart { offset: Offset(offset), leader_epoch: LeaderEpoch(epoch) });
        Record::LogStart(LogStartRecord { topic_id, partition: PartitionIndex(partition), start })
    })
}

fn backup() -> impl Strategy<Value = Backup> {
    let root = || (0..=i64::MAX.unsigned_abs(), uuid()).prop_map(|(number, id)| RootId { number, id });
    let time = || any::<i64>().prop_map(Timestamp);
    let scope = prop_oneof![
        (any::<bool>(), option::of(topic_name()))
            .prop_map(|(is_drill, audit_topic)| RestoreScope::Cluster { is_drill, audit_topic }),
        (topic_id(), topic_name()).prop_map(|(source, name)| RestoreScope::Topic { source, name }),
    ];
    let broker = (broker(), option::of(".*"), directories()).prop_map(|(broker_id, rack, directories)| RestoreBroker {
        broker_id,
        rack,
        directories,
    });
    let restore = (uuid(), root(), time(), scope, vec(broker, 0..3), vec(uuid(), 0..3), any::<bool>()).prop_map(
        |(id, root, began_at, scope, brokers, skipped, shares)| {
            let shares_chunks = shares && matches!(scope, RestoreScope::Topic { .. });
            Restore { id, root, began_at, scope, brokers, skipped, shares_chunks }
        },
    );

    (option::of(root()), vec(root(), 0..3), option::of(time()), any::<bool>(), option::of(restore), vec(uuid(), 0..3))
        .prop_map(|(confirmed, announced, newest_point_at, is_detached, restore, restored)| Backup {
            confirmed,
            announced,
            newest_point_at,
            is_detached,
            restore,
            restored,
        })
        .boxed()
}

fn mirror_record() -> impl Strategy<Value = Record> {
    prop_oneof![
        mirror().prop_map(|mirror| Record::Mirror(mirror.into())),
        ".*".prop_map(|name| Record::RemoveMirror(RemoveMirrorRecord { name })),
        (topic_id(), mirrored_topic())
            .prop_map(|(topic_id, state)| Record::MirroredTopic(MirroredTopicRecord { topic_id, state })),
        (topic_id(), any::<i32>(), mirrored_partition()).prop_map(|(topic_id, index, state)| {
            let (partition, state) = (PartitionIndex(index), Box::new(state));
            Record::MirroredPartition(MirroredPartitionRecord { topic_id, partition, state })
        }),
    ]
    .boxed()
}

fn mirror() -> impl Strategy<Value = Mirror> {
    let selection = || {
        let texts = || vec(".*", 0..2);
        (texts(), texts(), texts()).prop_map(|(names, patterns, excluded)| Selection { names, patterns, excluded })
    };
    let spec = (".*", selection(), selection(), any::<(bool, bool, Option<u64>, Option<i16>, Option<u64>, u16)>());
    let spec = spec.prop_map(|(source, topics, groups, options)| {
        let (copies_acls, copies_schemas, keep_ms, replication_factor, rate_max, connections) = options;
        MirrorSpec {
            source,
            topics,
            groups,
            copies_acls,
            copies_schemas,
            keep_ms,
            replication_factor,
            rate_max,
            connections,
        }
    });
    let state = select(vec![MirrorState::Mirroring, MirrorState::Paused, MirrorState::Stopping, MirrorState::Promoted]);
    (".*", uuid(), ".*", spec, state, vec(topic_name(), 0..3)).prop_map(
        |(name, mirror_id, source_cluster_id, spec, state, promoted)| Mirror {
            name,
            mirror_id,
            source_cluster_id,
            spec,
            state,
            promoted: promoted.into_iter().collect(),
        },
    )
}

fn mirrored_topic() -> impl Strategy<Value = MirroredTopic> {
    let ended = [Ending::Promote, Ending::Failover].map(|it| [TopicState::Stopping(it), TopicState::Promoted(it)]);
    let state = select([ended.as_flattened(), &[TopicState::Mirroring]].concat());
    (uuid(), option::of(topic_id()), any::<Option<u64>>(), state).prop_map(
        |(mirror_id, source_topic_id, keep_ms, state)| MirroredTopic { mirror_id, source_topic_id, keep_ms, state },
    )
}

fn mirrored_partition() -> impl Strategy<Value = MirroredPartition> {
    (any::<[i64; 12]>(), any::<[i32; 2]>(), any::<[bool; 6]>(), 0..6_usize).prop_map(
        |(numbers, epochs, has, failure)| {
            let at = numbers.map(Offset);
            let failures = [
                CopyFailure::Overtaken { position: at[0], log_start: at[1] },
                CopyFailure::Truncated { end: at[0] },
                CopyFailure::Recreated,
                CopyFailure::TombstonesMissed,
                CopyFailure::OldFormat { position: at[0] },
            ];
            let (source_end, aborted) = (has[5].then_some(at[8]), vec![(ProducerId(numbers[9]), at[10])]);
            MirroredPartition {
                start: has[0].then_some(CopyStart { offset: at[2], base_offset: at[3] }),
                source_epoch: has[1].then_some(SourceEpoch { epoch: LeaderEpoch(epochs[0]), offset: at[4] }),
                synced_at: has[2].then_some(Timestamp(numbers[5])),
                synced_end: has[2].then_some(at[11]),
                failure: failures.get(failure).copied(),
                stop_epoch: has[3].then_some(LeaderEpoch(epochs[1])),
                end: has[4].then_some(CopyEnd { mirrored_end: at[6], writable_from: at[7], source_end, aborted }),
                copied_resets: at[..failure % 3].to_vec(),
                has_empty_resets: failure == 3,
                seam: (failure == 4).then_some(at[0]),
            }
        },
    )
}

fn uuid() -> impl Strategy<Value = Uuid> {
    any::<[u8; 16]>().prop_map(Uuid)
}

fn topic_id() -> impl Strategy<Value = TopicId> {
    uuid().prop_map(TopicId)
}

fn topic_name() -> impl Strategy<Value = TopicName> {
    "[a-z][a-zA-Z0-9._-]{0,30}".prop_map(|name| TopicName::new(&name).expect("legal characters only"))
}

fn broker() -> impl Strategy<Value = BrokerId> {
    any::<i32>().prop_map(BrokerId)
}

fn brokers() -> impl Strategy<Value = Vec<BrokerId>> {
    vec(broker(), 0..4)
}

fn directories() -> impl Strategy<Value = Vec<DirectoryId>> {
    vec(uuid().prop_map(DirectoryId), 0..3)
}

fn resource() -> impl Strategy<Value = ConfigResource> {
    prop_oneof![
        topic_name().prop_map(ConfigResource::Topic),
        broker().prop_map(ConfigResource::Broker),
        Just(ConfigResource::ClusterDefault),
        ".{1,8}".prop_map(ConfigResource::Group),
        ".{1,8}".prop_map(ConfigResource::ClientMetrics),
    ]
}

fn recovery_state() -> impl Strategy<Value = LeaderRecoveryState> {
    prop_oneof![Just(LeaderRecoveryState::Recovered), Just(LeaderRecoveryState::Recovering)]
}

fn listeners() -> impl Strategy<Value = Vec<Listener>> {
    let protocol = prop_oneof![
        Just(None),
        Just(Some(SecurityProtocol::Plaintext)),
        Just(Some(SecurityProtocol::Ssl)),
        Just(Some(SecurityProtocol::SaslPlaintext)),
        Just(Some(SecurityProtocol::SaslSsl)),
    ];
    let listener = |(name, host, port, security_protocol)| Listener { name, host, port, security_protocol };
    vec((".*", ".*", any::<u16>(), protocol).prop_map(listener), 0..3)
}

fn features() -> impl Strategy<Value = LevelRanges> {
    btree_map(".*", (any::<i16>(), any::<i16>()).prop_map(|(min, max)| LevelRange { min, max }), 0..3)
}

fn candidates() -> impl Strategy<Value = Vec<Candidate>> {
    let candidate = |(broker_id, epoch, end)| {
        let position = LogPosition { leader_epoch: LeaderEpoch(epoch), end_offset: Offset(end) };
        Candidate { broker_id, position }
    };
    vec((broker(), any::<i32>(), any::<i64>()).prop_map(candidate), 0..3)
}

fn acl() -> impl Strategy<Value = Acl> {
    let pattern = (select(AclResourceType::ALL), ".*", select(PatternType::ALL));
    let principal = (".*", ".*").prop_map(|(kind, name)| Principal::new(kind, name));
    (pattern, principal, ".*", select(AclOperation::ALL), select(AclPermission::ALL)).prop_map(
        |((resource_type, resource_name, pattern_type), principal, host, operation, permission)| Acl {
            resource_type,
            resource_name,
            pattern_type,
            principal,
            host,
            operation,
            permission,
        },
    )
}

fn client_quota() -> impl Strategy<Value = Record> {
    let part = || option::of(option::of(".*").prop_map(|name| name.map_or(EntityName::Default, EntityName::Named)));
    let (kind, value) = (prop::sample::select(QuotaKind::ALL.to_vec()), option::of(any::<u64>().prop_map(QuotaValue)));
    (part(), part(), part(), kind, value).prop_map(|(user, client_id, ip, kind, value)| {
        Record::ClientQuota(ClientQuotaRecord { entity: QuotaEntity { user, client_id, ip }, kind, value })
    })
}

fn register_controller() -> impl Strategy<Value = Record> {
    (broker(), uuid(), uuid(), any::<u64>(), features(), listeners(), any::<bool>()).prop_map(
        |(controller_id, directory_id, incarnation, start_counter, features, listeners, is_broker)| {
            Record::RegisterController(RegisterControllerRecord {
                controller_id,
                directory_id: DirectoryId(directory_id),
                incarnation: Incarnation(incarnation),
                start_counter,
                features,
                listeners,
                is_broker,
            })
        },
    )
}

fn register_broker() -> impl Strategy<Value = Record> {
    let identity = (broker(), any::<i64>(), uuid(), any::<u64>());
    let configs = || proptest::collection::btree_map(".*", ".*", 0..3).prop_map(Configs::new);
    let defaults = (configs(), configs()).prop_map(|(configured, dropped)| DeletionDefaults { configured, dropped });
    let state = (any::<bool>(), any::<bool>(), any::<bool>(), option::of(defaults));
    (identity, directories(), listeners(), option::of(".*"), features(), state).prop_map(
        |((broker_id, epoch, incarnation, start_counter), directories, listeners, rack, features, state)| {
            let (fenced, is_dialable, shutting_down, deletion_defaults) = state;
            Record::RegisterBroker(Broker {
                broker_id,
                broker_epoch: BrokerEpoch(epoch),
                incarnation: Incarnation(incarnation),
                start_counter,
                directories,
                listeners,
                rack,
                fenced,
                features,
                is_dialable,
                shutting_down,
                deletion_defaults,
            })
        },
    )
}

fn broker_registration_change() -> impl Strategy<Value = Record> {
    let state = (option::of(any::<bool>()), option::of(any::<bool>()), option::of(any::<u64>()));
    (broker(), any::<i64>(), option::of(directories()), state).prop_map(
        |(broker_id, epoch, directories, (fenced, shutting_down, start_counter))| {
            Record::BrokerRegistrationChange(BrokerRegistrationChangeRecord {
                broker_id,
                broker_epoch: BrokerEpoch(epoch),
                fenced,
                directories,
                shutting_down,
                start_counter,
            })
        },
    )
}

fn partition() -> impl Strategy<Value = Record> {
    let identity = (topic_id(), any::<i32>());
    let sets = (brokers(), directories(), brokers(), brokers(), brokers());
    let leadership = (option::of(broker()), any::<i32>(), any::<i32>(), recovery_state(), any::<bool>());
    let more = (brokers(), brokers(), candidates(), option::of(any::<i32>().prop_map(LeaderEpoch)));
    (identity, sets, leadership, more).prop_map(|(identity, sets, leadership, more)| {
        let (adding, removing, candidates, unclean_epoch) = more;
        let (topic_id, partition) = identity;
        let (replicas, directories, isr, elr, last_known_elr) = sets;
        let (leader, leader_epoch, partition_epoch, recovery_state, durable_acks) = leadership;
        let state = Partition {
            replicas,
            directories,
            isr,
            elr,
            last_known_elr,
            leader,
            leader_epoch: LeaderEpoch(leader_epoch),
            partition_epoch: PartitionEpoch(partition_epoch),
            recovery_state,
            durable_acks,
            adding,
            removing,
            candidates,
            unclean_epoch,
        };
        Record::Partition(PartitionRecord { topic_id, partition: PartitionIndex(partition), state })
    })
}

fn partition_change() -> impl Strategy<Value = Record> {
    let sets = (option::of(brokers()), option::of(brokers()), option::of(brokers()));
    let rest = (option::of(option::of(broker())), option::of(recovery_state()), option::of(any::<bool>()));
    let moves = (option::of(brokers()), option::of(directories()), option::of(brokers()), option::of(brokers()));
    let more = (moves, option::of(candidates()));
    (topic_id(), any::<i32>(), sets, rest, more).prop_map(|(topic_id, partition, sets, rest, more)| {
        let ((replicas, directories, adding, removing), candidates) = more;
        let (isr, elr, last_known_elr) = sets;
        let (leader, recovery_state, durable_acks) = rest;
        Record::PartitionChange(PartitionChangeRecord {
            topic_id,
            partition: PartitionIndex(partition),
            isr,
            elr,
            last_known_elr,
            leader,
            recovery_state,
            durable_acks,
            replicas,
            directories,
            adding,
            removing,
            candidates,
        })
    })
}

fn credential() -> impl Strategy<Value = Record> {
    let mechanism = || prop::sample::select(&ScramMechanism::ALL[..]);
    let scram = || {
        any::<([Vec<u8>; 3], u32)>().prop_map(|([salt, stored_key, server_key], iterations)| ScramCredential {
            salt,
            stored_key,
            server_key,
            iterations,
        })
    };
    let user = (".*", mechanism(), option::of(scram()))
        .prop_map(|(name, mechanism, credential)| UserScramCredentialRecord { name, mechanism, credential });
    let principal = || (".*", ".*").prop_map(|(kind, name)| Principal::new(kind, name));
    let parties = (principal(), principal(), vec(principal(), 0..3));
    let token = (".*", parties, any::<[i64; 3]>(), any::<Vec<u8>>(), btree_map(mechanism(), scram(), 0..2));
    let token = token.prop_map(|(token_id, (owner, requester, renewers), times, fingerprint, credentials)| {
        let [issued_at, expires_at, expires_at_max] = times.map(Timestamp);
        DelegationToken {
            token_id,
            owner,
            requester,
            renewers,
            issued_at,
            expires_at,
            expires_at_max,
            fingerprint,
            credentials,
        }
    });
    prop_oneof![
        user.prop_map(Record::UserScramCredential),
        ".*".prop_map(|name| Record::InitialUser(InitialUserRecord { name })),
        token.prop_map(|token| Record::DelegationToken(token.into())),
        ".*".prop_map(|token_id| Record::RemoveDelegationToken(RemoveDelegationTokenRecord { token_id })),
    ]
}
