use ottla_base::Instant;
use ottla_protocol::schedule::Timing;

use super::*;

/// Schedules with their stored state.
#[derive(Default)]
struct Story {
    schedules: Schedules,
    stored: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Story {
    fn try_set(&mut self, group_id: &str, schedule: Schedule, now: i64) -> Result<ScheduleStatus, InvalidSchedule> {
        self.schedules.set(group_id, CheckedSchedule::new(schedule, Timestamp(now))?, None, Timestamp(now))
    }

    fn set(&mut self, schedule: Schedule, now: i64) -> ScheduleStatus {
        self.try_set("g", schedule, now).unwrap()
    }

    /// The ticks of all intents after a claim.
    fn claim(&mut self, now: i64) -> Vec<i64> {
        self.schedules.follow_clock(Timestamp(now));
        self.schedules.claim_due(Timestamp(now), Offset(7), &BTreeSet::new());
        self.schedules.intents().iter().map(|job| job.intent.tick.0).collect()
    }

    /// The ticks that get a job.
    fn run(&mut self, now: i64) -> Vec<i64> {
        let ticks = self.claim(now);
        for job in self.schedules.intents() {
            self.schedules.on_added(&job, Offset(9));
        }
        ticks
    }

    fn write_and_load(&mut self) {
        for (key, value) in self.schedules.take_changes() {
            match value {
                Some(value) => self.stored.insert(key, value),
                None => self.stored.remove(&key),
            };
        }
        let entries = self.stored.iter().map(|(key, value)| (&key[..], &value[..]));
        self.schedules = Schedules::load(entries, Now { monotonic: Instant::default(), wall: Timestamp(0) }).unwrap();
    }

    fn list(&self) -> Vec<ScheduleStatus> {
        self.schedules.list("g", "", usize::MAX)
    }
}

fn every(name: &str, millis: u64) -> Schedule {
    let timing = Timing::Every { millis };
    Schedule { name: name.to_owned(), timing, value: String::new(), headers: Vec::new(), skip_if_waiting: false }
}

fn cron(expression: &str, zone: &str) -> Schedule {
    Schedule { timing: Timing::Cron { expression: expression.to_owned(), zone: zone.to_owned() }, ..every("cron", 0) }
}

#[test]
fn a_schedule_recovers_from_a_clock_that_has_jumped_ahead_and_repeats_no_tick() {
    const DAY: i64 = 86_400_000;
    let mut story = Story::default();
    story.set(every("a", 1000), 1000);
    let ahead = [2000, DAY, DAY + 1000, DAY + 200_000].map(|now| story.run(now));
    assert_eq!(ahead.concat(), [2000, DAY, DAY + 1000, DAY + 200_000]);

    story.write_and_load();
    assert_eq!([5500, 6000, 7000].map(|now| story.run(now)).concat(), [6000, 7000]);
    story.write_and_load();
    let later = [DAY - 1000, DAY, DAY + 200_000, DAY + 201_000].map(|now| story.run(now));
    assert_eq!(later.concat(), [DAY - 1000, DAY + 201_000]);
}

#[test]
fn a_schedule_can_skip_its_ticks_while_its_last_job_waits() {
    let mut story = Story::default();
    story.set(Schedule { skip_if_waiting: true, ..every("a", 1000) }, 0);
    assert_eq!(story.run(1000), [1000]);
    story.write_and_load();

    let (id, offset) = story.schedules.last_jobs_of_due(Timestamp(2000)).remove(0);
    story.schedules.claim_due(Timestamp(2000), Offset(10), &[id].into());
    assert_eq!((offset, story.run(2999), story.run(3000)), (Offset(9), vec![], vec![3000]));
}

#[test]
fn each_tick_is_claimed_once_even_if_the_clock_goes_back() {
    let mut story = Story::default();
    assert_eq!(story.set(every("a", 1000), 1000).next_tick, Some(Timestamp(2000)));
    let ticks = [1999, 2000, 2999, 3001, 1500, 2000, 3000, 4000].map(|now| story.run(now));
    assert_eq!(ticks.concat(), [2000, 3000, 4000]);
    assert_eq!(story.list()[0].last_job, Some((Timestamp(4000), Offset(9))));
}

#[test]
fn missed_ticks_get_one_job_for_the_latest() {
    let mut story = Story::default();
    story.set(every("a", 1000), 0);
    story.set(cron("* * * * * *", "UTC"), 0);
    assert_eq!(story.run(1_000_000_000_500), [1_000_000_000_000; 2]);
    assert_eq!(story.schedules.next_due(), Some(Timestamp(1_000_000_001_000)));
}

#[test]
fn an_intent_outlasts_a_load_and_moves_only_to_later_ticks() {
    let mut story = Story::default();
    story.set(every("a", 1000), 0);
    assert_eq!(story.claim(2000), [2000]);
    story.write_and_load();
    assert_eq!(story.schedules.intents()[0].intent, Intent { tick: Timestamp(2000), from: Offset(7) });
    assert_eq!(story.list()[0].next_tick, Some(Timestamp(2000)));

    assert_eq!(story.claim(1000), [2000]);
    assert!(!story.schedules.has_changes(), "a retry writes nothing");
    assert_eq!(story.run(4500), [4000]);
    story.write_and_load();
    assert!(story.run(4500).is_empty());
}

#[test]
fn setting_the_same_timing_neither_skips_nor_repeats_a_tick() {
    let mut story = Story::default();
    story.set(every("a", 1000), 0);
    story.write_and_load();
    story.set(every("a", 1000), 1100);
    assert!(!story.schedules.has_changes());
    story.set(Schedule { value: "new".to_owned(), ..every("a", 1000) }, 1200);
    assert_eq!(story.run(1300), [1000]);
    story.set(every("a", 1000), 900);
    assert!(story.run(1400).is_empty());
}

#[test]
fn a_new_timing_begins_after_now_and_after_the_tick_in_flight() {
    let mut story = Story::default();
    story.set(every("a", 4000), 0);
    story.claim(4000);
    story.set(every("a", 1000), 2500);
    assert_eq!([4000, 4999, 5000].map(|now| story.run(now)).concat(), [4000, 5000]);
    assert_eq!(story.set(every("a", 2000), 9000).next_tick, Some(Timestamp(10_000)));
}

#[test]
fn a_job_in_flight_does_not_count_for_a_schedule_that_was_created_again() {
    let mut story = Story::default();
    story.set(every("a", 1000), 0);
    story.claim(1000);
    let job = story.schedules.intents().remove(0);
    assert!(story.schedules.delete("g", "a").is_some());
    assert_eq!(story.schedules.next_due(), None);
    let created = story.set(every("a", 1000), 1000);
    story.schedules.on_added(&job, Offset(9));
    assert_eq!(story.list(), [created]);
}

#[test]
fn many_due_schedules_are_claimed_in_turns() {
    let mut story = Story::default();
    for number in 0..=INTENTS_MAX {
        story.set(every(&number.to_string(), 1000), 0);
    }
    assert_eq!(story.claim(1000).len(), INTENTS_MAX);
    assert_eq!([(); 3].map(|()| story.run(1000).len()), [INTENTS_MAX, 1, 0]);
}

#[test]
fn schedules_are_stored_listed_and_deleted_by_group() {
    let mut story = Story::default();
    let headers = vec![("h".to_owned(), String::new())];
    story.set(Schedule { value: "v".to_owned(), headers, ..cron("0 8 * * *", "Asia/Tokyo") }, 0);
    story.set(every("a", 1000), 0);
    story.try_set("ga", every("b", 5000), 0).unwrap();
    story.run(1000);
    let listed = story.list();
    story.write_and_load();
    assert_eq!((story.list(), listed.len()), (listed.clone(), 2));
    assert_eq!(story.schedules.list("g", "b", 5), listed[1..]);

    story.schedules.delete_group("g");
    story.write_and_load();
    assert_eq!((story.list().len(), story.schedules.list("ga", "", 5).len(), story.stored.len()), (0, 1, 2));
}

#[test]
fn a_stored_zone_that_this_version_lacks_stops_only_its_schedule() {
    let mut story = Story::default();
    let key = stored::encode_key(DEFINITION, &ScheduleId::new("g", "cron"));
    story.stored.insert(key, stored::encode_definition(&cron("@daily", "Mars/Olympus"), None));
    story.write_and_load();
    assert_eq!((story.list()[0].next_tick, story.schedules.next_due()), (None, None));
}

#[test]
fn schedules_beyond_the_limits_are_rejected() {
    let mut story = Story::default();
    let mut error = |schedule| story.try_set("g", schedule, 0).unwrap_err();
    let with_header = |name: &str| Schedule { headers: vec![(name.to_owned(), "1".to_owned())], ..every("a", 1000) };
    let with_value = |name: &str, bytes| Schedule { value: "x".repeat(bytes), ..every(name, 1000) };
    assert_eq!(error(every("a\n", 1000)), InvalidSchedule::Name);
    assert_eq!(error(with_header("")), InvalidSchedule::Headers);
    assert_eq!(error(with_header("ottla-unique")), InvalidSchedule::ReservedHeader("ottla-unique"));
    assert_eq!(error(with_value("a", 65_537)), InvalidSchedule::Value(65_537));
    assert_eq!(error(cron("0 0 30 2 *", "UTC")), InvalidSchedule::NoTick);

    let large = |number: usize| with_value(&number.to_string(), 65_536);
    let fitting = (0..).take_while(|number| story.try_set("g", large(*number), 0).is_ok()).count();
    assert_eq!((fitting, story.list().len()), (255, 4));
    story.set(every("0", 1000), 0);
    assert!(story.try_set("g", large(fitting), 0).is_ok(), "a smaller value frees bytes");
}

#[test]
fn setting_a_schedule_again_gives_it_an_owner_and_keeps_its_ticks() {
    let mut story = Story::default();
    story.set(every("a", 1000), 0);
    let owner = Owner { principal: "User:shop".parse().unwrap(), address: [10, 0, 0, 1].into(), is_scram_user: true };
    let checked = CheckedSchedule::new(every("a", 1000), Timestamp(1100)).unwrap();
    story.schedules.set("g", checked, Some(owner.clone()), Timestamp(1100)).unwrap();
    story.write_and_load();
    assert_eq!(story.claim(1200), [1000]);
    assert_eq!(story.schedules.intents()[0].owner, Some(owner));
}

#[test]
fn a_throttled_schedule_adds_one_job_for_the_ticks_that_it_has_missed() {
    let mut story = Story::default();
    story.set(every("a", 1000), 0);
    story.schedules.throttle(&ScheduleId::new("g", "a"), Timestamp(3500));
    assert_eq!([1000, 3000, 3500, 4000].map(|now| story.run(now)).concat(), [3000, 4000]);
}

#[test]
fn a_schedule_counts_as_skipping_until_a_tick_gets_a_job_of_its_own() {
    let mut story = Story::default();
    story.set(every("a", 1000), 1000);
    let counts = [2000, 5000, 6000].map(|now| {
        story.run(now);
        story.schedules.count_skipping("g")
    });
    assert_eq!(counts, [0, 1, 0]);

    story.claim(7000);
    story.schedules.on_rejected(&story.schedules.intents()[0]);
    story.claim(8000);
    assert_eq!(["f", "g"].map(|group| story.schedules.count_skipping(group)), [0, 1]);
}
