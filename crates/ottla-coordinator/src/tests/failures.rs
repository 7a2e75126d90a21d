//! Failed appends: an operation that cannot be recorded has no effect, except that members who are gone stay gone.

use crate::testing::{Coordinator, GROUP, RETENTION, SESSION, committing, joining, partition, seconds, syncing};
use crate::{AppendError, Error, JoinGroup};

const FAILURE: AppendError = AppendError::NotEnoughReplicas;

#[test]
fn failed_append_creates_no_group() {
    let mut coordinator = Coordinator::new();
    coordinator.fail_appends(Some(FAILURE));
    assert_eq!(coordinator.joined(&joining("", &["range"])), Err(Error::Append(FAILURE)));
    assert_eq!(coordinator.groups(), []);
}

#[test]
fn group_rebalances_if_its_assignment_cannot_be_recorded_and_settles_once_it_can() {
    let mut coordinator = Coordinator::new();
    let requests = [(); 2].map(|()| joining(&coordinator.member_id(), &["range"]));
    let tickets = [0, 1].map(|i| coordinator.join(&requests[i]));
    coordinator.advance(seconds(6));
    let joined = tickets.map(|ticket| coordinator.join_result(ticket).unwrap());
    let leads = |i: &usize| joined[*i].leader == joined[*i].member_id;
    let (leader, follower) = if leads(&0) { (&joined[0], &joined[1]) } else { (&joined[1], &joined[0]) };
    let parked = coordinator.sync(&syncing(follower));

    coordinator.fail_appends(Some(FAILURE));
    let ticket = coordinator.sync(&syncing(leader));
    assert_eq!(coordinator.sync_result(ticket), Err(Error::Append(FAILURE)));
    assert_eq!(coordinator.sync_result(parked), Err(Error::RebalanceInProgress), "nobody waits without a word");
    assert_eq!(coordinator.state(), "PreparingRebalance");

    coordinator.fail_appends(None);
    let again: Vec<_> = joined.iter().map(|member| joining(&member.member_id, &["range"])).collect();
    assert!(coordinator.stabilize(&again).iter().all(|member| member.generation_id == 2));
}

#[test]
fn nobody_waits_for_members_whose_departure_could_not_be_recorded() {
    let mut coordinator = Coordinator::new();
    let joined = coordinator.stable_group(1);
    coordinator.fail_appends(Some(FAILURE));
    assert_eq!(coordinator.leave(&[(&joined[0].member_id, None)]), Ok(vec![Ok(())]));
    assert_eq!(coordinator.heartbeat(&joined[0]), Err(Error::UnknownMember));
    coordinator.advance(seconds(5));
    assert_eq!(coordinator.state(), "PreparingRebalance");

    coordinator.fail_appends(None);
    let newcomer = joining(&coordinator.member_id(), &["range"]);
    let ticket = coordinator.join(&newcomer);
    assert_eq!(coordinator.join_result(ticket).map(|joined| joined.members.len()), Ok(1), "at once");
}

#[test]
fn group_that_has_lost_its_members_is_recorded_as_empty_once_it_can_be() {
    let mut coordinator = Coordinator::new();
    coordinator.stable_group(1);
    coordinator.fail_appends(Some(FAILURE));
    coordinator.advance(SESSION + seconds(30));
    assert_eq!(coordinator.state(), "PreparingRebalance");
    coordinator.fail_appends(None);
    coordinator.advance(seconds(1));
    assert_eq!(coordinator.state(), "Empty");
}

#[test]
fn failed_append_does_not_replace_a_static_member() {
    let mut coordinator = Coordinator::new();
    let request = JoinGroup { group_instance_id: Some("a".to_owned()), ..joining("", &["range"]) };
    let joined = coordinator.stabilize(std::slice::from_ref(&request));
    coordinator.fail_appends(Some(FAILURE));
    assert_eq!(coordinator.joined(&request), Err(Error::Append(FAILURE)));
    assert_eq!(coordinator.heartbeat(&joined[0]), Ok(()), "the old one is not fenced");
}

#[test]
fn failed_append_neither_commits_nor_deletes_offsets() {
    let mut coordinator = Coordinator::new();
    coordinator.commit(&committing(partition("orders", 0), 5)).unwrap();
    coordinator.fail_appends(Some(FAILURE));
    assert_eq!(coordinator.commit(&committing(partition("orders", 0), 6)), Err(Error::Append(FAILURE)));
    let outcome = coordinator.shard.delete_group(GROUP, coordinator.now);
    assert_eq!(coordinator.step(outcome), Err(Error::Append(FAILURE)));
    assert_eq!(coordinator.committed(&partition("orders", 0)), Some(5));
}

#[test]
fn expired_offsets_stay_until_their_tombstones_are_appended() {
    let mut coordinator = Coordinator::new();
    coordinator.commit(&committing(partition("orders", 0), 5)).unwrap();
    coordinator.fail_appends(Some(FAILURE));
    coordinator.advance(2 * RETENTION);
    assert_eq!(coordinator.committed(&partition("orders", 0)), Some(5));
    coordinator.fail_appends(None);
    coordinator.advance(seconds(600));
    assert_eq!(coordinator.groups(), []);
}
