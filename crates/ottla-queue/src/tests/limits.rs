//! The limits that keep waiting jobs from workers.

use ottla_protocol::queue::Limit;

use super::*;

fn reached_limit(leader: &mut Leader) -> Option<Limit> {
    let now = leader.now;
    leader.queue().reached_limit(now)
}

#[test]
fn the_limit_on_active_jobs_holds_over_all_workers_and_a_failover() {
    let mut leader = Leader::new(Policy { active_max: Some(2), ..POLICY }, 5);
    assert_eq!((leader.fetch("a", 1), reached_limit(&mut leader)), (vec![(0, 1)], None));
    assert_eq!(leader.fetch("b", 5), [(1, 1)]);

    leader.fail_over();
    assert_eq!((leader.fetch("c", 5), reached_limit(&mut leader)), (vec![], Some(Limit::Active(2))));

    leader.acknowledge("a", 0..1, AckKind::Accept).unwrap();
    assert_eq!(leader.fetch("c", 5), [(2, 1)]);
}

#[test]
fn the_limits_on_locks_and_on_open_jobs_are_named() {
    let limit_of = |policy| {
        let mut leader = Leader::new(policy, 5);
        leader.fetch("a", 5);
        reached_limit(&mut leader)
    };
    assert_eq!(limit_of(Policy { locks_max: 3, ..POLICY }), Some(Limit::Locks(3)));
    assert_eq!(limit_of(Policy { open_max: 4, ..POLICY }), Some(Limit::Open(4)));
    assert_eq!(limit_of(POLICY), None);
}
