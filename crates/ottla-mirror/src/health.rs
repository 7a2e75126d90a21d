//! [`Health`]: the problems that this broker has with each mirror, other than those of single partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_admin::mirrors::{ExtraAcls, GroupsStatus, Problem, ProblemKind};
use ottla_base::Uuid;
use ottla_broker::PublishedImage;
use ottla_net::timer::{self, Instant};
use parking_lot::Mutex;

/// The most problems that are kept for one subject of a mirror, and the most bytes of each message.
const PROBLEMS_MAX: usize = 100;
const MESSAGE_BYTES_MAX: usize = 2000;

/// The least time between two warnings of one kind about a subject, because a problem may come and go.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A part of a mirror's work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Subject {
    Records,
    /// The check of the first copies of compacted partitions.
    FirstCopies,
    Topics,
    Settings,
    Groups,
    GroupSettings,
    /// The state of queues and streams.
    State,
    Acls,
    Schemas,
    /// The watch for records that the source gets after a promotion.
    Writes,
}

/// The problems by mirror and subject.
#[derive(Debug)]
pub(crate) struct Health {
    published: PublishedImage,
    subjects: Mutex<BTreeMap<(Uuid, Subject), SubjectHealth>>,
}

#[derive(Debug, Default)]
struct SubjectHealth {
    problems: Vec<Problem>,
    warned_at: BTreeMap<ProblemKind, Instant>,
    /// The number of groups in the last complete copy, and its time. Only [`Subject::Groups`] has it.
    groups: Option<(usize, Instant)>,
    /// Only [`Subject::Acls`] has them.
    extra_acls: ExtraAcls,
}

impl Health {
    pub(crate) fn new(published: PublishedImage) -> Health {
        Health { published, subjects: Mutex::default() }
    }

    /// Replaces the problems of a `subject`, and warns of new ones.
    pub(crate) fn set_problems(&self, mirror_id: Uuid, subject: Subject, problems: Vec<Problem>) {
        let problems = bounded(problems);
        // A source that is down holds up all subjects, and needs one warning.
        let known = if problems.is_empty() { Vec::new() } else { self.problems(mirror_id) };
        let news = self.subjects.lock().entry((mirror_id, subject)).or_default().replace(problems, timer::now());
        let image = self.published.get();
        let Some(mirror) = image.mirror_by_id(mirror_id) else { return };
        for problem in news.iter().filter(|problem| !known.contains(problem)) {
            tracing::warn!(
                code = "mirror-problem",
                mirror = mirror.name.as_str(),
                problem = problem.message.as_str(),
                "a mirror has a problem; `ottla mirror describe` shows the remedy"
            );
        }
    }

    /// Records that the offsets of `count` groups have just been copied.
    pub(crate) fn on_groups_copied(&self, mirror_id: Uuid, count: usize) {
        self.subjects.lock().entry((mirror_id, Subject::Groups)).or_default().groups = Some((count, timer::now()));
    }

    /// Replaces the ACLs that this cluster has and the source lacks.
    pub(crate) fn set_extra_acls(&self, mirror_id: Uuid, acls: ExtraAcls) {
        self.subjects.lock().entry((mirror_id, Subject::Acls)).or_default().extra_acls = acls;
    }

    /// See [`Health::set_extra_acls`].
    pub(crate) fn extra_acls(&self, mirror_id: Uuid) -> ExtraAcls {
        self.subjects.lock().get(&(mirror_id, Subject::Acls)).map(|it| it.extra_acls.clone()).unwrap_or_default()
    }

    /// The problems of a mirror, sorted and each once.
    pub(crate) fn problems(&self, mirror_id: Uuid) -> Vec<Problem> {
        let subjects = self.subjects.lock();
        let of_mirror = subjects.iter().filter(|((id, _), _)| *id == mirror_id);
        let mut problems = Vec::from_iter(of_mirror.flat_map(|(_, health)| health.problems.iter().cloned()));
        drop(subjects);
        problems.sort();
        problems.dedup();
        problems
    }

    /// The last complete copy of a mirror's groups, if this broker has made it.
    pub(crate) fn groups(&self, mirror_id: Uuid) -> Option<GroupsStatus> {
        let (count, at) = self.subjects.lock().get(&(mirror_id, Subject::Groups))?.groups?;
        Some(GroupsStatus { count, age_ms: timer::now().duration_since(at).as_millis() as u64 })
    }

    /// Forgets the subjects at which this broker no longer works.
    pub(crate) fn retain(&self, is_at_work: impl Fn(Uuid, Subject) -> bool) {
        self.subjects.lock().retain(|(mirror_id, subject), _| is_at_work(*mirror_id, *subject));
    }
}

impl SubjectHealth {
    /// Returns the problems to warn of: the first new one of each kind.
    fn replace(&mut self, problems: Vec<Problem>, now: Instant) -> Vec<Problem> {
        let mut news = Vec::new();
        for problem in problems.iter().filter(|problem| !self.problems.contains(problem)) {
            if self.warned_at.get(&problem.kind).is_none_or(|at| *at + WARNING_INTERVAL <= now) {
                self.warned_at.insert(problem.kind, now);
                news.push(problem.clone());
            }
        }
        self.problems = problems;
        news
    }
}

fn bounded(mut problems: Vec<Problem>) -> Vec<Problem> {
    if let Some(first_left_out) = problems.get(PROBLEMS_MAX) {
        let more = format!("{} more problems are not listed", problems.len() - PROBLEMS_MAX);
        let more = Problem::new(first_left_out.kind, more);
        problems.truncate(PROBLEMS_MAX);
        problems.push(more);
    }
    let shorten =
        |Problem { kind, message }| Problem::new(kind, &message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)]);
    problems.into_iter().map(shorten).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_is_warned_of_when_it_is_new_and_at_most_once_a_minute() {
        let denied = |topic: &str| Problem::new(ProblemKind::AccessDenied, topic);
        let missing = Problem::new(ProblemKind::TopicMissing, "c");
        let (mut health, start) = (SubjectHealth::default(), timer::now());
        assert_eq!(health.replace(vec![denied("a"), denied("b")], start), [denied("a")]);
        assert_eq!(health.replace(vec![missing.clone()], start), std::slice::from_ref(&missing));
        assert_eq!(health.replace(vec![denied("a"), missing.clone()], start), []);
        assert_eq!(health.replace(vec![denied("b"), missing], start + WARNING_INTERVAL), [denied("b")]);
    }

    #[test]
    fn the_problems_of_a_subject_are_bounded() {
        let problems = bounded(vec![Problem::new(ProblemKind::TopicExists, "€".repeat(1000)); PROBLEMS_MAX + 7]);
        assert_eq!(problems[0].message, "€".repeat(666));
        assert_eq!(
            problems[PROBLEMS_MAX..],
            [Problem::new(ProblemKind::TopicExists, "7 more problems are not listed")]
        );
    }
}
