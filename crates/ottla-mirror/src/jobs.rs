//! [`Job`]: the tasks that the metadata asks of a broker. They are started and dropped as it changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_base::{BrokerId, Uuid};
use ottla_metadata::{Image, MirrorState, Mirrors};
use ottla_net::Task;

use crate::context::Context;
use crate::health::Subject;
use crate::{copy, ending, groups, state, topics};

/// A task that runs until it is dropped. All but the first belong to one mirror.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Job {
    EndPartitions,
    Copy(Uuid),
    Topics(Uuid),
    Groups(Uuid),
    State(Uuid),
    Ending(Uuid),
}

/// Runs the jobs of each image, until the node stops.
pub(crate) async fn follow_metadata(context: Arc<Context>) {
    let mut images = context.cluster.published().clone();
    let mut tasks: BTreeMap<Job, Task<()>> = BTreeMap::new();
    let mut mirrors = Mirrors::default();
    loop {
        let image = images.get();
        let jobs = jobs_of(&image, context.cluster.broker_id());
        tasks.retain(|job, _| jobs.contains(job) && !has_old_options(*job, &mirrors, &image));
        mirrors = image.mirrors.clone();
        context.health.retain(|mirror_id, subject| match subject {
            Subject::Records | Subject::FirstCopies => jobs.contains(&Job::Copy(mirror_id)),
            Subject::State => jobs.contains(&Job::State(mirror_id)),
            _ => jobs.contains(&Job::Topics(mirror_id)),
        });
        context.drop_unused_clients(&image);
        for job in jobs {
            tasks.entry(job).or_insert_with(|| start(&context, &image, job));
        }
        // An old image would keep its topics in memory.
        drop(image);
        if !images.changed().await {
            return;
        }
    }
}

/// True if the mirror of `job` was altered since it was among `before`.
fn has_old_options(job: Job, before: &Mirrors, image: &Image) -> bool {
    let (Job::Copy(mirror_id) | Job::State(mirror_id) | Job::Topics(mirror_id)) = job else { return false };
    image.mirror_by_id(mirror_id).is_some_and(|now| before.get(&now.name).is_some_and(|then| then.spec != now.spec))
}

fn jobs_of(image: &Image, broker_id: BrokerId) -> BTreeSet<Job> {
    let is_coordinator = coordinator(image) == Some(broker_id);
    let mut jobs = BTreeSet::new();
    for mirror in image.mirrors.values() {
        jobs.insert(Job::EndPartitions);
        if mirror.state == MirrorState::Mirroring {
            jobs.insert(Job::Copy(mirror.mirror_id));
            jobs.extend(is_coordinator.then_some(Job::State(mirror.mirror_id)));
        }
        if is_coordinator {
            let mirror_id = mirror.mirror_id;
            jobs.extend([Job::Topics(mirror_id), Job::Groups(mirror_id), Job::Ending(mirror_id)]);
        }
    }
    jobs
}

/// The broker that follows the sources' topics and groups: the one that has run the longest, so that a new or restarted
/// broker does not take over. Brokers with different images may overlap for a moment.
fn coordinator(image: &Image) -> Option<BrokerId> {
    let oldest = image.brokers.unfenced().min_by_key(|broker| (broker.shutting_down, broker.broker_epoch))?;
    Some(oldest.broker_id)
}

fn start(context: &Arc<Context>, image: &Image, job: Job) -> Task<()> {
    let scope = &context.scope;
    let mirror = |mirror_id| image.mirror_by_id(mirror_id).expect("the job is one of this image").clone();
    match job {
        Job::EndPartitions => scope.spawn_owned(copy::promote_partitions(context.clone())),
        Job::Copy(mirror_id) => scope.spawn_owned(copy::run(context.clone(), mirror(mirror_id))),
        Job::State(mirror_id) => scope.spawn_owned(state::run(context.clone(), mirror(mirror_id))),
        Job::Topics(mirror_id) => scope.spawn_owned(topics::run(context.clone(), mirror_id)),
        Job::Groups(mirror_id) => scope.spawn_owned(groups::run(context.clone(), mirror_id)),
        Job::Ending(mirror_id) => scope.spawn_owned(ending::watch(context.clone(), mirror_id)),
    }
}

#[cfg(test)]
mod tests {
    use ottla_metadata::{Mirror, MirrorSpec};

    use super::*;

    fn image_with(state: MirrorState) -> Image {
        let mirror = Mirror {
            name: "old".to_owned(),
            mirror_id: Uuid([1; 16]),
            source_cluster_id: "source".to_owned(),
            spec: MirrorSpec::of("old"),
            state,
            promoted: BTreeSet::new(),
        };
        Image { mirrors: Arc::new([(mirror.name.clone(), Arc::new(mirror))].into()), ..Image::empty() }
    }

    #[test]
    fn a_broker_copies_only_for_a_running_mirror_and_ends_partitions_for_any() {
        let jobs = |image: Image| Vec::from_iter(jobs_of(&image, BrokerId(1)));
        assert_eq!(jobs(Image::empty()), []);
        assert_eq!(jobs(image_with(MirrorState::Mirroring)), [Job::EndPartitions, Job::Copy(Uuid([1; 16]))]);
        for state in [MirrorState::Paused, MirrorState::Stopping, MirrorState::Promoted] {
            assert_eq!(jobs(image_with(state)), [Job::EndPartitions]);
        }
    }
}
