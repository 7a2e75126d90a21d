//! The encoding of records. **This shapes bytes on disk and between nodes.**
//!
//! A list of records is its count, and then each record: length, type, version, fields. The type numbers and the fields of a version never
//! change. A new field requires a new version, and this file keeps reading the old ones.
//!
//! Version 1 has the fields of version 0 and after them those of [level](crate::Image::metadata_level) 2. A record without any of these is
//! written in version 0. So the bytes follow from the record alone, and at level 1 they are those of the first release.
//! Version 2 of a broker's registration adds its [`DeletionDefaults`], and version 1 of a mirrored partition its copied resets.

use ottla_base::{
    BrokerEpoch, DirectoryId, Generation, Incarnation, LeaderEpoch, Offset, PartitionEpoch, PartitionIndex, ProducerId,
    TopicId,
};

use super::codec::{DecodeError, Reader, Writer};
use super::credentials::{self, InitialUserRecord, RemoveDelegationTokenRecord};
use super::mirrors::{self, RemoveMirrorRecord};
use super::{
    BrokerRegistrationChangeRecord, ClientQuotaRecord, ClusterIdRecord, ClusterSecret, ConfigRecord, ConfigResource,
    FeatureLevelRecord, GenerationRecord, LeaderRecoveryState, PartitionChangeRecord, PartitionRecord,
    ProducerIdsRecord, Record, RegisterControllerRecord, RemoveTopicRecord, TermRecord, TopicRecord,
    UnregisterBrokerRecord, UnregisterControllerRecord, WantedReplicasRecord, acls, backup,
};
use crate::{
    Broker, DeletionDefaults, EntityName, FragmentRecord, LevelRanges, METADATA_FEATURE, METADATA_LEVELS, Partition,
    QuotaEntity, QuotaKind, QuotaValue,
};

/// Appends the encoding of `records` to `out`.
pub fn encode_records(records: &[Record], out: &mut Vec<u8>) {
    Writer(out).unsigned(records.len() as u64);
    let mut body = Vec::new();
    for record in records {
        body.clear();
        encode_record(record, &mut Writer(&mut body));
        Writer(out).unsigned(body.len() as u64);
        out.extend_from_slice(&body);
    }
}

/// Decodes the output of [`encode_records`], which must be all of `bytes`.
///
/// Errors: [`DecodeError::NewerLevel`], [`DecodeError::UnknownType`] and [`DecodeError::UnknownVersion`] for records of a newer version,
/// the others for damage.
pub fn decode_records(bytes: &[u8]) -> Result<Vec<Record>, DecodeError> {
    decode_list(bytes, decode_record)
}

/// Like [`decode_records`], but skips the ACLs and their marks, which can be most of a snapshot.
pub fn decode_records_without_acls(bytes: &[u8]) -> Result<Vec<Record>, DecodeError> {
    let records = decode_list(bytes, |body| match Reader(body).unsigned()? {
        17 | 30 => Ok(None),
        _ => decode_record(body).map(Some),
    })?;
    Ok(records.into_iter().flatten().collect())
}

fn decode_list<T>(bytes: &[u8], decode: fn(&[u8]) -> Result<T, DecodeError>) -> Result<Vec<T>, DecodeError> {
    let mut reader = Reader(bytes);
    let records = reader.list(|r| {
        let length = r.length()?;
        decode(r.take(length)?)
    })?;
    if reader.0.is_empty() { Ok(records) } else { Err(DecodeError::Truncated) }
}

fn record_type(record: &Record) -> u64 {
    match record {
        Record::ClusterId(_) => 1,
        Record::FeatureLevel(_) => 2,
        Record::RegisterBroker(_) => 3,
        Record::BrokerRegistrationChange(_) => 4,
        Record::Topic(_) => 5,
        Record::RemoveTopic(_) => 6,
        Record::Partition(_) => 7,
        Record::PartitionChange(_) => 8,
        Record::Config(_) => 9,
        Record::ProducerIds(_) => 10,
        Record::Generation(_) => 11,
        Record::RegisterController(_) => 12,
        Record::UnregisterController(_) => 13,
        Record::UnregisterBroker(_) => 14,
        Record::WantedReplicas(_) => 15,
        Record::ClientQuota(_) => 16,
        Record::Acl(_) => 17,
        Record::RemoveAcl(_) => 18,
        Record::UserScramCredential(_) => 19,
        Record::InitialUser(_) => 20,
        Record::DelegationToken(_) => 21,
        Record::RemoveDelegationToken(_) => 22,
        Record::Mirror(_) => 23,
        Record::RemoveMirror(_) => 24,
        Record::MirroredTopic(_) => 25,
        Record::MirroredPartition(_) => 26,
        Record::Term(_) => 27,
        Record::Backup(_) => 28,
        Record::LogStart(_) => 29,
        Record::AclMark(_) => 30,
        Record::Fragment(_) => 31,
    }
}

/// The newest version of a record type.
fn newest_version(record_type: u64) -> u64 {
    match record_type {
        3 | 7 | 26 => 2,
        4 | 8 => 1,
        _ => 0,
    }
}

/// The version that a record is written in: the first that has all its fields.
fn version(record: &Record) -> u64 {
    let has_more = match record {
        Record::RegisterBroker(r) if r.deletion_defaults.is_some() => return 2,
        Record::RegisterBroker(r) => {
            let has_protocol = r.listeners.iter().any(|listener| listener.security_protocol.is_some());
            !r.features.is_empty() || r.is_dialable || r.shutting_down || has_protocol
        }
        Record::BrokerRegistrationChange(r) => r.shutting_down.is_some() || r.start_counter.is_some(),
        Record::Partition(r) if r.state.unclean_epoch.is_some() => return 2,
        Record::Partition(r) => {
            !(r.state.adding.is_empty() && r.state.removing.is_empty() && r.state.candidates.is_empty())
        }
        Record::PartitionChange(r) => {
            r.replicas.is_some()
                || r.directories.is_some()
                || r.adding.is_some()
                || r.removing.is_some()
                || r.candidates.is_some()
        }
        Record::MirroredPartition(r) => return r.version(),
        _ => false,
    };
    u64::from(has_more)
}

fn encode_record(record: &Record, w: &mut Writer<'_>) {
    let has_more = version(record) > 0;
    w.unsigned(record_type(record));
    w.unsigned(version(record));
    match record {
        Record::ClusterId(r) => w.uuid(r.cluster_id),
        Record::FeatureLevel(r) => {
            w.string(&r.name);
            w.signed(r.level.into());
        }
        Record::RegisterBroker(r) => encode_register_broker(r, has_more, w),
        Record::BrokerRegistrationChange(r) => {
            w.broker(&r.broker_id);
            w.signed(r.broker_epoch.0);
            w.option(r.fenced.as_ref(), |w, fenced| w.bool(*fenced));
            w.option(r.directories.as_ref(), |w, directories| w.directories(directories));
            if has_more {
                w.option(r.shutting_down.as_ref(), |w, shutting_down| w.bool(*shutting_down));
                w.option(r.start_counter.as_ref(), |w, start_counter| w.unsigned(*start_counter));
            }
        }
        Record::Topic(r) => {
            w.string(r.name.as_str());
            w.uuid(r.topic_id.0);
        }
        Record::RemoveTopic(r) => w.uuid(r.topic_id.0),
        Record::Partition(r) => encode_partition(r, has_more, w),
        Record::PartitionChange(r) => encode_partition_change(r, has_more, w),
        Record::Config(r) => {
            encode_resource(&r.resource, w);
            w.string(&r.name);
            w.option(r.value.as_ref(), |w, value| w.string(value));
        }
        Record::ProducerIds(r) => w.signed(r.next_producer_id.0),
        Record::Generation(r) => {
            w.uuid(r.generation.0);
            w.0.extend_from_slice(&r.secret.0);
            w.list(&r.earlier, |w, generation| w.uuid(generation.0));
        }
        Record::RegisterController(r) => {
            w.broker(&r.controller_id);
            w.uuid(r.directory_id.0);
            w.uuid(r.incarnation.0);
            w.unsigned(r.start_counter);
            w.features(&r.features);
            w.listeners(&r.listeners);
            w.security_protocols(&r.listeners);
            w.bool(r.is_broker);
        }
        Record::UnregisterController(r) => w.broker(&r.controller_id),
        Record::UnregisterBroker(r) => w.broker(&r.broker_id),
        Record::WantedReplicas(r) => {
            w.uuid(r.topic_id.0);
            w.option(r.replication_factor.as_ref(), |w, factor| w.signed((*factor).into()));
        }
        Record::ClientQuota(r) => encode_client_quota(r, w),
        Record::Acl(acl) | Record::RemoveAcl(acl) => acls::encode(acl, w),
        Record::AclMark(r) => acls::encode_mark(r, w),
        Record::UserScramCredential(r) => credentials::encode_user(r, w),
        Record::InitialUser(r) => w.string(&r.name),
        Record::DelegationToken(token) => credentials::encode_token(token, w),
        Record::RemoveDelegationToken(r) => w.string(&r.token_id),
        Record::Mirror(mirror) => mirrors::encode_mirror(mirror, w),
        Record::RemoveMirror(r) => w.string(&r.name),
        Record::MirroredTopic(r) => mirrors::encode_topic(r, w),
        Record::MirroredPartition(r) => mirrors::encode_partition(r, w),
        Record::Backup(state) => backup::encode(state, w),
        Record::LogStart(r) => backup::encode_log_start(r, w),
        Record::Fragment(r) => {
            w.bool(r.is_first);
            w.bool(r.is_last);
            w.bytes(&r.bytes);
        }
        Record::Term(r) => {
            w.uuid(r.term_id);
            w.signed(r.after.0);
        }
    }
}

fn decode_record(bytes: &[u8]) -> Result<Record, DecodeError> {
    let mut reader = Reader(bytes);
    let r = &mut reader;
    let record_type = r.unsigned()?;
    let version = r.unsigned()?;
    if version > newest_version(record_type) {
        return Err(DecodeError::UnknownVersion { record_type, version });
    }
    let has_more = version > 0;
    let record = match record_type {
        1 => Record::ClusterId(ClusterIdRecord { cluster_id: r.uuid()? }),
        2 => Record::FeatureLevel(decode_feature_level(r)?),
        3 => Record::RegisterBroker(decode_register_broker(r, version)?),
        4 => Record::BrokerRegistrationChange(BrokerRegistrationChangeRecord {
            broker_id: r.broker()?,
            broker_epoch: BrokerEpoch(r.signed()?),
            fenced: r.option(Reader::bool)?,
            directories: r.option(Reader::directories)?,
            shutting_down: if has_more { r.option(Reader::bool)? } else { None },
            start_counter: if has_more { r.option(Reader::unsigned)? } else { None },
        }),
        5 => Record::Topic(TopicRecord { name: r.topic_name()?, topic_id: TopicId(r.uuid()?) }),
        6 => Record::RemoveTopic(RemoveTopicRecord { topic_id: TopicId(r.uuid()?) }),
        7 => Record::Partition(decode_partition(r, version)?),
        8 => Record::PartitionChange(decode_partition_change(r, has_more)?),
        9 => Record::Config(ConfigRecord {
            resource: decode_resource(r)?,
            name: r.string()?,
            value: r.option(Reader::string)?,
        }),
        10 => Record::ProducerIds(ProducerIdsRecord { next_producer_id: ProducerId(r.signed()?) }),
        11 => Record::Generation(GenerationRecord {
            generation: Generation(r.uuid()?),
            secret: ClusterSecret(r.take(32)?.try_into().expect("32 bytes were taken")),
            earlier: r.list(|r| Ok(Generation(r.uuid()?)))?,
        }),
        12 => Record::RegisterController(decode_register_controller(r)?),
        13 => Record::UnregisterController(UnregisterControllerRecord { controller_id: r.broker()? }),
        14 => Record::UnregisterBroker(UnregisterBrokerRecord { broker_id: r.broker()? }),
        15 => Record::WantedReplicas(WantedReplicasRecord {
            topic_id: TopicId(r.uuid()?),
            replication_factor: r.option(Reader::signed)?,
        }),
        16 => Record::ClientQuota(decode_client_quota(r)?),
        17 => Record::Acl(acls::decode(r)?),
        18 => Record::RemoveAcl(acls::decode(r)?),
        19 => Record::UserScramCredential(credentials::decode_user(r)?),
        20 => Record::InitialUser(InitialUserRecord { name: r.string()? }),
        21 => Record::DelegationToken(credentials::decode_token(r)?.into()),
        22 => Record::RemoveDelegationToken(RemoveDelegationTokenRecord { token_id: r.string()? }),
        23 => Record::Mirror(mirrors::decode_mirror(r)?.into()),
        24 => Record::RemoveMirror(RemoveMirrorRecord { name: r.string()? }),
        25 => Record::MirroredTopic(mirrors::decode_topic(r)?),
        26 => Record::MirroredPartition(mirrors::decode_partition(r, version)?),
        27 => Record::Term(TermRecord { term_id: r.uuid()?, after: Offset(r.signed()?) }),
        28 => Record::Backup(backup::decode(r)?.into()),
        29 => Record::LogStart(backup::decode_log_start(r)?),
        30 => Record::AclMark(acls::decode_mark(r)?),
        31 => Record::Fragment(FragmentRecord { is_first: r.bool()?, is_last: r.bool()?, bytes: r.bytes()?.into() }),
        _ => return Err(DecodeError::UnknownType { record_type }),
    };
    match reader.0.len() {
        0 => Ok(record),
        bytes => Err(DecodeError::Trailing { record_type, bytes }),
    }
}

fn decode_feature_level(r: &mut Reader<'_>) -> Result<FeatureLevelRecord, DecodeError> {
    let record = FeatureLevelRecord { name: r.string()?, level: r.signed()? };
    let newest = METADATA_LEVELS.max;
    if record.name == METADATA_FEATURE && record.level > newest {
        return Err(DecodeError::NewerLevel { level: record.level, newest });
    }
    Ok(record)
}

fn encode_register_broker(record: &Broker, has_more: bool, w: &mut Writer<'_>) {
    w.broker(&record.broker_id);
    w.signed(record.broker_epoch.0);
    w.uuid(record.incarnation.0);
    w.unsigned(record.start_counter);
    w.directories(&record.directories);
    w.listeners(&record.listeners);
    w.option(record.rack.as_ref(), |w, rack| w.string(rack));
    w.bool(record.fenced);
    if has_more {
        w.features(&record.features);
        w.bool(record.is_dialable);
        w.bool(record.shutting_down);
        w.security_protocols(&record.listeners);
    }
    if let Some(defaults) = &record.deletion_defaults {
        w.configs(&defaults.configured);
        w.configs(&defaults.dropped);
    }
}

fn decode_register_broker(r: &mut Reader<'_>, version: u64) -> Result<Broker, DecodeError> {
    let has_more = version > 0;
    let mut record = Broker {
        broker_id: r.broker()?,
        broker_epoch: BrokerEpoch(r.signed()?),
        incarnation: Incarnation(r.uuid()?),
        start_counter: r.unsigned()?,
        directories: r.directories()?,
        listeners: r.listeners()?,
        rack: r.option(Reader::string)?,
        fenced: r.bool()?,
        features: if has_more { r.features()? } else { LevelRanges::new() },
        is_dialable: has_more && r.bool()?,
        shutting_down: has_more && r.bool()?,
        deletion_defaults: None,
    };
    if has_more {
        r.security_protocols(&mut record.listeners)?;
    }
    if version >= 2 {
        record.deletion_defaults = Some(DeletionDefaults { configured: r.configs()?, dropped: r.configs()? });
    }
    Ok(record)
}

fn decode_register_controller(r: &mut Reader<'_>) -> Result<RegisterControllerRecord, DecodeError> {
    let mut record = RegisterControllerRecord {
        controller_id: r.broker()?,
        directory_id: DirectoryId(r.uuid()?),
        incarnation: Incarnation(r.uuid()?),
        start_counter: r.unsigned()?,
        features: r.features()?,
        listeners: r.listeners()?,
        is_broker: false,
    };
    r.security_protocols(&mut record.listeners)?;
    record.is_broker = r.bool()?;
    Ok(record)
}

fn encode_partition(record: &PartitionRecord, has_more: bool, w: &mut Writer<'_>) {
    w.uuid(record.topic_id.0);
    w.signed(record.partition.0.into());
    let state = &record.state;
    w.brokers(&state.replicas);
    w.directories(&state.directories);
    w.brokers(&state.isr);
    w.brokers(&state.elr);
    w.brokers(&state.last_known_elr);
    w.option(state.leader.as_ref(), Writer::broker);
    w.signed(state.leader_epoch.0.into());
    w.signed(state.partition_epoch.0.into());
    encode_recovery_state(state.recovery_state, w);
    w.bool(state.durable_acks);
    if has_more {
        w.brokers(&state.adding);
        w.brokers(&state.removing);
        w.candidates(&state.candidates);
    }
    if let Some(epoch) = state.unclean_epoch {
        w.signed(epoch.0.into());
    }
}

fn decode_partition(r: &mut Reader<'_>, version: u64) -> Result<PartitionRecord, DecodeError> {
    let has_more = version > 0;
    let topic_id = TopicId(r.uuid()?);
    let partition = PartitionIndex(r.signed()?);
    let state = Partition {
        replicas: r.brokers()?,
        directories: r.directories()?,
        isr: r.brokers()?,
        elr: r.brokers()?,
        last_known_elr: r.brokers()?,
        leader: r.option(Reader::broker)?,
        leader_epoch: LeaderEpoch(r.signed()?),
        partition_epoch: PartitionEpoch(r.signed()?),
        recovery_state: decode_recovery_state(r)?,
        durable_acks: r.bool()?,
        adding: if has_more { r.brokers()? } else { Vec::new() },
        removing: if has_more { r.brokers()? } else { Vec::new() },
        candidates: if has_more { r.candidates()? } else { Vec::new() },
        unclean_epoch: if version >= 2 { Some(LeaderEpoch(r.signed()?)) } else { None },
    };
    Ok(PartitionRecord { topic_id, partition, state })
}

fn encode_partition_change(record: &PartitionChangeRecord, has_more: bool, w: &mut Writer<'_>) {
    w.uuid(record.topic_id.0);
    w.signed(record.partition.0.into());
    w.option(record.isr.as_ref(), |w, isr| w.brokers(isr));
    w.option(record.elr.as_ref(), |w, elr| w.brokers(elr));
    w.option(record.last_known_elr.as_ref(), |w, last| w.brokers(last));
    w.option(record.leader.as_ref(), |w, leader| w.option(leader.as_ref(), Writer::broker));
    w.option(record.recovery_state.as_ref(), |w, state| encode_recovery_state(*state, w));
    w.option(record.durable_acks.as_ref(), |w, durable| w.bool(*durable));
    if has_more {
        w.option(record.replicas.as_ref(), |w, replicas| w.brokers(replicas));
        w.option(record.directories.as_ref(), |w, directories| w.directories(directories));
        w.option(record.adding.as_ref(), |w, adding| w.brokers(adding));
        w.option(record.removing.as_ref(), |w, removing| w.brokers(removing));
        w.option(record.candidates.as_ref(), |w, candidates| w.candidates(candidates));
    }
}

fn decode_partition_change(r: &mut Reader<'_>, has_more: bool) -> Result<PartitionChangeRecord, DecodeError> {
    Ok(PartitionChangeRecord {
        topic_id: TopicId(r.uuid()?),
        partition: PartitionIndex(r.signed()?),
        isr: r.option(Reader::brokers)?,
        elr: r.option(Reader::brokers)?,
        last_known_elr: r.option(Reader::brokers)?,
        leader: r.option(|r| r.option(Reader::broker))?,
        recovery_state: r.option(decode_recovery_state)?,
        durable_acks: r.option(Reader::bool)?,
        replicas: if has_more { r.option(Reader::brokers)? } else { None },
        directories: if has_more { r.option(Reader::directories)? } else { None },
        adding: if has_more { r.option(Reader::brokers)? } else { None },
        removing: if has_more { r.option(Reader::brokers)? } else { None },
        candidates: if has_more { r.option(Reader::candidates)? } else { None },
    })
}

fn encode_client_quota(record: &ClientQuotaRecord, w: &mut Writer<'_>) {
    let QuotaEntity { user, client_id, ip } = &record.entity;
    for part in [user, client_id, ip] {
        w.option(part.as_ref(), |w, name| match name {
            EntityName::Default => w.bool(false),
            EntityName::Named(name) => w.option(Some(name), |w, name| w.string(name)),
        });
    }
    w.unsigned(match record.kind {
        QuotaKind::ProducerByteRate => 0,
        QuotaKind::ConsumerByteRate => 1,
        QuotaKind::RequestPercentage => 2,
        QuotaKind::ControllerMutationRate => 3,
        QuotaKind::ConnectionCreationRate => 4,
    });
    w.option(record.value.as_ref(), |w, value| w.unsigned(value.0));
}

fn decode_client_quota(r: &mut Reader<'_>) -> Result<ClientQuotaRecord, DecodeError> {
    let mut part = || r.option(|r| Ok(r.option(Reader::string)?.map_or(EntityName::Default, EntityName::Named)));
    let entity = QuotaEntity { user: part()?, client_id: part()?, ip: part()? };
    let kind = match r.byte()? {
        0 => QuotaKind::ProducerByteRate,
        1 => QuotaKind::ConsumerByteRate,
        2 => QuotaKind::RequestPercentage,
        3 => QuotaKind::ControllerMutationRate,
        4 => QuotaKind::ConnectionCreationRate,
        tag => return Err(DecodeError::UnknownTag { tag }),
    };
    Ok(ClientQuotaRecord { entity, kind, value: r.option(Reader::unsigned)?.map(QuotaValue) })
}

fn encode_recovery_state(state: LeaderRecoveryState, w: &mut Writer<'_>) {
    w.bool(match state {
        LeaderRecoveryState::Recovered => false,
        LeaderRecoveryState::Recovering => true,
    });
}

fn decode_recovery_state(r: &mut Reader<'_>) -> Result<LeaderRecoveryState, DecodeError> {
    Ok(if r.bool()? { LeaderRecoveryState::Recovering } else { LeaderRecoveryState::Recovered })
}

fn encode_resource(resource: &ConfigResource, w: &mut Writer<'_>) {
    match resource {
        ConfigResource::Topic(name) => {
            w.unsigned(0);
            w.string(name.as_str());
        }
        ConfigResource::Broker(broker_id) => {
            w.unsigned(1);
            w.broker(broker_id);
        }
        ConfigResource::ClusterDefault => w.unsigned(2),
        ConfigResource::Group(name) => {
            w.unsigned(3);
            w.string(name);
        }
        ConfigResource::ClientMetrics(name) => {
            w.unsigned(4);
            w.string(name);
        }
    }
}

fn decode_resource(r: &mut Reader<'_>) -> Result<ConfigResource, DecodeError> {
    match r.byte()? {
        0 => Ok(ConfigResource::Topic(r.topic_name()?)),
        1 => Ok(ConfigResource::Broker(r.broker()?)),
        2 => Ok(ConfigResource::ClusterDefault),
        3 => Ok(ConfigResource::Group(r.string()?)),
        4 => Ok(ConfigResource::ClientMetrics(r.string()?)),
        tag => Err(DecodeError::UnknownTag { tag }),
    }
}

#[cfg(test)]
mod tests {
    use super::super::strategies;
    use super::*;
    use proptest::prelude::*;

    fn encoded(records: &[Record]) -> Vec<u8> {
        let mut bytes = Vec::new();
        encode_records(records, &mut bytes);
        bytes
    }

    #[test]
    fn unknown_type_and_version_are_named() {
        assert_eq!(decode_records(&[1, 2, 99, 0]), Err(DecodeError::UnknownType { record_type: 99 }));
        assert_eq!(decode_records(&[1, 2, 6, 7]), Err(DecodeError::UnknownVersion { record_type: 6, version: 7 }));
        assert_eq!(decode_records(&[1, 2, 99, 7]), Err(DecodeError::UnknownVersion { record_type: 99, version: 7 }));
    }

    #[test]
    fn newer_level_is_refused_with_what_to_do() {
        let name = METADATA_FEATURE.to_owned();
        let newer = encoded(&[Record::FeatureLevel(FeatureLevelRecord { name, level: METADATA_LEVELS.max + 1 })]);
        assert_eq!(
            decode_records(&newer).expect_err("unknown").to_string(),
            "the cluster's metadata has level 5, and this version of Ottla knows levels up to 4: run the version that the other nodes \
             run, or a newer one"
        );
    }

    #[test]
    fn bytes_after_the_last_field_are_refused() {
        let mut bytes = encoded(&[Record::ProducerIds(ProducerIdsRecord { next_producer_id: ProducerId(1) })]);
        bytes[1] += 1;
        bytes.push(0);
        assert_eq!(decode_records(&bytes), Err(DecodeError::Trailing { record_type: 10, bytes: 1 }));
    }

    #[test]
    fn forged_count_allocates_nothing() {
        assert_eq!(decode_records(&[0xff, 0xff, 0xff, 0xff, 0x7f]), Err(DecodeError::Truncated));
    }

    proptest! {
        #[test]
        fn records_round_trip(records in prop::collection::vec(strategies::record(), 0..8)) {
            prop_assert_eq!(decode_records(&encoded(&records)), Ok(records));
        }

        #[test]
        fn only_acls_and_their_marks_are_skipped(mut records in prop::collection::vec(strategies::record(), 0..8)) {
            let bytes = encoded(&records);
            records.retain(|record| !matches!(record, Record::Acl(_) | Record::AclMark(_)));
            prop_assert_eq!(decode_records_without_acls(&bytes), Ok(records));
        }

        #[test]
        fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..64)) {
            let _ = decode_records(&bytes);
        }

        #[test]
        fn truncated_records_are_an_error(record in strategies::record()) {
            let bytes = encoded(&[record]);
            for length in 0..bytes.len() {
                prop_assert!(decode_records(&bytes[..length]).is_err());
            }
        }
    }
}
