//! The number of units that each member gets of each pool. A member's *load* is its number over all pools.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::pool::Pool;

/// The most passes over the pools. One pool takes one pass; only long chains of overlapping subscriptions come near the limit.
const PASSES_MAX: usize = 100;

/// Changes the quotas until they cover all units, and no unit could go to a subscriber whose load is less by two. With one pool, that takes
/// as few units from their members as possible.
pub(super) fn balance(pools: &mut [Pool<'_>], member_count: usize) {
    let mut loads = vec![0; member_count];
    for pool in &*pools {
        pool.subscribers.iter().zip(&pool.quotas).for_each(|(member, quota)| loads[*member] += quota);
    }
    // Pools with few subscribers have little choice, and the others make up for it.
    pools.sort_by_key(|pool| pool.subscribers.len());
    for _ in 0..PASSES_MAX {
        let changes: usize = pools.iter_mut().map(|pool| level(pool, &mut loads)).sum();
        if changes == 0 {
            return;
        }
    }
}

/// Divides the units of one pool evenly. The first subscribers get those that are left over.
pub(super) fn divide(pool: &mut Pool<'_>) {
    let (units, subscribers) = (pool.units.len(), pool.subscribers.len());
    pool.quotas = (0..subscribers).map(|slot| units / subscribers + usize::from(slot < units % subscribers)).collect();
}

/// Hands the pool's free units to the least loaded subscribers, and then units of the most loaded. Returns the number of both.
fn level(pool: &mut Pool<'_>, loads: &mut [usize]) -> usize {
    let mut free = pool.units.len() - pool.quotas.iter().sum::<usize>();
    let by_slot = || pool.subscribers.iter().map(|member| loads[*member]).zip(0_usize..);
    // Among equals the last subscriber takes first, as in Kafka.
    let mut takers: BTreeSet<_> = by_slot().map(|(load, slot)| (load, Reverse(slot))).collect();
    // A member that takes has the least load, so it never has to give in the same pass.
    let mut givers: BTreeSet<_> = by_slot().filter(|(_, slot)| pool.quotas[*slot] > 0).collect();
    let mut changes = 0;
    while let Some((least, Reverse(taker))) = takers.pop_first() {
        if free > 0 {
            free -= 1;
        } else {
            let Some((most, giver)) = givers.pop_last().filter(|(most, _)| *most >= least + 2) else { break };
            pool.quotas[giver] -= 1;
            loads[pool.subscribers[giver]] -= 1;
            takers.remove(&(most, Reverse(giver)));
            takers.insert((most - 1, Reverse(giver)));
            givers.extend((pool.quotas[giver] > 0).then_some((most - 1, giver)));
        }
        pool.quotas[taker] += 1;
        loads[pool.subscribers[taker]] += 1;
        takers.insert((least + 1, Reverse(taker)));
        changes += 1;
    }
    changes
}
