//! Kafka's assignor `simple`: balanced and sticky, with as few members on a partition as it takes to give each member one.

use std::iter::repeat_n;

use crate::partitions::{PartitionId, Partitions};

/// Shares out `partitions`, which are in ascending order, among members that have had the `previous` ones.
///
/// Every partition gets ⌈members ÷ partitions⌉ members, and the members' numbers of partitions differ by one at most. Within these rules a
/// member keeps what it had.
pub(super) fn assign(partitions: &[PartitionId], previous: &[&Partitions]) -> Vec<Partitions> {
    let mut shares = vec![Partitions::new(); previous.len()];
    let (Some(first), Some(last), false) = (partitions.first(), partitions.last(), previous.is_empty()) else {
        return shares;
    };
    let members_each = previous.len().div_ceil(partitions.len());
    let places = members_each * partitions.len();
    let (quota, mut extras) = (places / previous.len(), places % previous.len());
    let mut vacancies = vec![members_each; partitions.len()];

    let mut keep = |share: &mut Partitions, previous: &Partitions, count: usize| {
        for partition in previous.range(first..=last) {
            let vacancy = partitions.binary_search(partition).ok().filter(|at| vacancies[*at] > 0);
            if let Some(at) = vacancy
                && share.len() < count
                && share.insert(*partition)
            {
                vacancies[at] -= 1;
            }
        }
    };
    for (share, previous) in shares.iter_mut().zip(previous) {
        keep(share, previous, quota);
    }
    for (share, previous) in shares.iter_mut().zip(previous) {
        if extras > 0 {
            keep(share, previous, quota + 1);
            extras -= usize::from(share.len() > quota);
        }
    }

    // No member is offered a partition twice here: if partitions are shared, the quota is one, and a member below it has none.
    let mut vacant = partitions.iter().zip(vacancies).flat_map(|(partition, count)| repeat_n(*partition, count));
    for share in &mut shares {
        share.extend(vacant.by_ref().take(quota.saturating_sub(share.len())));
    }
    for partition in vacant {
        let share = shares.iter_mut().find(|share| share.len() == quota && !share.contains(&partition));
        share.expect("more members are at their quota than a partition with a vacancy has").insert(partition);
    }
    shares
}

#[cfg(test)]
mod tests {
    use ottla_base::{PartitionIndex, TopicId, Uuid};
    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    use super::*;

    fn partition(index: i32) -> PartitionId {
        (TopicId(Uuid([1; 16])), PartitionIndex(index))
    }

    fn assigned(count: i32, previous: &[Partitions]) -> Vec<Partitions> {
        assign(&Vec::from_iter((0..count).map(partition)), &Vec::from_iter(previous))
    }

    #[test]
    fn a_new_member_takes_only_what_the_others_have_too_many_of() {
        let before = assigned(6, &[Partitions::new(), Partitions::new()]);
        let after = assigned(6, &[before[0].clone(), before[1].clone(), Partitions::new()]);
        assert!(after[0].is_subset(&before[0]) && after[1].is_subset(&before[1]));
        assert_eq!(Vec::from_iter(after.iter().map(Partitions::len)), [2, 2, 2]);
    }

    proptest! {
        #[test]
        fn any_assignment_is_balanced_and_stays_as_it_is(
            count in 1..9,
            previous in vec(btree_set((0..10).prop_map(partition), 0..6), 1..20),
        ) {
            let shares = assigned(count, &previous);
            let members_each = previous.len().div_ceil(count as usize);
            for index in 0..10 {
                let members = shares.iter().filter(|share| share.contains(&partition(index))).count();
                prop_assert_eq!(members, if index < count { members_each } else { 0 });
            }
            let sizes = Vec::from_iter(shares.iter().map(Partitions::len));
            let (least, most) = (*sizes.iter().min().unwrap(), *sizes.iter().max().unwrap());
            prop_assert!(least >= 1 && most - least <= 1, "{:?}", sizes);
            prop_assert_eq!(assigned(count, &shares), shares);
        }
    }
}
