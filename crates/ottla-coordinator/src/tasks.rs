//! [`Tasks`]: the units of work of a streams group (KIP-1071).

use std::collections::BTreeMap;
use std::sync::Arc;

/// The work on one partition number of all topics that a subtopology reads.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Task {
    /// The subtopology's id.
    pub subtopology: Arc<str>,
    /// The partition number.
    pub partition: i32,
}

/// The way in which a member runs a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// The member processes the task's records.
    Active,
    /// The member keeps a copy of the task's state.
    Standby,
}

/// The tasks of a member. It has each in one role.
pub type Tasks = BTreeMap<Task, Role>;

/// The sum of a member's offsets in the changelogs of each task.
pub type TaskOffsets = BTreeMap<Task, i64>;

/// The partition numbers of the tasks in `role`, by subtopology, both in ascending order.
pub fn by_subtopology(tasks: &Tasks, role: Role) -> Vec<(Arc<str>, Vec<i32>)> {
    let tasks = Vec::from_iter(tasks.iter().filter(|(_, held_as)| **held_as == role).map(|(task, _)| task));
    let runs = tasks.chunk_by(|one, next| one.subtopology == next.subtopology);
    runs.map(|run| (run[0].subtopology.clone(), run.iter().map(|task| task.partition).collect())).collect()
}
