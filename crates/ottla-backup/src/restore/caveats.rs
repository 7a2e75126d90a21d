//! The things that a restore does not bring back.

use ottla_admin::text::first_few;
use ottla_metadata::{Image, RestoredTopic};

use crate::context::Context;
use crate::format::{Root, RootKind};

pub(super) fn caveats(context: &Context, root: &Root, saved: &Image, topics: &[RestoredTopic]) -> Vec<String> {
    let mut caveats = Vec::from_iter((root.summary.kind == RootKind::Partial).then(|| partial(root)));
    let mut add = |caveat: &str, applies: &dyn Fn(&RestoredTopic) -> bool| {
        let names = Vec::from_iter(topics.iter().filter(|topic| applies(topic)).map(|topic| &topic.name));
        caveats.extend((!names.is_empty()).then(|| format!("{caveat}: {}", first_few(&names))));
    };
    add("without records, because of backup.enable=false", &|it| context.is_left_out(saved, &it.source));
    add("with fewer replicas than before, for lack of brokers", &|it| {
        it.placement.iter().any(|replicas| replicas.len() < it.source.replication_factor())
    });
    add("without evicted records that the bucket has lost", &|it| {
        let mut archives = root.contents.archives.iter().filter(|(key, _)| key.0 == it.source.topic_id);
        archives.any(|(_, archive)| archive.tier.as_ref().is_some_and(|tier| !tier.missing.is_empty()))
    });
    add("the former audit log gets another name", &|it| it.name != it.source.name && it.topic_id == it.source.topic_id);
    add("the progress of a queue is not restored with its topic, so finished jobs can run again", &|it| {
        it.topic_id != it.source.topic_id && it.source.keeps_unfinished_jobs()
    });
    add(
        "a Redis stream is restored without its groups, and with the entries that XDEL or its last trimming had only hidden",
        &|it| it.topic_id != it.source.topic_id && context.settings_of(&it.source).redis_stream,
    );
    caveats
}

pub(super) fn partial(root: &Root) -> String {
    let (number, outdated) = (root.number(), first_few(&root.contents.outdated));
    format!("point {number} is partial: it lacks the newest records of {outdated}, so transactions may be incomplete")
}
