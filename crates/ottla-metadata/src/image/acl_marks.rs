//! [`AclMarks`]: the ACLs that exist only because mirrors have copied them. A mirror deletes no others.
//!
//! An ACL has the mark of each mirror whose source has it, unless an operator has created it too. Then it has none.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_base::Uuid;

use crate::{Acl, AclMarkRecord, Image, Record};

/// The marked ACLs, by the id of the mirror.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AclMarks(Arc<BTreeMap<Uuid, BTreeSet<Arc<Acl>>>>);

impl AclMarks {
    /// True if `acl` has the mark of this mirror.
    pub fn contains(&self, mirror_id: Uuid, acl: &Acl) -> bool {
        self.0.get(&mirror_id).is_some_and(|acls| acls.contains(acl))
    }

    /// The ids of the mirrors that have marked `acl`. Some may have been deleted since.
    pub fn mirrors_of(&self, acl: &Acl) -> impl Iterator<Item = Uuid> {
        self.0.iter().filter(move |(_, acls)| acls.contains(acl)).map(|(mirror_id, _)| *mirror_id)
    }

    /// True if any mirror has marked `acl`.
    pub fn is_marked(&self, acl: &Acl) -> bool {
        self.mirrors_of(acl).next().is_some()
    }

    /// True if `acl` has marks, but not that of this mirror.
    pub fn lacks(&self, mirror_id: Uuid, acl: &Acl) -> bool {
        !self.contains(mirror_id, acl) && self.is_marked(acl)
    }

    pub(crate) fn records(&self) -> impl Iterator<Item = Record> {
        self.0.iter().flat_map(|(&mirror_id, acls)| {
            acls.iter().map(move |acl| Record::AclMark(AclMarkRecord { mirror_id, acl: Acl::clone(acl), is_set: true }))
        })
    }

    /// Removes all marks of `acl`.
    pub(crate) fn clear(&mut self, acl: &Acl) {
        for mirror_id in Vec::from_iter(self.mirrors_of(acl)) {
            self.remove(mirror_id, acl);
        }
    }

    fn remove(&mut self, mirror_id: Uuid, acl: &Acl) {
        let marks = Arc::make_mut(&mut self.0);
        if let Some(acls) = marks.get_mut(&mirror_id) {
            acls.remove(acl);
        }
        marks.retain(|_, acls| !acls.is_empty());
    }
}

impl Image {
    pub(crate) fn set_acl_mark(&mut self, AclMarkRecord { mirror_id, acl, is_set }: &AclMarkRecord) {
        if *is_set && self.acls.contains(acl) {
            Arc::make_mut(&mut self.acl_marks.0).entry(*mirror_id).or_default().insert(Arc::new(acl.clone()));
        } else {
            self.acl_marks.remove(*mirror_id, acl);
        }
    }

    /// Removes a mirror. If it leaves promoted topics, its ACLs become the cluster's own. Otherwise they stay marked, so
    /// that a mirror that is created in its place takes them over.
    pub(crate) fn remove_mirror(&mut self, name: &str) {
        let Some(mirror) = Arc::make_mut(&mut self.mirrors).remove(name) else { return };
        if self.topics_of_mirror(mirror.mirror_id).next().is_some() {
            let marked = self.acl_marks.0.get(&mirror.mirror_id).cloned().unwrap_or_default();
            marked.iter().for_each(|acl| self.acl_marks.clear(acl));
        }
    }
}
