//! [`Acls`]: all ACLs of the cluster, indexed so that a request looks only at those of its own resource and principal.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_base::Principal;

use super::shards::Shards;
use crate::{Acl, AclFilter, AclResourceType, PatternType};

/// All ACLs of the cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Acls {
    /// The ACLs of each resource name, sorted.
    by_resource: Shards<Arc<str>, Arc<Vec<Arc<Acl>>>>,
    /// The same ACLs, by the names of their principals.
    by_principal: Shards<Arc<str>, Arc<BTreeSet<Arc<Acl>>>>,
    /// The number of prefixed ACLs for each length of prefix. Only these beginnings of a name are looked up.
    prefix_lengths: BTreeMap<usize, usize>,
}

impl Acls {
    /// Returns true if there are none.
    pub fn is_empty(&self) -> bool {
        self.by_resource.len() == 0
    }

    /// All ACLs. Those of one pattern follow each other.
    pub fn iter(&self) -> impl Iterator<Item = &Acl> {
        self.by_resource.values().flat_map(|acls| acls.iter()).map(Arc::as_ref)
    }

    /// Returns true if `acl` is among them.
    pub fn contains(&self, acl: &Acl) -> bool {
        self.by_principal.get(acl.principal.name()).is_some_and(|acls| acls.contains(acl))
    }

    /// The ACLs that name exactly this principal.
    pub fn of_principal<'a>(&'a self, principal: &'a Principal) -> impl Iterator<Item = &'a Acl> {
        self.of_principals_named(principal.name()).filter(move |acl| acl.principal == *principal)
    }

    /// The ACLs that [cover](Acl::covers) a resource: for each pattern that has any, its ACLs sorted by principal.
    pub fn covering<'a>(
        &'a self,
        resource_type: AclResourceType,
        name: &'a str,
    ) -> impl Iterator<Item = &'a [Arc<Acl>]> {
        let literal = [name, Acl::WILDCARD].map(|name| (name, PatternType::Literal));
        let prefixes = self.prefix_lengths.range(..=name.len()).filter_map(|(length, _)| name.get(..*length));
        let patterns = literal.into_iter().chain(prefixes.map(|prefix| (prefix, PatternType::Prefixed)));
        patterns.filter_map(move |(name, pattern_type)| {
            let (acls, wanted) = (self.of_resources_named(name), (resource_type, pattern_type));
            let begin = acls.partition_point(|acl| (acl.resource_type, acl.pattern_type) < wanted);
            let end = acls.partition_point(|acl| (acl.resource_type, acl.pattern_type) <= wanted);
            (begin < end).then(|| &acls[begin..end])
        })
    }

    /// The ACLs that `filter` selects, sorted.
    pub fn select(&self, filter: &AclFilter) -> Vec<&Acl> {
        let mut selected: Vec<_> = self.candidates(filter).filter(|acl| filter.matches(acl)).collect();
        selected.sort_unstable();
        selected
    }

    /// The ACLs that have to be compared with `filter`.
    pub(crate) fn candidates(&self, filter: &AclFilter) -> Box<dyn Iterator<Item = &Acl> + '_> {
        match (&filter.resource_name, filter.principal.as_ref().and_then(|text| text.split_once(':'))) {
            (Some(name), _) if !filter.covering => Box::new(self.of_resources_named(name).iter().map(Arc::as_ref)),
            (_, Some((_, name))) => Box::new(self.of_principals_named(name)),
            _ => Box::new(self.iter()),
        }
    }

    fn of_resources_named(&self, name: &str) -> &[Arc<Acl>] {
        self.by_resource.get(name).map_or(&[], |acls| acls.as_slice())
    }

    fn of_principals_named<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a Acl> + use<'a> {
        self.by_principal.get(name).into_iter().flat_map(|acls| acls.iter()).map(Arc::as_ref)
    }

    /// Adds `acl`, unless it is there.
    pub fn insert(&mut self, acl: Acl) {
        let acl = Arc::new(acl);
        let Err(position) = self.of_resources_named(&acl.resource_name).binary_search(&acl) else { return };
        change(&mut self.by_resource, &acl.resource_name, |acls| acls.insert(position, acl.clone()));
        change(&mut self.by_principal, acl.principal.name(), |acls| acls.insert(acl.clone()));
        if acl.pattern_type == PatternType::Prefixed {
            *self.prefix_lengths.entry(acl.resource_name.len()).or_default() += 1;
        }
    }

    /// Removes `acl`, if it is there.
    pub fn remove(&mut self, acl: &Acl) {
        let found = self.of_resources_named(&acl.resource_name).binary_search_by(|it| it.as_ref().cmp(acl));
        let Ok(position) = found else { return };
        change(&mut self.by_resource, &acl.resource_name, |acls| acls.remove(position));
        change(&mut self.by_principal, acl.principal.name(), |acls| acls.remove(acl));
        if acl.pattern_type == PatternType::Prefixed {
            self.prefix_lengths.entry(acl.resource_name.len()).and_modify(|count| *count -= 1);
            self.prefix_lengths.retain(|_, count| *count > 0);
        }
    }
}

/// Changes the ACLs of `name`, which is in the index only while it has some.
fn change<T: Clone + Default + PartialEq, R>(
    index: &mut Shards<Arc<str>, Arc<T>>,
    name: &str,
    change: impl FnOnce(&mut T) -> R,
) {
    let mut acls = index.remove(name).unwrap_or_default();
    change(Arc::make_mut(&mut acls));
    if *acls != T::default() {
        index.insert(name.into(), acls);
    }
}
