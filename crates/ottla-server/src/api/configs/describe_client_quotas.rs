//! DescribeClientQuotas (key 48): the quotas of the entities that match a filter (KIP-546).
//!
//! Versions 0 and 1, which is flexible. Source of the checks and their messages: Kafka `ClientQuotasImage.describe`.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_metadata::{AclOperation, EntityName, QuotaEntity, QuotaKind, QuotaValue};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::describe_client_quotas_request::ComponentData;
use ottla_protocol::messages::describe_client_quotas_response::{EntityData, EntryData, ValueData};
use ottla_protocol::messages::{DescribeClientQuotasRequest, DescribeClientQuotasResponse};

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

const MATCH_EXACT: i8 = 0;
const MATCH_DEFAULT: i8 = 1;
const MATCH_SPECIFIED: i8 = 2;

/// The types of the parts that an entity must have, each with its name, or with `None` if any name or the default will do.
type Filter<'a> = BTreeMap<&'a str, Option<EntityName>>;

impl Handler for DescribeClientQuotasRequest {
    const ACCESS: Access<Self> = Access::Cluster(AclOperation::DescribeConfigs, |_, failure, _| refusal(failure));
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(
    broker: &Arc<Broker>,
    _: Call<'_>,
    request: DescribeClientQuotasRequest,
) -> Outcome<DescribeClientQuotasResponse> {
    let (response, image) = (DescribeClientQuotasResponse::default(), broker.image());
    Outcome::Done(match read_filter(&request.components) {
        Ok(filter) => {
            let found = image.client_quotas.iter().filter(|(entity, _)| matches(entity, &filter, request.strict));
            response.with_entries(Some(found.map(|(entity, quotas)| entry(entity, quotas)).collect()))
        }
        Err(failure) => refusal(failure),
    })
}

fn refusal(failure: Failure) -> DescribeClientQuotasResponse {
    DescribeClientQuotasResponse::default()
        .with_error_code(failure.code.code())
        .with_error_message(failure.message.map(wire::text))
        .with_entries(None)
}

fn read_filter(components: &[ComponentData]) -> Result<Filter<'_>, Failure> {
    let invalid = |message: &str| Err(Failure::new(ErrorCode::InvalidRequest, message));
    let mut filter = Filter::new();
    for component in components {
        let entity_type = component.entity_type.as_str();
        if entity_type.is_empty() {
            return invalid("Invalid empty entity type.");
        }
        if QuotaEntity::default().part_mut(entity_type).is_none() {
            return Err(Failure::new(ErrorCode::UnsupportedVersion, format!("Unsupported entity type {entity_type}")));
        }
        let name = match (component.match_type, component._match.as_deref()) {
            (MATCH_EXACT, Some(name)) => {
                let address = wire::canonical_address(name).filter(|_| entity_type == "ip");
                Some(EntityName::Named(address.unwrap_or_else(|| name.to_owned())))
            }
            (MATCH_DEFAULT, None) => Some(EntityName::Default),
            (MATCH_SPECIFIED, None) => None,
            (MATCH_EXACT, None) => return invalid("Request specified MATCH_TYPE_EXACT, but set match string to null."),
            (MATCH_DEFAULT, _) => {
                return invalid("Request specified MATCH_TYPE_DEFAULT, but also specified a match string.");
            }
            (MATCH_SPECIFIED, _) => {
                return invalid("Request specified MATCH_TYPE_SPECIFIED, but also specified a match string.");
            }
            (other, _) => return invalid(&format!("Unknown match type {other}")),
        };
        if filter.insert(entity_type, name).is_some() {
            return invalid(&format!("Entity type {entity_type} cannot appear more than once in the filter."));
        }
    }
    if filter.contains_key("ip") && filter.len() > 1 {
        return invalid(
            "Invalid entity filter component combination. IP filter component should not be used with user or clientId filter component.",
        );
    }
    Ok(filter)
}

/// Returns true if `entity` has all parts of `filter`, and no others if the filter `is_strict`.
fn matches(entity: &QuotaEntity, filter: &Filter<'_>, is_strict: bool) -> bool {
    let is_wanted = |(entity_type, name): &(&str, &EntityName)| {
        filter.get(entity_type).is_some_and(|wanted| wanted.as_ref().is_none_or(|wanted| wanted == *name))
    };
    entity.parts().filter(is_wanted).count() == filter.len() && (!is_strict || entity.parts().count() == filter.len())
}

fn entry(entity: &QuotaEntity, quotas: &BTreeMap<QuotaKind, QuotaValue>) -> EntryData {
    let parts = entity.parts().map(|(entity_type, name)| {
        EntityData::default().with_entity_type(wire::text(entity_type)).with_entity_name(name.get().map(wire::text))
    });
    let values = quotas
        .iter()
        .map(|(kind, value)| ValueData::default().with_key(wire::text(kind.name())).with_value(value.get()));
    EntryData::default().with_entity(parts.collect()).with_values(values.collect())
}
