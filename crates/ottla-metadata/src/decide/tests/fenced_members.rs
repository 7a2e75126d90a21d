//! Brokers that stay in the ISR although they are fenced, because all were down at once.

use super::cluster::{MIN_ISR_2, reassign, restart_all};
use crate::testing::{Cluster, brokers, roles};

#[test]
fn fenced_member_of_the_isr_keeps_no_other_out_of_the_elr() {
    let mut cluster = Cluster::of(3);
    cluster.create_on("t", &[0, 1, 2], &MIN_ISR_2);
    restart_all(&mut cluster, 2);
    cluster.fence(2);
    [0, 1].into_iter().for_each(|broker_id| cluster.unfence(broker_id, Vec::new()));
    assert_eq!(roles(cluster.partition("t")), (Some(0), vec![0, 1, 2], vec![]));

    cluster.fence(1);
    assert_eq!(roles(cluster.partition("t")), (Some(0), vec![0], vec![1, 2]));
}

#[test]
fn reassignment_does_not_count_on_a_fenced_member_of_the_isr() {
    let mut cluster = Cluster::of(3);
    cluster.create_on("t", &[0, 1], &MIN_ISR_2);
    reassign(&mut cluster, "t", Some(&[1, 2])).expect("they are registered");
    restart_all(&mut cluster, 1);
    cluster.fence(1);
    cluster.unfence(0, Vec::new());

    cluster.alter(&cluster.isr_change("t", &[0, 1, 2])).expect("a valid change");
    assert_eq!(cluster.partition("t").removing, brokers(&[0]));

    cluster.start(1, 2, false);
    assert_eq!(cluster.partition("t").replicas, brokers(&[1, 2]));
}
