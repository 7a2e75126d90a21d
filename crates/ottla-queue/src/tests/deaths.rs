//! Dead jobs.

use std::ops::Range;

use ottla_base::PartitionIndex;
use ottla_protocol::dead::Keep;

use super::*;
use crate::{DeadJob, IdHash, LetterLog, copy, stored};

const STRICT: Policy = Policy { is_strict: true, ..POLICY };

impl Leader {
    /// Rejects the next `count` jobs, and writes their letters from `first_letter` on.
    fn kill(&mut self, count: u64, first_letter: i64, keep: Keep) {
        for (offset, _) in self.fetch("a", count) {
            let note = Some(AckNote { keep, ..AckNote::default() }.into());
            let reject = Acknowledgement { offsets: Offset(offset)..Offset(offset + 1), kind: AckKind::Reject, note };
            let now = self.now;
            self.queue().acknowledge("a", &[reject], now).unwrap();
        }

        // The rule of a reject must outlast a failover.
        self.write();
        self.fail_over();
        self.write_letters(first_letter);
    }

    fn dead(&mut self) -> Vec<i64> {
        self.queue().dead_jobs(&(Offset::ZERO..Offset::MAX)).map(|job| job.offset.0).collect()
    }

    /// Each job has its offset as its id.
    pub(super) fn write_letters(&mut self, first: i64) {
        let now = self.now;
        let log = LetterLog { topic_id: Some(LETTERS), partition: PartitionIndex(0), tracked_from: Offset(first) };
        self.queue().track_letters(log);

        let jobs = self.queue().dlq_pending().zip(first..).map(|(job, letter)| DeadJob {
            letter: Offset(letter),
            offset: job.offset,
            died_at: now.wall,
            id: Some(IdHash::of(job.offset.to_string().as_bytes())),
            attempts: job.delivery_count,
            cause: job.cause,
            owns_offset: true,
        });
        let jobs = jobs.collect();
        self.queue().archive(LETTERS, jobs, now);
        self.write();
    }
}

fn with_dead_jobs(count: u64) -> Leader {
    let mut leader = Leader::new(STRICT, 1000);
    leader.kill(count, 0, Keep::default());
    leader
}

#[test]
fn a_job_stays_dead_when_the_history_and_the_log_have_forgotten_it() {
    let mut leader = with_dead_jobs(600);
    leader.policy.history_bytes_max = 1;
    leader.fail_over();
    leader.queue().on_log_start(Offset(600));

    let JobStatus { state, attempts, letter, .. } = leader.job(300);
    assert_eq!((state, attempts, letter), (JobState::Dead, Some(1), Some((PartitionIndex(0), Offset(300)))));
    assert_eq!(leader.queue().find_dead(b"599").map(|job| job.offset), Some(Offset(599)));
    assert_eq!(leader.queue().find_dead(b"600"), None);
    assert_eq!(leader.queue().count_dead(&(Offset(250)..Offset(520))), 270);
}

#[test]
fn a_letter_opens_its_job_once_even_if_that_dies_again() {
    let mut leader = with_dead_jobs(2);
    assert_eq!([(); 2].map(|()| leader.queue().redrive(&[Offset(0)])), [1, 0]);
    leader.kill(1, 2, Keep::default());

    assert_eq!(leader.queue().redrive(&[Offset(0)]), 0);
    assert_eq!(leader.dead(), [1, 0]);
}

#[test]
fn a_removed_or_reopened_job_is_no_longer_dead() {
    let mut leader = with_dead_jobs(5);
    let now = leader.now;
    assert_eq!(leader.queue().purge_dead(Offset(1)), 1);
    assert_eq!(leader.queue().remove_dead(&[Offset(0), Offset(1)]), 1);
    leader.queue().remove_job(Offset(2), None, now).unwrap();
    leader.queue().reopen(Offset(3), None);
    leader.write();
    leader.fail_over();

    use JobState::{Cancelled, Dead, Waiting};
    assert_eq!(
        [0, 1, 2, 3, 4].map(|offset| leader.job(offset).state),
        [Cancelled, Cancelled, Cancelled, Waiting, Dead]
    );
    assert_eq!(leader.dead(), [4]);
}

#[test]
fn a_reject_keeps_only_the_last_or_the_recent_dead_jobs() {
    let mut leader = with_dead_jobs(3);
    leader.kill(2, 3, Keep { count: Some(3), age_ms: None });
    assert_eq!(leader.dead(), [2, 3, 4]);

    leader.kill(1, 5, Keep { count: Some(0), age_ms: None });
    assert_eq!((leader.job(5).state, leader.dead()), (JobState::Cancelled, vec![2, 3, 4]));

    leader.pass(1001);
    leader.kill(1, 5, Keep::default());
    assert_eq!(leader.dead(), [2, 3, 4, 6]);
    leader.kill(1, 6, Keep { count: None, age_ms: Some(1000) });
    assert_eq!(leader.dead(), [6, 7]);
}

#[test]
fn a_job_whose_letter_is_cut_from_the_log_gets_another() {
    let mut leader = with_dead_jobs(3);
    leader.kill(1, 1, Keep::default());
    assert_eq!((leader.dead(), leader.job(2).state), (vec![0, 3], JobState::Dying));

    leader.write_letters(2);
    assert_eq!(leader.dead(), [0, 3, 1, 2]);
}

#[test]
fn a_job_whose_record_is_cut_from_the_log_stays_dead_without_its_offset() {
    let mut leader = with_dead_jobs(3);
    leader.log.truncate(2);
    leader.fail_over();
    leader.log.push(None);

    assert_eq!((leader.job(2).state, leader.dead()), (JobState::Waiting, vec![0, 1, 2]));
    assert!(!leader.queue().dead_job(Offset(2)).unwrap().owns_offset);
}

#[test]
fn a_reset_ends_the_deaths_of_the_jobs_that_it_delivers_again() {
    let mut leader = with_dead_jobs(600);
    leader.queues.reset(GROUP, Offset(2), STRICT, leader.now);
    leader.write();
    leader.fail_over();
    assert_eq!(leader.dead(), [0, 1]);

    leader.queues.delete(GROUP);
    leader.write();
    assert!(leader.stored.is_empty());
}

#[test]
fn dead_jobs_move_to_a_mirror_but_not_to_another_dead_letter_topic() {
    let mut leader = with_dead_jobs(2);
    leader.stored = copy::merge(&BTreeMap::new(), leader.stored.clone(), LeaderEpoch(0)).unwrap();
    leader.policy.letter_topic = Some(TopicId(Uuid([2; 16])));
    leader.fail_over();
    leader.write();
    assert_eq!(leader.dead(), [0, 1]);

    leader.policy.letter_topic = Some(LETTERS);
    leader.fail_over();
    leader.write();
    assert_eq!((leader.queue().tally(), leader.dead()), (None, Vec::new()));
    assert_eq!(leader.job(0).state, JobState::Cancelled);
}

#[test]
fn a_head_without_a_letter_log_leaves_the_letters_untracked() {
    let mut leader = with_dead_jobs(2);
    let (key, value) = leader.stored.iter().find(|(key, _)| key[0] == 1).unwrap();
    assert_eq!(key[1..9], stored::FIRST_DEAD_PAGE.to_be_bytes());
    assert_eq!(stored::decode_page(&mut Default::default(), stored::FIRST_DEAD_PAGE, value, leader.now), Ok(()));

    leader.queue().head.letter_log = None;
    leader.write();
    leader.fail_over();
    leader.write();
    assert!(leader.dead().is_empty() && leader.stored.keys().all(|key| key[0] != 1));
}

#[test]
fn a_dead_job_is_stored_in_few_bytes() {
    let mut leader = Leader::new(POLICY, 2000);
    leader.kill(2000, 0, Keep::default());

    let stored: usize = leader.stored.iter().map(|(key, value)| key.len() + value.len()).sum();
    assert!(stored < 2000 * 14, "{stored}");
    assert_eq!(size_of::<DeadJob>(), 40);
}

/// A queue whose first `count` jobs have died at letters that it has not tracked, and these jobs.
fn with_untracked_letters(count: u64) -> (Leader, Vec<DeadJob>) {
    let mut leader = with_dead_jobs(count);
    let jobs = Vec::from_iter(leader.queue().dead_jobs(&(Offset::ZERO..Offset::MAX)).copied());
    let head = &mut leader.queue().head;
    (head.letter_log, head.tracks_all_letters) = (None, false);
    leader.write();
    leader.fail_over();
    (leader, jobs)
}

#[test]
fn untracked_letters_are_adopted_once_and_across_failovers() {
    let (mut leader, jobs) = with_untracked_letters(4);
    leader.kill(1, 4, Keep::default());
    let adopt = |leader: &mut Leader, letters: Range<usize>| {
        let (now, offsets) = (leader.now, Offset(letters.start as i64)..Offset(letters.end as i64));
        leader.queue().adopt(offsets, jobs[letters].to_vec(), now);
        leader.write();
        leader.fail_over();
    };

    adopt(&mut leader, 2..4);
    assert!(leader.queue().has_untracked_letters());
    assert_eq!(leader.queue().remove_dead(&[Offset(3)]), 1);
    adopt(&mut leader, 2..4);
    adopt(&mut leader, 0..2);

    assert!(!leader.queue().has_untracked_letters());
    assert_eq!(leader.dead(), [0, 1, 2, 4]);
}

#[test]
fn a_letter_is_not_adopted_if_its_job_has_run_again() {
    let (mut leader, mut jobs) = with_untracked_letters(4);
    leader.queue().reopen(Offset(0), None);
    leader.kill(1, 4, Keep::default());
    leader.queue().reopen(Offset(1), None);

    // This letter is of a former topic with the same name.
    jobs[3] = DeadJob { offset: Offset(1), owns_offset: false, ..jobs[3] };
    let now = leader.now;
    leader.queue().adopt(Offset(0)..Offset(4), jobs, now);

    let letters = leader.queue().dead_jobs(&(Offset::ZERO..Offset::MAX)).map(|job| job.letter.0);
    assert_eq!(Vec::from_iter(letters), [2, 3, 4]);
}

#[test]
fn only_a_stored_queue_has_untracked_letters_and_a_reset_keeps_them() {
    assert!(!Leader::new(STRICT, 1).queue().has_untracked_letters());

    let (mut leader, _) = with_untracked_letters(1);
    leader.queues.reset(GROUP, Offset(1), STRICT, leader.now);
    assert!(leader.queue().has_untracked_letters());
}
