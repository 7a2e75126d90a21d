//! The text of a promotion that has not begun.

use std::collections::BTreeSet;

use ottla_admin::mirrors::{GroupObstacle, Obstacle, PartitionObstacle, TopicObstacle};

use super::printable;

/// Lists the `obstacles` of the mirror `name`, and each of their remedies once.
pub(super) fn render(obstacles: &[Obstacle], name: &str, source: &str) -> String {
    let mut text = format!("mirror {name} is not ready:\n");
    text.extend(obstacles.iter().map(|obstacle| format!("  - {}\n", printable(&obstacle.to_string()))));
    let remedies = BTreeSet::from_iter(obstacles.iter().filter_map(|obstacle| remedy(obstacle, name, source)));
    text.extend(remedies.iter().map(|remedy| format!("remedy: {remedy}\n")));
    text
}

fn remedy(obstacle: &Obstacle, name: &str, source: &str) -> Option<String> {
    let wait = "run the command again, or with a longer --wait";
    let abandon = || {
        format!(
            "keep what is here of such a topic with `ottla mirror failover {name} --topic TOPIC`, or delete it here; \
             see `ottla mirror describe {name}`"
        )
    };
    Some(match obstacle {
        Obstacle::Paused => format!("run `ottla mirror resume {name}`"),
        Obstacle::Problem(problem) => problem.with_remedy(source).remedy,
        Obstacle::Topic { cause, .. } => match cause {
            TopicObstacle::Missing | TopicObstacle::Recreated => abandon(),
            TopicObstacle::New | TopicObstacle::PartitionCount { .. } => wait.to_owned(),
        },
        Obstacle::Partition { cause, .. } => match cause {
            PartitionObstacle::Failed(_) => format!("`ottla mirror describe {name}` has the ways out of a failure"),
            PartitionObstacle::Diverged { .. } => abandon(),
            PartitionObstacle::NotBegun | PartitionObstacle::Lag { .. } => wait.to_owned(),
            PartitionObstacle::Unconfirmed => format!(
                "{wait}, which may take as long as the copy; `ottla mirror failover {name} --topic TOPIC` skips the check"
            ),
            PartitionObstacle::UnknownEnd => "see `ottla cluster describe`".to_owned(),
            PartitionObstacle::UnknownSourceEnd => "check that all brokers of the source are running".to_owned(),
            PartitionObstacle::OpenTransaction { .. } => "end the source's transactions, or let them expire".to_owned(),
            PartitionObstacle::Growing { .. } => format!(
                "stop the source's producers; end a topic that the source writes by itself with `ottla mirror failover \
                 {name} --topic TOPIC`"
            ),
        },
        Obstacle::Group { cause: GroupObstacle::Active { .. } | GroupObstacle::Committing, .. } => {
            "stop the source's consumers, or add --ignore-active-groups and they may read records again".to_owned()
        }
        Obstacle::Group { cause: GroupObstacle::Behind { .. }, .. } => {
            "stop such a group here and give it the source's offsets with `ottla group reset-offsets`, or add \
             --ignore-active-groups"
                .to_owned()
        }
        Obstacle::Group { cause: GroupObstacle::Ahead { .. }, .. } => {
            "delete such a group here with `ottla group delete` if it reads no other topics, or reset its offsets; if it \
             has moved early, add --ignore-active-groups"
                .to_owned()
        }
        Obstacle::More(_) => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn obstacles_stay_text_and_share_their_remedy() {
        let active = |group: &str| Obstacle::Group { group: group.to_owned(), cause: GroupObstacle::Committing };
        let text = render(&[active("a\x1b[2J"), active("b")], "old", "kafka");
        assert!(text.contains("  - group a [2J still"), "{text}");
        assert_eq!(text.matches("remedy: ").count(), 1, "{text}");
    }
}
