//! The decisions of a leader whose followers are played by the test.

use super::*;

const LAG_TIME_MAX: Duration = Duration::from_secs(10);

/// A leader, broker 1, with the progress of its own log.
struct Fixture {
    leader: Leader,
    local: LogProgress,
    high_watermark: Offset,
}

fn at(millis: u64) -> Instant {
    Instant(Duration::from_millis(millis))
}

fn progress(end: i64, durable: i64) -> LogProgress {
    LogProgress { end: Offset(end), durable: Offset(durable) }
}

/// Replicas 1 to 3, of which those in `isr` are in sync.
fn assignment(partition_epoch: i32, isr: &[i32], min_in_sync_replicas: usize, ack_level: AckLevel) -> Assignment {
    let replica = |id| AssignedReplica {
        broker_id: BrokerId(id),
        broker_epoch: BrokerEpoch(7),
        is_in_sync: isr.contains(&id),
        is_eligible: false,
        is_active: true,
        may_join: true,
        is_added: false,
    };
    Assignment {
        broker_id: BrokerId(1),
        leader: Some(BrokerId(1)),
        leader_epoch: LeaderEpoch(4),
        partition_epoch: PartitionEpoch(partition_epoch),
        replicas: [1, 2, 3].map(replica).to_vec(),
        min_in_sync_replicas,
        ack_level,
        accepts_unclean_losses: false,
        is_recovering: false,
        writer: Default::default(),
    }
}

impl Fixture {
    /// A leadership that began at offset 5, with a log that ends at 10 and is durable.
    fn new(assignment: Assignment) -> Fixture {
        Fixture {
            leader: Leader::new(assignment, Offset(0)..Offset(5), at(0)),
            local: progress(10, 10),
            high_watermark: Offset(0),
        }
    }

    fn fetches(&mut self, broker_id: i32, generation: u64, progress: LogProgress, millis: u64) -> Offset {
        let sender = (BrokerId(broker_id), BrokerEpoch(7));
        self.leader.on_fetch(sender, generation, progress, self.local.end, at(millis));
        self.high_watermark()
    }

    fn high_watermark(&mut self) -> Offset {
        self.high_watermark = self.leader.replicated(self.local).unwrap_or_default().max(self.high_watermark);
        self.high_watermark
    }

    /// The ISR that the leader proposes.
    fn proposal(&mut self, millis: u64) -> Option<Vec<i32>> {
        self.change(millis).map(|change| change.isr.iter().map(|(id, _)| id.0).collect())
    }

    fn change(&mut self, millis: u64) -> Option<IsrChange> {
        self.leader.isr_change(self.local, self.high_watermark, false, LAG_TIME_MAX, at(millis))
    }
}

#[test]
fn the_high_watermark_is_the_least_offset_that_counts_on_each_member() {
    let mut durable = Fixture::new(assignment(1, &[1, 2], 1, AckLevel::Durable));
    assert_eq!(durable.high_watermark(), Offset(0), "the member has not fetched yet");
    assert_eq!(durable.fetches(2, 0, progress(9, 6), 0), Offset(6));
    assert_eq!(durable.fetches(2, 0, progress(8, 5), 0), Offset(6), "an older Fetch, delayed");

    let mut cached = Fixture::new(assignment(1, &[1, 2], 1, AckLevel::Appended));
    assert_eq!(cached.fetches(2, 0, progress(9, 6), 0), Offset(9));
}

#[test]
fn an_isr_below_its_minimum_refuses_acks_all_and_stops_the_high_watermark() {
    let mut fixture = Fixture::new(assignment(1, &[1], 2, AckLevel::Durable));
    assert_eq!(fixture.leader.check_in_sync_replicas(), Err(NotEnoughReplicas { in_sync: 1, needed: 2 }));
    assert_eq!(fixture.high_watermark(), Offset(0));
}

#[test]
fn durable_offsets_count_only_for_the_log_that_was_fetched_for() {
    let mut fixture = Fixture::new(assignment(1, &[1, 2], 1, AckLevel::Durable));
    let reports = |fixture: &mut Fixture, broker_epoch, generation, durable| {
        let sender = (BrokerId(2), BrokerEpoch(broker_epoch));
        fixture.leader.on_durable(sender, generation, Offset(durable), Offset(10), at(0));
        fixture.high_watermark()
    };
    assert_eq!(reports(&mut fixture, 7, 3, 9), Offset(0), "its log may diverge");
    fixture.fetches(2, 4, progress(6, 6), 0);
    assert_eq!(reports(&mut fixture, 7, 3, 9), Offset(6), "records were cut off since");
    assert_eq!(reports(&mut fixture, 6, 4, 9), Offset(6), "the broker has restarted since");
    assert_eq!(reports(&mut fixture, 7, 4, 9), Offset(9));
}

#[test]
fn a_replica_joins_with_its_durable_offset_at_the_high_watermark_and_the_start_of_the_epoch() {
    let mut fixture = Fixture::new(assignment(1, &[1, 2], 1, AckLevel::Durable));
    fixture.fetches(2, 0, progress(4, 4), 0);
    fixture.fetches(3, 0, progress(10, 4), 0);
    assert_eq!(fixture.proposal(100), None, "the epoch began at 5, and its predecessor may have acknowledged that");
    fixture.fetches(2, 0, progress(8, 8), 100);
    fixture.fetches(3, 0, progress(10, 10), 200);
    assert_eq!(fixture.proposal(200), Some(vec![1, 2, 3]));
}

#[test]
fn a_replica_that_is_always_late_joins_if_the_high_watermark_rests() {
    let mut fixture = Fixture::new(assignment(1, &[1], 2, AckLevel::Durable));
    fixture.fetches(2, 0, progress(10, 8), 0);
    fixture.local = progress(20, 20);
    fixture.fetches(2, 0, progress(20, 10), 2_000);
    assert_eq!(fixture.proposal(3_500), None, "it has not been heard of since");
    assert_eq!(
        fixture.proposal(2_500),
        Some(vec![1, 2]),
        "without it, acks=all would be refused for as long as it is late"
    );
}

#[test]
fn the_high_watermark_waits_for_a_replica_that_is_about_to_join() {
    let mut fixture = Fixture::new(assignment(1, &[1], 1, AckLevel::Durable));
    assert_eq!(fixture.fetches(2, 0, progress(10, 10), 0), Offset(10));
    fixture.local = progress(20, 20);
    assert_eq!(fixture.high_watermark(), Offset(10));
    fixture.leader.isr_change(progress(20, 20), Offset(30), false, LAG_TIME_MAX, at(1_500));
    assert_eq!(fixture.high_watermark(), Offset(20), "for a second");
}

#[test]
fn the_high_watermark_waits_for_proposed_members_until_the_metadata_moves_on() {
    let mut fixture = Fixture::new(assignment(1, &[1], 1, AckLevel::Durable));
    fixture.fetches(2, 0, progress(10, 10), 0);
    let change = fixture.change(0).unwrap();
    fixture.local = progress(20, 20);
    assert_eq!(fixture.change(4_000), None, "one proposal at a time");
    assert_eq!(fixture.high_watermark(), Offset(10));

    let again = fixture.change(6_000).expect("the answer was lost");
    assert_eq!(again.isr.len(), 1, "the follower is late by now");
    fixture.leader.on_isr_change_failed(&again);
    assert_eq!(fixture.high_watermark(), Offset(10), "the first proposal may still be accepted");
    fixture.leader.assign(assignment(2, &[1], 1, AckLevel::Durable), at(7_000));
    assert_eq!(fixture.high_watermark(), Offset(20));
    fixture.leader.on_isr_change_failed(&change);
}

#[test]
fn after_a_failed_proposal_the_next_one_rules_it_out() {
    let mut fixture = Fixture::new(assignment(1, &[1], 1, AckLevel::Durable));
    fixture.fetches(2, 0, progress(10, 10), 0);
    let change = fixture.change(0).unwrap();
    fixture.local = progress(20, 20);
    assert_eq!(fixture.proposal(2_000), None, "the first one is under way");
    fixture.leader.on_isr_change_failed(&change);
    assert_eq!(fixture.high_watermark(), Offset(10), "if its answer was lost, it may have been accepted");
    assert_eq!(fixture.proposal(2_000), Some(vec![1]));
}

#[test]
fn a_member_leaves_once_it_has_not_been_caught_up_for_too_long() {
    let mut fixture = Fixture::new(assignment(1, &[1, 2], 1, AckLevel::Durable));
    fixture.fetches(2, 0, progress(10, 10), 5_000);
    assert_eq!(fixture.proposal(90_000), None, "nothing is missing");
    fixture.fetches(2, 0, progress(10, 10), 100_000);
    fixture.local = progress(20, 20);
    fixture.fetches(2, 0, progress(15, 15), 101_000);
    assert_eq!(fixture.proposal(110_000), None);
    assert_eq!(fixture.proposal(111_000), Some(vec![1]), "it had everything at 100 s");
}

#[test]
fn an_inactive_member_leaves_within_a_second() {
    let mut fixture = Fixture::new(assignment(1, &[1, 2], 1, AckLevel::Durable));
    fixture.fetches(2, 0, progress(10, 10), 0);
    let mut fenced = assignment(1, &[1, 2], 1, AckLevel::Durable);
    fenced.replicas[1].is_active = false;
    fixture.leader.assign(fenced, at(1_000));
    assert_eq!(fixture.proposal(1_900), None, "it may come back");
    assert_eq!(fixture.proposal(2_000), Some(vec![1]));
}

#[test]
fn metadata_of_the_same_epoch_keeps_the_progress_of_brokers_that_have_not_restarted() {
    let mut fixture = Fixture::new(assignment(1, &[1, 2], 1, AckLevel::Durable));
    fixture.fetches(2, 0, progress(7, 7), 0);
    fixture.leader.assign(assignment(2, &[1, 2], 1, AckLevel::Durable), at(0));
    assert_eq!(fixture.leader.replicated(fixture.local), Some(Offset(7)));
    let mut restarted = assignment(2, &[1, 2], 1, AckLevel::Durable);
    restarted.replicas[1].broker_epoch = BrokerEpoch(8);
    fixture.leader.assign(restarted, at(0));
    assert_eq!(fixture.leader.replicated(fixture.local), None);
}

#[test]
fn durable_acks_are_proposed_once_all_members_have_everything_and_now_and_then_after_a_refusal() {
    let mut fixture = Fixture::new(assignment(1, &[1, 2], 1, AckLevel::Durable));
    let mut proposal = |durable, millis| {
        fixture.fetches(2, 0, progress(10, durable), millis);
        let change = fixture.leader.isr_change(fixture.local, Offset(10), true, LAG_TIME_MAX, at(millis))?;
        fixture.leader.on_isr_change_failed(&change);
        Some((change.isr.len(), change.make_durable))
    };
    assert_eq!(proposal(9, 0), None, "a record is only in the page cache of the follower");
    assert_eq!(proposal(10, 100), Some((2, true)));
    assert_eq!(proposal(10, 5_000), None);
    assert_eq!(proposal(10, 5_100), Some((2, true)));
}

#[test]
fn consumers_are_sent_to_the_longest_log_near_them() {
    let mut fixture = Fixture::new(assignment(1, &[1, 2, 3], 1, AckLevel::Durable));
    fixture.fetches(2, 0, progress(8, 8), 0);
    fixture.fetches(3, 0, progress(9, 9), 0);
    let preferred = |fixture: &Fixture, from, near: &[i32]| {
        let replica = fixture.leader.preferred_read_replica(Offset(from), |id| near.contains(&id.0));
        replica.map(|id| id.0)
    };
    assert_eq!(preferred(&fixture, 8, &[2, 3]), Some(3));
    assert_eq!(preferred(&fixture, 8, &[2]), Some(2));
    assert_eq!(preferred(&fixture, 9, &[2]), None, "it does not have the offset yet");
    assert_eq!(preferred(&fixture, 8, &[1, 2]), None, "the leader is near");
    fixture.leader.assign(assignment(2, &[1, 3], 1, AckLevel::Durable), at(0));
    assert_eq!(preferred(&fixture, 8, &[2]), None, "it is not in sync");
    fixture.fetches(2, 0, progress(9, 9), 0);
    assert_eq!(preferred(&fixture, 9, &[2, 3]), Some(3));
}

#[test]
fn a_new_leader_has_replicated_all_only_from_the_start_of_its_epoch_on() {
    let fixture = Fixture::new(assignment(1, &[1], 1, AckLevel::Durable));
    let has_all = |durable| fixture.leader.has_replicated_all(progress(10, durable), Offset(0));
    assert_eq!([4, 5].map(has_all), [false, true], "its predecessor may have acknowledged what is below 5");
}

impl Fixture {
    /// The low watermark after a follower has told its log start. That of the leader is 8.
    fn starts_at(&mut self, broker_id: i32, log_start: i64) -> i64 {
        self.leader.on_log_start((BrokerId(broker_id), BrokerEpoch(7)), Some(Offset(log_start)));
        self.leader.advance_low_watermark(Offset(8));
        self.leader.low_watermark().get().0
    }
}

#[test]
fn the_low_watermark_waits_for_every_replica_that_could_lead_next() {
    let mut whole = Fixture::new(assignment(1, &[1, 2, 3], 2, AckLevel::Durable));
    assert_eq!([whole.starts_at(2, 9), whole.starts_at(3, 6), whole.starts_at(3, 9)], [0, 6, 8]);
    let mut alone = Fixture::new(assignment(1, &[1], 2, AckLevel::Durable));
    assert_eq!(alone.starts_at(2, 8), 0, "broker 3 may be eligible");
}

#[test]
fn a_replica_that_still_has_deleted_records_does_not_join() {
    let mut fixture = Fixture::new(assignment(1, &[1, 2], 2, AckLevel::Durable));
    assert_eq!(fixture.starts_at(2, 8), 8);
    fixture.fetches(3, 0, progress(10, 10), 0);
    fixture.starts_at(3, 7);
    assert_eq!(fixture.proposal(0), None);
    fixture.starts_at(3, 8);
    assert_eq!(fixture.proposal(0), Some(vec![1, 2, 3]));
}

#[test]
fn an_isr_is_steady_while_no_change_can_become_due() {
    let is_steady = |fixture: &Fixture, millis| fixture.leader.is_isr_steady(LAG_TIME_MAX, at(millis));
    let mut fixture = Fixture::new(assignment(1, &[1, 2, 3], 1, AckLevel::Durable));
    assert!(is_steady(&fixture, 5000));
    assert_eq!(fixture.proposal(10_000), None, "half of the lag time later");
    fixture.fetches(2, 0, progress(10, 10), 5000);
    assert!(!is_steady(&fixture, 5001), "broker 3 is falling behind");

    let with_third = |is_in_sync, is_active| {
        let mut assignment = assignment(1, &[1, 2], 1, AckLevel::Durable);
        assignment.replicas[2] =
            AssignedReplica { is_in_sync, is_active, may_join: is_active, ..assignment.replicas[2] };
        is_steady(&Fixture::new(assignment), 0)
    };
    assert!(!with_third(true, false), "it is about to leave");
    assert!(with_third(false, false), "only new metadata lets it join");
    assert!(!with_third(false, true), "it may join");
}
