//! The properties of the assignor of tasks.

use std::collections::BTreeSet;

use proptest::collection::vec;
use proptest::prelude::*;

use super::{tasks, text_of};
use crate::group::streams::assignor::{Candidate, Workload, assign};
use crate::{Role, Tasks};

fn workloads(shapes: &[(i32, bool)]) -> Vec<Workload> {
    let workload = |(id, &(task_count, has_state)): (usize, _)| Workload {
        subtopology: id.to_string().into(),
        task_count,
        has_state,
    };
    shapes.iter().enumerate().map(workload).collect()
}

/// Members beyond `previous` are new.
fn assigned(workloads: &[Workload], processes: &[String], previous: &[Tasks], standbys: usize) -> Vec<Tasks> {
    let none = Tasks::new();
    let members = processes.iter().enumerate();
    let members = members.map(|(at, process_id)| Candidate {
        process_id,
        previous: previous.get(at).unwrap_or(&none),
        offsets: None,
    });
    assign(workloads, &Vec::from_iter(members), standbys)
}

fn active(tasks: &Tasks) -> BTreeSet<&crate::Task> {
    tasks.iter().filter(|(_, role)| **role == Role::Active).map(|(task, _)| task).collect()
}

#[test]
fn an_orphan_goes_to_the_process_of_its_standby() {
    let processes = ["a", "b", "b"].map(str::to_owned);
    let previous = ["", "0_0 (0_1)", ""].map(tasks);
    let targets = assigned(&workloads(&[(3, true)]), &processes, &previous, 0);
    assert_eq!(Vec::from_iter(targets.iter().map(text_of)), ["0_2", "0_0", "0_1"]);
}

proptest! {
    #[test]
    fn assignments_are_complete_balanced_and_sticky(
        shapes in vec((0..9, any::<bool>()), 1..4),
        processes in vec("[a-d]", 2..8),
        standbys in 0..3_usize,
    ) {
        let workloads = workloads(&shapes);
        let before = assigned(&workloads, &processes[..processes.len() - 1], &[], standbys);
        let after = assigned(&workloads, &processes, &before, standbys);

        let process_count = BTreeSet::from_iter(&processes).len();
        for workload in &workloads {
            for partition in 0..workload.task_count {
                let task = crate::Task { subtopology: workload.subtopology.clone(), partition };
                let holders = Vec::from_iter(after.iter().zip(&processes).filter_map(|(it, process)| Some((process, *it.get(&task)?))));
                let copies = if workload.has_state { process_count.min(1 + standbys) } else { 1 };
                prop_assert_eq!(holders.iter().filter(|(_, role)| *role == Role::Active).count(), 1);
                prop_assert_eq!((holders.len(), BTreeSet::from_iter(holders.iter().map(|it| it.0)).len()), (copies, copies));
            }
        }

        let counts = Vec::from_iter(after.iter().map(|tasks| active(tasks).len()));
        prop_assert!(counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1, "{counts:?}");
        for (before, after) in before.iter().zip(&after) {
            let (before, after) = (active(before), active(after));
            prop_assert!(after.is_subset(&before) || before.is_subset(&after), "no member both loses and gains");
        }
        let again = assigned(&workloads, &processes, &after, standbys);
        prop_assert!(again.iter().map(active).eq(after.iter().map(active)));
    }
}
