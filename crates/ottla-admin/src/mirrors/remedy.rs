//! The remedy of each problem of a mirror, which the command line and the console share.

use ottla_metadata::CopyFailure;

use super::{MirrorProblem, MirrorProblemKind, Problem, ProblemKind};

impl Problem {
    /// The problem as users see it. `source` is the name of the mirror's source.
    pub fn with_remedy(&self, source: &str) -> MirrorProblem {
        let settings = format!("mirror.source.{source}");
        let remedy = match self.kind {
            ProblemKind::SourceNotConfigured => {
                format!(
                    "start every broker with `--mirror-source {source}=HOST:PORT`, or with the settings that begin with \
                     {settings} and the files that they name"
                )
            }
            ProblemKind::SourceUnreachable => {
                format!(
                    "check that the source is running, and that every broker here can reach \
                     {settings}.bootstrap.servers and the addresses that the source advertises"
                )
            }
            ProblemKind::AuthenticationFailed => {
                format!("correct the TLS and SASL settings that begin with {settings}, and restart the brokers")
            }
            ProblemKind::AccessDenied => {
                "in the source, allow the mirror's user READ on the topics, DESCRIBE on the groups and the cluster, \
                 and DESCRIBE_CONFIGS on the topics and groups"
                    .to_owned()
            }
            ProblemKind::WrongCluster => {
                format!(
                    "point {settings}.bootstrap.servers at the original cluster; another cluster needs a new mirror"
                )
            }
            ProblemKind::SourceTooOld => {
                "upgrade the source to Apache Kafka 2.4 or later".to_owned()
            }
            ProblemKind::TopicMissing => {
                "check the topic in the source; if it was deleted there, keep the copy with `ottla mirror failover` \
                 and `--topic`, or remove it with `ottla topic delete`"
                    .to_owned()
            }
            ProblemKind::TopicExists => {
                "leave the topic out, with `--exclude-topic` for a new mirror or by promoting the others with `--topic`; or, \
                 if nobody needs its records here, run `ottla topic delete`"
                    .to_owned()
            }
            ProblemKind::GroupInUse => {
                "nothing, if the group has moved here; otherwise stop its members here, and set its offsets with \
                 `ottla group reset-offsets`"
                    .to_owned()
            }
            ProblemKind::SchemaRejected => {
                "if another schema has that id or version here, and no records need it, delete it with `ottla schema \
                 delete`, and again with `--permanent`"
                    .to_owned()
            }
            ProblemKind::SourceWritten => {
                "move the remaining producers to this cluster, and send their records again: the mirror does not copy \
                 them"
                    .to_owned()
            }
            ProblemKind::RecordsMissing => {
                "run `ottla topic delete` for such a topic here, and the mirror copies it again; first save the records \
                 that the source no longer has. Or accept the loss with `ottla mirror failover` and `--topic`"
                    .to_owned()
            }
            ProblemKind::SourceLoss => {
                "in the source, put the missing files back, or run `ottla partition acknowledge-loss` if they are gone"
                    .to_owned()
            }
            ProblemKind::NotEnoughReplicas => {
                "start the brokers that `ottla cluster describe` reports as down".to_owned()
            }
            ProblemKind::DiskFull => {
                "free disk space here: `ottla cluster describe` names the largest topics".to_owned()
            }
            ProblemKind::Other => {
                "the mirror retries; if this lasts, see the brokers' logs".to_owned()
            }
        };

        MirrorProblem { kind: MirrorProblemKind::Reported(self.kind), message: self.message.clone(), remedy }
    }
}

impl MirrorProblem {
    pub(super) fn of_failure(failure: CopyFailure, mirror: &str, topic: &str) -> MirrorProblem {
        let skip = format!(
            "`ottla mirror resume {mirror} --skip-gaps` drops the partition's records here and continues at the \
             source's log start"
        );
        let save = "this may be the only copy of some records: save them, then ";
        let (kind, first) = match failure {
            CopyFailure::Overtaken { .. } => (MirrorProblemKind::Overtaken, format!("{save}{skip}; or ")),
            CopyFailure::OldFormat { .. } => {
                (MirrorProblemKind::OldFormat, format!("once the source has deleted these records, {skip}; or "))
            }
            CopyFailure::Truncated { .. } => (MirrorProblemKind::Truncated, save.to_owned()),
            CopyFailure::Recreated => (MirrorProblemKind::Recreated, save.to_owned()),
            CopyFailure::TombstonesMissed => (
                MirrorProblemKind::TombstonesMissed,
                format!("{save}raise delete.retention.ms in the source, and then "),
            ),
        };
        let remedy = format!(
            "{first}run `ottla topic delete {topic}` here, and the mirror copies the topic again; or keep what is here \
             with `ottla mirror failover {mirror} --topic {topic}`"
        );
        MirrorProblem { kind, message: failure.to_string(), remedy }
    }

    pub(super) fn no_leader() -> MirrorProblem {
        MirrorProblem {
            kind: MirrorProblemKind::NoLeader,
            message: "no broker that has responded leads the partition".to_owned(),
            remedy: "if this lasts, see `ottla cluster describe`".to_owned(),
        }
    }
}
