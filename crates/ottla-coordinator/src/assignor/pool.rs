//! [`Pool`]: partitions that have the same subscribers, and the choice of which of them each subscriber gets.

use std::collections::BTreeMap;

use super::Member;
use crate::partitions::PartitionId;

/// Partitions that go to one member together.
#[derive(Debug)]
pub(super) struct Unit<'a> {
    pub(super) partitions: Vec<PartitionId>,
    /// The racks in which all of them can be read.
    pub(super) racks: Vec<&'a str>,
}

/// Units that any of some members may get. A *slot* is a position in `subscribers`.
#[derive(Debug)]
pub(super) struct Pool<'a> {
    pub(super) subscribers: &'a [usize],
    /// The number of units for each slot. It begins as the number that the member has.
    pub(super) quotas: Vec<usize>,
    pub(super) units: Vec<Unit<'a>>,
    /// For each unit, the slot that has it so far.
    previous: Vec<Option<usize>>,
}

/// The state of [`Pool::share`].
struct Shares {
    /// For each unit, the slot that gets it.
    slots: Vec<Option<usize>>,
    /// For each slot, the number of units that it is yet to get.
    room: Vec<usize>,
}

impl<'a> Pool<'a> {
    /// The pool of `units`. `owners` has the member that each partition was assigned to.
    pub(super) fn new(
        subscribers: &'a [usize],
        units: Vec<Unit<'a>>,
        owners: &BTreeMap<PartitionId, usize>,
    ) -> Pool<'a> {
        let slot = |partition| subscribers.binary_search(owners.get(partition)?).ok();
        let previous: Vec<_> = units.iter().map(|unit| unit.partitions.iter().find_map(slot)).collect();
        let mut quotas = vec![0; subscribers.len()];
        previous.iter().flatten().for_each(|slot| quotas[*slot] += 1);
        Pool { subscribers, quotas, units, previous }
    }

    /// Each unit with the member that gets it. The quotas must add up to the number of units.
    pub(super) fn share(&self, members: &[Member<'_>]) -> impl Iterator<Item = (usize, &Unit<'a>)> {
        let racks: Vec<Option<&str>> = self.subscribers.iter().map(|member| members[*member].rack).collect();
        let is_near = |unit: &Unit<'_>, slot: usize| {
            unit.racks.is_empty() || racks[slot].is_none_or(|rack| unit.racks.contains(&rack))
        };
        let mut shares = Shares { slots: vec![None; self.units.len()], room: self.quotas.clone() };
        self.keep(&mut shares, is_near);
        self.give_within_racks(&mut shares, &racks);
        self.keep(&mut shares, |_, _| true);
        let mut free = shares.room.into_iter().enumerate().flat_map(|(slot, room)| std::iter::repeat_n(slot, room));
        shares.slots.into_iter().zip(&self.units).map(move |(slot, unit)| {
            let slot = slot.or_else(|| free.next()).expect("the quotas have capacity for every unit");
            (self.subscribers[slot], unit)
        })
    }

    /// Leaves the units that pass `may_stay` with the members that have them, as far as those have room.
    fn keep(&self, shares: &mut Shares, may_stay: impl Fn(&Unit<'_>, usize) -> bool) {
        for (at, (unit, previous)) in self.units.iter().zip(&self.previous).enumerate() {
            if let Some(slot) = previous.filter(|slot| shares.room[*slot] > 0 && may_stay(unit, *slot))
                && shares.slots[at].is_none()
            {
                shares.give(at, slot);
            }
        }
    }

    /// Gives free units to members in one of their racks: those with the fewest racks first, each to the rack with the most room.
    fn give_within_racks(&self, shares: &mut Shares, racks: &[Option<&str>]) {
        let mut places = BTreeMap::<&str, Vec<usize>>::new();
        for (slot, rack) in racks.iter().enumerate().rev() {
            if let Some(rack) = rack {
                places.entry(rack).or_default().extend(std::iter::repeat_n(slot, shares.room[slot]));
            }
        }
        let mut free: Vec<usize> = (0..self.units.len()).filter(|at| shares.slots[*at].is_none()).collect();
        free.sort_by_key(|at| self.units[*at].racks.len());
        for at in free {
            let roomiest = self.units[at].racks.iter().max_by_key(|rack| places.get(*rack).map_or(0, Vec::len));
            if let Some(slot) = roomiest.and_then(|rack| places.get_mut(rack)?.pop()) {
                shares.give(at, slot);
            }
        }
    }
}

impl Shares {
    fn give(&mut self, unit: usize, slot: usize) {
        self.slots[unit] = Some(slot);
        self.room[slot] -= 1;
    }
}
