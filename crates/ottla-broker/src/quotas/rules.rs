//! [`Rules`]: the quotas of the metadata, arranged to find the one that applies to a client.
//!
//! For each kind of quota the most specific entity counts. The user decides first and then the client id, each in the
//! order: its name, the default, none. Source: Kafka `ClientQuotaManager.DefaultQuotaCallback`.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_metadata::{ClientQuotas, EntityName, QuotaEntity, QuotaKind};

use super::bucket::Windows;
use super::rule::Rule;

type ByKind = BTreeMap<QuotaKind, Arc<Rule>>;

/// The quotas of one image.
#[derive(Default)]
pub(super) struct Rules {
    source: ClientQuotas,
    by_entity: BTreeMap<QuotaEntity, ByKind>,
    by_user_and_client_id: ByName<ByName<ByKind>>,
    by_address: ByName<ByKind>,
}

/// A value for each form that one part of an entity can have.
#[derive(Default)]
struct ByName<T> {
    named: BTreeMap<String, T>,
    default: T,
    absent: T,
}

impl Rules {
    /// The rules for `quotas`. Those that have not changed keep their accounts.
    pub(super) fn updated(&self, quotas: &ClientQuotas, settings: &ottla_settings::Quotas) -> Rules {
        let mut rules = Rules { source: quotas.clone(), ..Rules::default() };
        for (entity, values) in quotas.iter() {
            let place = match entity.ip {
                Some(_) => rules.by_address.entry(&entity.ip),
                None => rules.by_user_and_client_id.entry(&entity.user).entry(&entity.client_id),
            };
            for (&kind, &value) in values {
                let kept = self.by_entity.get(entity).and_then(|old| old.get(&kind)).filter(|old| old.value() == value);
                let new = || Arc::new(Rule::new(entity.clone(), kind, value, windows(kind, settings)));
                place.insert(kind, kept.cloned().unwrap_or_else(new));
            }
            rules.by_entity.insert(entity.clone(), place.clone());
        }
        rules
    }

    /// Returns true if these are the rules for `quotas`.
    pub(super) fn are_of(&self, quotas: &ClientQuotas) -> bool {
        Arc::ptr_eq(&self.source, quotas)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_entity.is_empty()
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Arc<Rule>> {
        self.by_entity.values().flat_map(ByKind::values)
    }

    pub(super) fn of_client(&self, kind: QuotaKind, user: &str, client_id: &str) -> Option<&Arc<Rule>> {
        let of_user = self.by_user_and_client_id.matching(user);
        of_user.flat_map(|by_client_id| by_client_id.matching(client_id)).find_map(|rules| rules.get(&kind))
    }

    pub(super) fn of_address(&self, address: &str) -> Option<&Arc<Rule>> {
        self.by_address.matching(address).find_map(|rules| rules.get(&QuotaKind::ConnectionCreationRate))
    }
}

/// The windows of the quotas of `kind`.
pub(super) fn windows(kind: QuotaKind, settings: &ottla_settings::Quotas) -> Windows {
    if kind == QuotaKind::ControllerMutationRate {
        return Windows::new(settings.controller_quota_window_num, settings.controller_quota_window_size_seconds);
    }
    Windows::new(settings.quota_window_num, settings.quota_window_size_seconds)
}

impl<T: Default> ByName<T> {
    fn entry(&mut self, part: &Option<EntityName>) -> &mut T {
        match part {
            Some(EntityName::Named(name)) => self.named.entry(name.clone()).or_default(),
            Some(EntityName::Default) => &mut self.default,
            None => &mut self.absent,
        }
    }

    /// The values that apply to `name`, the most specific first.
    fn matching<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a T> + use<'a, T> {
        self.named.get(name).into_iter().chain([&self.default, &self.absent])
    }
}

#[cfg(test)]
mod tests {
    use ottla_metadata::QuotaValue;

    use super::*;

    #[test]
    fn the_most_specific_entity_counts() {
        let part = |name: &str| match name {
            "" => None,
            "*" => Some(EntityName::Default),
            name => Some(EntityName::Named(name.to_owned())),
        };
        let kind = QuotaKind::RequestPercentage;
        let settings = ottla_settings::load(None, &[]).unwrap().broker.quotas;
        let weakest_first =
            [("", "*"), ("", "c"), ("*", ""), ("*", "*"), ("*", "c"), ("u", ""), ("u", "*"), ("u", "c")];
        let mut quotas = ClientQuotas::default();
        let mut rules = Rules::default();
        for ((user, client_id), number) in weakest_first.into_iter().zip(1..) {
            let value = QuotaValue::new(f64::from(number));
            let entity = QuotaEntity { user: part(user), client_id: part(client_id), ip: None };
            Arc::make_mut(&mut quotas).insert(entity, [(kind, value)].into());
            rules = rules.updated(&quotas, &settings);
            assert_eq!(rules.of_client(kind, "u", "c").map(|rule| rule.value()), Some(value));
        }
        assert_eq!(rules.of_client(kind, "other", "other").map(|rule| rule.value().get()), Some(4.0));
        assert!(rules.of_client(QuotaKind::ProducerByteRate, "u", "c").is_none());
    }
}
