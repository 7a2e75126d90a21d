//! Client quotas (KIP-546).

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use ottla_base::CollectMap as _;
pub use ottla_metadata::{EntityName, QuotaEntity, QuotaKind};
use ottla_protocol::ApiKey;
use ottla_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use ottla_protocol::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest, StrBytes};

use crate::text::parse_rate;
use crate::{Admin, Error, Rejection, Result};

const VERSIONS: RangeInclusive<i16> = 0..=1;

/// The quotas of one entity, by name.
pub type Quotas = BTreeMap<String, f64>;

/// Parses the value of a quota of `kind`.
pub fn parse_value(kind: QuotaKind, text: &str) -> Result<f64, &'static str> {
    match text.parse::<f64>() {
        Ok(number) if number > 0.0 && number.is_finite() => Ok(number),
        Err(_) if kind.name().ends_with("_byte_rate") => Ok(parse_rate(text)? as f64),
        _ => Err("expected a number above 0; only byte rates take a unit"),
    }
}

impl Admin {
    /// Fetches the quotas of all entities. Errors: [`Error::UnknownQuotaEntity`].
    pub async fn describe_quotas(&self) -> Result<BTreeMap<QuotaEntity, Quotas>> {
        let entries = self
            .retrying(|| async {
                let response = self.cluster.call_any(VERSIONS, &DescribeClientQuotasRequest::default()).await?;
                Rejection::check(response.error_code, response.error_message.as_ref())?;
                Ok(response.entries.unwrap_or_default())
            })
            .await?;
        let mut quotas = BTreeMap::new();
        for entry in entries {
            let mut entity = QuotaEntity::default();
            for part in entry.entity {
                let unknown = || Error::UnknownQuotaEntity(part.entity_type.to_string());
                *entity.part_mut(&part.entity_type).ok_or_else(unknown)? =
                    Some(EntityName::new(part.entity_name.as_deref()));
            }
            quotas.insert(entity, entry.values.iter().map(|quota| (quota.key.to_string(), quota.value)).collect_map());
        }
        Ok(quotas)
    }

    /// Sets and removes quotas of `entity`, all or none.
    pub async fn alter_quotas(&self, entity: &QuotaEntity, set: &Quotas, remove: &[String]) -> Result<()> {
        let request = AlterClientQuotasRequest::default().with_entries(vec![alteration(entity, set, remove)]);
        self.retrying(|| async {
            let response = self.cluster.call_any(VERSIONS, &request).await?;
            let result = response.entries.first().ok_or(Error::InvalidResponse(ApiKey::AlterClientQuotas))?;
            Ok(Rejection::check(result.error_code, result.error_message.as_ref())?)
        })
        .await
    }

    /// Deletes the quotas of `entity` that are in `kinds`, or all if it is empty. Returns those that were set.
    pub async fn delete_quotas(&self, entity: &QuotaEntity, kinds: &[QuotaKind]) -> Result<Quotas> {
        let mut deleted = self.describe_quotas().await?.remove(entity).unwrap_or_default();
        deleted.retain(|name, _| kinds.is_empty() || kinds.iter().any(|kind| kind.name() == name));
        if !deleted.is_empty() {
            let names: Vec<String> = deleted.keys().cloned().collect();
            self.alter_quotas(entity, &Quotas::new(), &names).await?;
        }
        Ok(deleted)
    }
}

fn alteration(entity: &QuotaEntity, set: &Quotas, remove: &[String]) -> EntryData {
    let text = |text: &str| StrBytes::from_string(text.to_owned());
    let parts = entity.parts().map(|(entity_type, name)| {
        EntityData::default().with_entity_type(text(entity_type)).with_entity_name(name.get().map(text))
    });
    let set = set.iter().map(|(name, value)| OpData::default().with_key(text(name)).with_value(*value));
    let remove = remove.iter().map(|name| OpData::default().with_key(text(name)).with_remove(true));
    EntryData::default().with_entity(parts.collect()).with_ops(set.chain(remove).collect())
}
