//! Random histories of a streams group, with lost responses, failed appends, failovers and compactions.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Entropy, LeaderEpoch, SeededEntropy};
use proptest::prelude::*;

use super::{World, joining, staying};
use crate::testing::{GROUP, SESSION};
use crate::{AppendError, Error, GroupShard, Role, StreamsHeartbeat, Tasks};

/// A stream thread, which behaves as Kafka's client does.
#[derive(Default)]
struct Thread {
    id: String,
    epoch: i32,
    running: Tasks,
    /// The tasks that it was last told, which it takes up when it gets round to it.
    told: Tasks,
    /// The tasks that it has last named in a request that was answered.
    reported: Option<Tasks>,
}

impl Thread {
    fn beat(&mut self, world: &mut World, is_lost: bool) {
        let owned = (self.reported.as_ref() != Some(&self.running)).then(|| self.running.clone());
        let request = match self.epoch {
            0 => joining(&self.id),
            epoch => StreamsHeartbeat { owned, ..staying(&self.id, epoch) },
        };
        self.reported = None;
        match world.send(&request) {
            Err(Error::UnknownMember) => self.restart(),
            Err(error) => assert!(matches!(error, Error::Append(_)), "{}: {error}", self.id),
            Ok(_) if is_lost => {}
            Ok(reply) => {
                (self.epoch, self.reported) = (reply.member_epoch, Some(self.running.clone()));
                // The client finishes one assignment and reports it before it begins the next.
                if let Some(tasks) = reply.tasks {
                    self.running = std::mem::replace(&mut self.told, tasks);
                }
            }
        }
    }

    fn restart(&mut self) {
        *self = Thread { id: std::mem::take(&mut self.id), ..Thread::default() };
    }
}

fn step(mut world: World, threads: &mut [Thread], entropy: &SeededEntropy) -> World {
    let thread = &mut threads[entropy.below(threads.len() as u64) as usize];
    match entropy.below(40) {
        0..22 => {
            thread.running = thread.told.clone();
            thread.beat(&mut world, entropy.one_in(6));
        }
        22..26 => thread.beat(&mut world, true),
        26..28 => {
            thread.restart();
            let _ = world.send(&staying(&thread.id, -1));
        }
        28 => thread.restart(),
        29 => world.cluster.configure_streams(|config| config.standby_replicas = entropy.below(3) as usize),
        30 => _ = world.cluster.put(["orders", "shuffled", "state"][entropy.below(3) as usize], 4),
        31 => world.coordinator.fail_appends(Some(AppendError::DiskFull)),
        32..35 => world.coordinator.fail_appends(None),
        35 => {
            // Each has a failed request before it finds the new coordinator.
            threads.iter_mut().for_each(|thread| thread.reported = None);
            return world.fail_over();
        }
        36 => assert_survives_compaction(&world, entropy),
        _ => {
            threads.iter_mut().for_each(|thread| thread.running = thread.told.clone());
            world.coordinator.advance(Duration::from_millis(entropy.below(SESSION.as_millis() as u64 / 2)));
        }
    }
    world
}

fn assert_survives_compaction(world: &World, entropy: &SeededEntropy) {
    let (log, now) = (world.coordinator.shard.writer().compacted(|| entropy.one_in(2)), world.coordinator.now);
    let (loaded, _) =
        GroupShard::load(log, LeaderEpoch(0), world.config.clone(), Arc::new(entropy.fork()), || now).unwrap();
    world.coordinator.shard.assert_same_group(&loaded, GROUP, now);
}

/// A thread that the group has removed may still run tasks. Its commits are fenced.
fn assert_exclusive(world: &World, threads: &[Thread]) {
    let members =
        world.coordinator.shard.describe_streams_group(GROUP).response.map(|it| it.members).unwrap_or_default();
    let threads = Vec::from_iter(threads.iter().filter(|it| members.iter().any(|member| *member.member_id == it.id)));
    for (at, one) in threads.iter().enumerate() {
        for other in &threads[..at] {
            for (task, role) in &one.running {
                let Some(other_role) = other.running.get(task) else { continue };
                assert!((*role, *other_role) != (Role::Active, Role::Active), "{task:?} is active twice");
                assert!(one.id[..1] != other.id[..1], "{task:?} is twice in a process");
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    #[test]
    fn no_task_runs_twice_and_the_group_settles(seed: u64) {
        let (entropy, mut world) = (SeededEntropy::new(seed), World::new());
        world.cluster.configure_streams(|config| config.assignment_interval = Duration::from_millis(entropy.below(2) * 500));
        let mut threads = ["a1", "a2", "b1", "c1"].map(|id| Thread { id: id.to_owned(), ..Thread::default() });
        for _ in 0..100 {
            world = step(world, &mut threads, &entropy);
            assert_exclusive(&world, &threads);
        }

        world.coordinator.fail_appends(None);
        for name in ["orders", "shuffled", "state"] {
            world.cluster.put(name, 4);
        }
        for _ in 0..8 {
            for thread in &mut threads {
                thread.running = thread.told.clone();
                thread.beat(&mut world, false);
            }
            assert_exclusive(&world, &threads);
            world.coordinator.advance(Duration::from_secs(1));
        }

        prop_assert_eq!(world.state(), "Stable");
        prop_assert!(world.describe().members.iter().map(|it| &it.target).eq(threads.iter().map(|it| &it.running)));
        let active = threads.iter().flat_map(|it| it.running.values()).filter(|role| **role == Role::Active);
        prop_assert_eq!(active.count(), 8);
    }
}
