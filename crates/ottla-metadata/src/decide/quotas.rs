//! AlterClientQuotas: sets and removes the quotas of clients (KIP-546).

use serde::{Deserialize, Serialize};

use super::{Context, Decide, Decision, RECORDS_PER_REQUEST_MAX};
use crate::{ClientQuotaRecord, Error, QuotaEntity, QuotaKind, QuotaValue, Record};

/// Changes quotas. Each entity succeeds or fails by itself. The caller has validated entities and values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlterClientQuotas {
    /// The entities, each at most once.
    pub alterations: Vec<QuotaAlteration>,
    /// Returns the response, but changes nothing.
    pub validate_only: bool,
}

/// One entity of [`AlterClientQuotas`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaAlteration {
    /// The clients that the quotas are for.
    pub entity: QuotaEntity,
    /// The new values, each kind at most once. `None` removes the quota, which is no error if it is not set.
    pub changes: Vec<(QuotaKind, Option<QuotaValue>)>,
}

impl Decide for AlterClientQuotas {
    /// One result for each entity, in the order of the request.
    type Response = Vec<Result<(), Error>>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let mut records = Vec::new();
        let alter = |QuotaAlteration { entity, changes }: &QuotaAlteration| {
            if records.len() + changes.len() > RECORDS_PER_REQUEST_MAX {
                return Err(Error::TooLarge);
            }
            let current = |kind| context.image.client_quotas.get(entity)?.get(&kind).copied();
            for &(kind, value) in changes.iter().filter(|(kind, value)| current(*kind) != *value) {
                records.push(Record::ClientQuota(ClientQuotaRecord { entity: entity.clone(), kind, value }));
            }
            Ok(())
        };
        let response = self.alterations.iter().map(alter).collect();
        if self.validate_only {
            records.clear();
        }
        Decision { records, response }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Cluster;
    use crate::{Bootstrap, EntityName, METADATA_FEATURE, METADATA_LEVELS, UpdateFeatures};

    fn alter(value: Option<f64>) -> AlterClientQuotas {
        let entity = QuotaEntity { client_id: Some(EntityName::Default), ..QuotaEntity::default() };
        let changes = vec![(QuotaKind::RequestPercentage, value.map(QuotaValue::new))];
        AlterClientQuotas { alterations: vec![QuotaAlteration { entity, changes }], validate_only: false }
    }

    fn upgrade(cluster: &mut Cluster, level: i16) {
        let levels = [(METADATA_FEATURE.to_owned(), level)].into();
        cluster.submit(&UpdateFeatures { levels, validate_only: false }).expect("this version knows it");
    }

    #[test]
    fn a_quota_lasts_until_it_is_removed() {
        let mut cluster = Cluster::of(1);
        assert_eq!(cluster.submit(&AlterClientQuotas { validate_only: true, ..alter(Some(0.1)) }), [Ok(())]);
        assert!(cluster.image.client_quotas.is_empty());
        assert_eq!(cluster.submit(&alter(Some(0.1))), [Ok(())]);
        let quotas = cluster.through_snapshot().client_quotas;
        assert_eq!(quotas.values().map(|it| it[&QuotaKind::RequestPercentage].get()).collect::<Vec<_>>(), [0.1]);
        assert_eq!(cluster.submit(&alter(None)), [Ok(())]);
        assert!(cluster.image.client_quotas.is_empty());
    }

    #[test]
    fn a_new_single_node_has_quotas_and_keeps_them_in_a_cluster() {
        let mut cluster = Cluster::founded_by(Bootstrap::default());
        cluster.start(0, 1, true);
        assert_eq!(cluster.submit(&alter(Some(1.0))), [Ok(())]);
        assert_eq!(cluster.through_snapshot().metadata_level(), 1);
        upgrade(&mut cluster, 2);
        assert_eq!(cluster.image.metadata_level(), METADATA_LEVELS.max);
        assert!(!cluster.image.features.contains_key(crate::feature::FOUNDING_FEATURE));
        assert_eq!(cluster.through_snapshot().client_quotas.len(), 1);
    }
}
