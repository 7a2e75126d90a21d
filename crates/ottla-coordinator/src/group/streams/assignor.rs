//! The `sticky` assignor of tasks.
//!
//! The members' numbers of active tasks differ by one at most. Within that, a task goes to the member that ran it, else to a process that
//! has its state, else to the member with the least work. Standbys follow in the same way, each in a process that does not have the task.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::tasks::{Role, Task, TaskOffsets, Tasks};

/// The assignor's name.
pub(crate) const NAME: &str = "sticky";

/// The tasks of one subtopology.
#[derive(Clone, Debug)]
pub(crate) struct Workload {
    pub(crate) subtopology: Arc<str>,
    pub(crate) task_count: i32,
    /// True if the tasks have changelogs, from which standbys can follow them.
    pub(crate) has_state: bool,
}

/// A member of the group.
pub(crate) struct Candidate<'a> {
    pub(crate) process_id: &'a str,
    /// Its tasks in the last target assignment.
    pub(crate) previous: &'a Tasks,
    /// The state that it has reported.
    pub(crate) offsets: Option<&'a TaskOffsets>,
}

/// The tasks of each of `members`, in their order.
pub(crate) fn assign(workloads: &[Workload], members: &[Candidate<'_>], standby_replicas: usize) -> Vec<Tasks> {
    if members.is_empty() {
        return Vec::new();
    }
    let (mut slots, mut loads) = (slots(workloads, members), Loads::new(members));
    place_active(&mut slots, &mut loads);

    slots.retain(|slot| slot.has_state);
    let copies = 1 + standby_replicas.min(loads.threads.len() - 1);
    place_standbys(&mut slots, &mut loads, copies);
    loads.tasks
}

/// A task that is being placed. Members and processes are named by their positions.
struct Slot {
    task: Task,
    has_state: bool,
    /// The member that was to run it.
    owner: Option<usize>,
    /// The members that have its state, the most recent first.
    keepers: Vec<usize>,
    /// The processes that have been given it.
    processes: Vec<usize>,
}

/// The tasks that members and processes have been given.
struct Loads {
    tasks: Vec<Tasks>,
    process_of: Vec<usize>,
    /// The members of each process.
    threads: Vec<Vec<usize>>,
    process_loads: Vec<usize>,
}

fn slots(workloads: &[Workload], members: &[Candidate<'_>]) -> Vec<Slot> {
    let mut claims = BTreeMap::<&Task, Vec<_>>::new();
    for (at, member) in members.iter().enumerate() {
        let reported = member.offsets.into_iter().flat_map(TaskOffsets::keys);
        for task in member.previous.keys().chain(reported.filter(|task| !member.previous.contains_key(task))) {
            let (role, offset) = (member.previous.get(task), member.offsets.and_then(|offsets| offsets.get(task)));
            claims.entry(task).or_default().push((role != Some(&Role::Active), role.is_none(), Reverse(offset), at));
        }
    }

    let mut slots = Vec::new();
    for workload in workloads {
        for partition in 0..workload.task_count {
            let task = Task { subtopology: workload.subtopology.clone(), partition };
            let mut claims = claims.remove(&task).unwrap_or_default();
            claims.sort_unstable();
            let owner = claims.first().filter(|(is_other, ..)| !is_other).map(|(.., at)| *at);
            let keepers = claims.into_iter().map(|(.., at)| at).collect();
            slots.push(Slot { task, has_state: workload.has_state, owner, keepers, processes: Vec::new() });
        }
    }
    slots
}

fn place_active(slots: &mut [Slot], loads: &mut Loads) {
    // Every member gets the quota, and some get one more.
    let (quota, mut extras) = (slots.len() / loads.tasks.len(), slots.len() % loads.tasks.len());
    let mut place = |slots: &mut [Slot], choose: fn(&Loads, &Slot, usize) -> Option<usize>| {
        for slot in slots.iter_mut().filter(|slot| slot.processes.is_empty()) {
            let Some(member) = choose(loads, slot, quota + usize::from(extras > 0)) else { continue };
            extras -= usize::from(loads.tasks[member].len() == quota);
            loads.give(slot, member, Role::Active);
        }
    };

    // In this order a member that has too much keeps a part of each subtopology.
    slots.sort_by_key(|slot| slot.task.partition);
    place(slots, |loads, slot, limit| slot.owner.filter(|owner| loads.tasks[*owner].len() < limit));
    place(slots, Loads::near_state);

    // In this order the members take turns in each subtopology.
    slots.sort_by(|one, other| one.task.cmp(&other.task));
    place(slots, |loads, slot, _| loads.least_loaded(slot));
}

/// Adds standbys until each task is in `copies` processes.
fn place_standbys(slots: &mut [Slot], loads: &mut Loads, copies: usize) {
    let total = loads.process_loads.iter().sum::<usize>() + slots.len() * (copies - 1);
    let limit = total.div_ceil(loads.tasks.len());
    let mut place = |choose: fn(&Loads, &Slot, usize) -> Option<usize>| {
        for slot in slots.iter_mut() {
            while slot.processes.len() < copies
                && let Some(member) = choose(loads, slot, limit)
            {
                loads.give(slot, member, Role::Standby);
            }
        }
    };

    place(Loads::near_state);
    place(|loads, slot, _| loads.least_loaded(slot));
}

impl Loads {
    fn new(members: &[Candidate<'_>]) -> Loads {
        let mut by_id = BTreeMap::<&str, Vec<usize>>::new();
        for (at, member) in members.iter().enumerate() {
            by_id.entry(member.process_id).or_default().push(at);
        }
        let threads = Vec::from_iter(by_id.into_values());

        let mut process_of = vec![0; members.len()];
        for (process, threads) in threads.iter().enumerate() {
            threads.iter().for_each(|member| process_of[*member] = process);
        }
        Loads { tasks: vec![Tasks::new(); members.len()], process_of, process_loads: vec![0; threads.len()], threads }
    }

    fn give(&mut self, slot: &mut Slot, member: usize, role: Role) {
        self.tasks[member].insert(slot.task.clone(), role);
        self.process_loads[self.process_of[member]] += 1;
        slot.processes.push(self.process_of[member]);
    }

    /// A member with fewer than `limit` tasks that has the task's state, or shares a state directory with one that has.
    fn near_state(&self, slot: &Slot, limit: usize) -> Option<usize> {
        let keepers = slot.keepers.iter().filter(|keeper| !slot.processes.contains(&self.process_of[**keeper]));
        let mut nearby = keepers.flat_map(|keeper| [keeper].into_iter().chain(&self.threads[self.process_of[*keeper]]));
        nearby.find(|member| self.tasks[**member].len() < limit).copied()
    }

    /// The member with the fewest tasks outside the processes that have this one. In a tie, that of the process with the least per thread.
    fn least_loaded(&self, slot: &Slot) -> Option<usize> {
        let members = (0..self.tasks.len()).filter(|member| !slot.processes.contains(&self.process_of[*member]));
        members.min_by_key(|member| {
            let process = self.process_of[*member];
            (self.tasks[*member].len(), (self.process_loads[process] << 16) / self.threads[process].len())
        })
    }
}
