//! AlterClientQuotas (key 49): sets and removes quotas (KIP-546), or only validates that.
//!
//! Versions 0 and 1, which is flexible. Each entity succeeds or fails as a whole. Source of the checks and their messages: Kafka
//! `ClientQuotaControlManager`. Unlike there, an address must be written as one: a host's name may mean another address on each broker.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_broker::audit::settle;
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_metadata::{
    AclOperation, AlterClientQuotas, EntityName, QuotaAlteration, QuotaEntity, QuotaKind, QuotaValue,
};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use ottla_protocol::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, alter_client_quotas_response as response,
};
use ottla_security::audit::{self, Actor};

use crate::api::access::Access;
use crate::api::common::by_topic::{TopicChange as Change, outcomes, valid_changes};
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The longest name that version 0 of DescribeClientQuotas can tell.
const NAME_BYTES_MAX: usize = i16::MAX as usize;

impl Handler for AlterClientQuotasRequest {
    const ACCESS: Access<Self> = Access::Cluster(AclOperation::AlterConfigs, refusal);
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: AlterClientQuotasRequest,
) -> Outcome<AlterClientQuotasResponse> {
    let changes = read_changes(request.entries);
    let decision = AlterClientQuotas { alterations: valid_changes(&changes), validate_only: request.validate_only };
    let actor = Actor::of(call.connection);
    let meant = changes.iter().map(|it| it.change.as_ref().ok().filter(|_| !decision.validate_only));
    let attempts: Vec<_> = meant.map(|it| Some(broker.authorization.audit().attempt(&actor, audited(it?)))).collect();
    let (broker, memory) = (broker.clone(), call.memory);
    Outcome::later(async move {
        // The changes were read from the request and live until the response, so its memory stays charged as long.
        let _memory = memory;
        let decided = if decision.alterations.is_empty() {
            Ok(Vec::new())
        } else {
            broker.controller.decide_with_default_timeout(decision).await
        };
        broker.quotas.catch_up();

        let entries = outcomes(changes, decided).zip(attempts).map(|((entity, outcome), attempt)| {
            attempt.into_iter().for_each(|attempt| settle(attempt, &outcome));
            result(entity, outcome.err())
        });
        let response = AlterClientQuotasResponse::default().with_entries(entries.collect());
        broker.authorization.audit().written().await;
        response
    })
}

fn refusal(request: &AlterClientQuotasRequest, failure: Failure, _: i16) -> AlterClientQuotasResponse {
    let entries = request.entries.iter().map(|entry| result(entry.entity.clone(), Some(failure.clone())));
    AlterClientQuotasResponse::default().with_entries(entries.collect())
}

fn audited(QuotaAlteration { entity, changes }: &QuotaAlteration) -> audit::Change {
    let changes = changes.iter().map(|(kind, value)| (kind.name(), value.map(QuotaValue::get)));
    audit::Change::QuotasAltered { of: entity.to_string(), changes: audit::Change::summary(changes) }
}

/// Reads the entries of a request. An entity that occurs more than once is refused.
fn read_changes(entries: Vec<EntryData>) -> Vec<Change<Vec<EntityData>, QuotaAlteration>> {
    let mut occurrences = BTreeMap::new();
    for entity in entries.iter().filter_map(|entry| read_entity(&entry.entity).ok()) {
        *occurrences.entry(entity).or_insert(0) += 1;
    }
    let read = |entry: &EntryData| match read_entity(&entry.entity)? {
        entity if occurrences[&entity] > 1 => Err(format!("Ignoring duplicate entity {entity}")),
        entity => read_alteration(entity, &entry.ops),
    };
    let invalid = |message| Failure::new(ErrorCode::InvalidRequest, message);
    entries.into_iter().map(|entry| Change { change: read(&entry).map_err(invalid), topic: entry.entity }).collect()
}

fn read_entity(parts: &[EntityData]) -> Result<QuotaEntity, String> {
    let mut entity = QuotaEntity::default();
    for EntityData { entity_type, entity_name, .. } in parts {
        let part =
            entity.part_mut(entity_type).ok_or_else(|| format!("Unhandled client quota entity type: {entity_type}"))?;
        *part = match entity_name.as_deref() {
            _ if part.is_some() => {
                return Err(format!("Invalid client quota entity, duplicate entity entry {entity_type}"));
            }
            Some("") => return Err(format!("Empty {entity_type} not supported")),
            Some(name) if name.len() > NAME_BYTES_MAX => return Err(format!("The {entity_type} is too long")),
            name => Some(EntityName::new(name)),
        };
    }
    if parts.is_empty() {
        return Err("Invalid empty client quota entity".to_owned());
    }
    if entity.ip.is_some() && parts.len() > 1 {
        return Err(
            "Invalid quota entity combination, IP entity should not be combined with User or ClientId".to_owned()
        );
    }
    if let Some(EntityName::Named(ip)) = &mut entity.ip {
        *ip = wire::canonical_address(ip).ok_or_else(|| format!("{ip} is not a valid IP address."))?;
    }
    Ok(entity)
}

fn read_alteration(entity: QuotaEntity, operations: &[OpData]) -> Result<QuotaAlteration, String> {
    let mut changes = BTreeMap::new();
    for OpData { key, value, remove, .. } in operations {
        let kind = match QuotaKind::by_name(key).filter(|kind| entity.can_have(*kind)) {
            Some(kind) => kind,
            None if *remove => continue,
            None => return Err(format!("Invalid configuration key {key}")),
        };
        let value = if *remove { None } else { Some(read_value(kind, *value)?) };
        if changes.insert(kind, value).is_some() {
            return Err(format!("Duplicate quota key {key}"));
        }
    }
    Ok(QuotaAlteration { entity, changes: changes.into_iter().collect() })
}

fn read_value(kind: QuotaKind, value: f64) -> Result<QuotaValue, String> {
    let (max, type_name, is_whole) = match kind {
        QuotaKind::ProducerByteRate | QuotaKind::ConsumerByteRate => (i64::MAX as f64, "a LONG", true),
        QuotaKind::ConnectionCreationRate => (f64::from(i32::MAX), "an INT", true),
        QuotaKind::RequestPercentage | QuotaKind::ControllerMutationRate => (f64::MAX, "a DOUBLE", false),
    };
    let key = kind.name();
    if value.is_nan() || value <= 0.0 {
        Err(format!("Quota {key} must be greater than 0"))
    } else if value > max {
        Err(format!("Proposed value for {key} is too large for {type_name}."))
    } else if is_whole && value.fract() > 1e-6 {
        Err(format!("{key} cannot be a fractional value."))
    } else {
        Ok(QuotaValue::new(value))
    }
}

fn result(entity: Vec<EntityData>, failure: Option<Failure>) -> response::EntryData {
    let part = |part: EntityData| {
        response::EntityData::default().with_entity_type(part.entity_type).with_entity_name(part.entity_name)
    };
    let Failure { code, message, .. } = failure.unwrap_or(ErrorCode::None.into());
    response::EntryData::default()
        .with_entity(entity.into_iter().map(part).collect())
        .with_error_code(code.code())
        .with_error_message(message.map(wire::text))
}
