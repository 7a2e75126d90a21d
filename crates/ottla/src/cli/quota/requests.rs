//! The requests that read and change quotas.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use anyhow::Context as _;
use ottla_metadata::{EntityName, QuotaEntity};
use ottla_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use ottla_protocol::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest, StrBytes};

use crate::cli::connect::Session;
use crate::cli::refusal::Refusal;

const VERSIONS: RangeInclusive<i16> = 0..=1;

/// The values of one entity's quotas, by their names.
pub(in crate::cli) type Values = BTreeMap<String, f64>;

/// All quotas of the cluster.
pub(in crate::cli) async fn describe(session: &Session) -> anyhow::Result<BTreeMap<QuotaEntity, Values>> {
    let response = session.cluster.call_any(VERSIONS, &DescribeClientQuotasRequest::default()).await?;
    Refusal::check(response.error_code, response.error_message.as_ref())?;
    let mut quotas = BTreeMap::new();
    for entry in response.entries.unwrap_or_default() {
        let mut entity = QuotaEntity::default();
        for part in entry.entity {
            let unknown = || format!("this version knows no quotas for a {}", part.entity_type);
            *entity.part_mut(&part.entity_type).with_context(unknown)? =
                Some(EntityName::new(part.entity_name.as_deref()));
        }
        quotas.insert(entity, entry.values.iter().map(|quota| (quota.key.to_string(), quota.value)).collect());
    }
    Ok(quotas)
}

/// Sets and removes quotas of `entity`, all or none.
pub(in crate::cli) async fn alter(
    session: &Session,
    entity: &QuotaEntity,
    set: &Values,
    removed: &[String],
) -> anyhow::Result<()> {
    let text = |text: &str| StrBytes::from_string(text.to_owned());
    let parts = entity.parts().map(|(entity_type, name)| {
        EntityData::default().with_entity_type(text(entity_type)).with_entity_name(name.get().map(text))
    });
    let set = set.iter().map(|(name, value)| OpData::default().with_key(text(name)).with_value(*value));
    let removed = removed.iter().map(|name| OpData::default().with_key(text(name)).with_remove(true));
    let entry = EntryData::default().with_entity(parts.collect()).with_ops(set.chain(removed).collect());
    let response =
        session.cluster.call_any(VERSIONS, &AlterClientQuotasRequest::default().with_entries(vec![entry])).await?;
    let result = response.entries.first().context("the broker tells nothing")?;
    Ok(Refusal::check(result.error_code, result.error_message.as_ref())?)
}
