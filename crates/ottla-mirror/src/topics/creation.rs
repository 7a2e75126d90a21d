//! [`Proposal`]: a mirror that is checked against both clusters, and its creation.

use std::sync::Arc;
use std::time::Duration;

use ottla_admin::Admin;
use ottla_admin::mirrors::{Alteration, CallError, Problem, ProblemKind, Reply};
use ottla_metadata::{AlterMirror, CreateMirror, METADATA_FEATURE, MirrorChange, MirrorError, MirrorSpec};
use ottla_net::timer;

use super::source_topics::SourceTopics;
use super::{changes, schemas};
use crate::context::Context;
use crate::problem;
use crate::selection::Matcher;

/// The time from the start of a call after which it no longer waits for the first topics. A client's timeout is longer.
const CREATION_TIME_MAX: Duration = Duration::from_secs(20);

/// A valid request for a mirror whose source responds.
pub(super) struct Proposal {
    pub(super) request: CreateMirror,
    pub(super) source: Arc<Admin>,
    pub(super) source_topics: SourceTopics,
    /// The problems for which the mirror is not created.
    pub(super) blockers: Vec<Problem>,
}

/// Creates a mirror, and its first topics as far as the time allows. A repetition succeeds.
pub(crate) async fn create(context: &Arc<Context>, name: String, spec: MirrorSpec) -> Result<Reply, CallError> {
    let deadline = timer::now() + CREATION_TIME_MAX;
    let Proposal { request, source_topics, blockers, .. } = Proposal::check(context, name.clone(), spec).await?;
    if !blockers.is_empty() {
        return Err(rejection(&blockers));
    }
    // With the source's schemas, the registry assigns no id until the mirror ends.
    if !request.spec.copies_schemas && context.mirror(&name).is_err() {
        schemas::avoid_source_ids(context).await?;
    }
    context.decide(request).await?;
    if let Ok(mirror) = context.mirror(&name) {
        // The mirror's own passes continue from here, and report the problems.
        let _ =
            timer::timeout(deadline.duration_since(timer::now()), changes::extend(context, &mirror, &source_topics))
                .await;
    }
    Ok(Reply::Done)
}

/// Changes the options of a mirror. It needs no source, whose overload may be the reason.
pub(crate) async fn alter(context: &Context, name: &str, alteration: Alteration) -> Result<Reply, CallError> {
    let mirror = context.mirror(name)?;
    let spec = alteration.applied_to(mirror.spec.clone());
    Matcher::new(&spec.topics)?;
    Matcher::new(&spec.groups)?;

    context.decide(AlterMirror { mirror_id: mirror.mirror_id, change: MirrorChange::Options(Box::new(spec)) }).await?;
    Ok(Reply::Done)
}

/// The error for `blockers`. The remedies of most kinds of problems are for a mirror that exists.
fn rejection(blockers: &[Problem]) -> CallError {
    match blockers {
        [only] if matches!(only.kind, ProblemKind::TopicExists | ProblemKind::AccessDenied) => {
            CallError::Source(only.clone())
        }
        _ => {
            let messages = Vec::from_iter(blockers.iter().map(|blocker| blocker.message.as_str()));
            MirrorError::Invalid(messages.join("; ")).into()
        }
    }
}

impl Proposal {
    /// Errors: the request is invalid, or the source cannot be used.
    pub(super) async fn check(context: &Context, name: String, spec: MirrorSpec) -> Result<Proposal, CallError> {
        Matcher::new(&spec.topics)?;
        Matcher::new(&spec.groups)?;
        let existing = context.mirror(&name).ok();
        let source_cluster_id = existing.as_ref().map(|mirror| mirror.source_cluster_id.clone()).unwrap_or_default();
        let mut request = CreateMirror { name, source_cluster_id, spec };
        // Most mistakes show without waiting for the source.
        request.check(&context.cluster.image())?;
        let source = context.sources.admin(&request.spec.source).map_err(CallError::Source)?;
        let source_topics =
            SourceTopics::fetch(context, &request.spec, existing.as_deref()).await.map_err(CallError::Source)?;
        request.source_cluster_id.clone_from(&source_topics.cluster_id);
        let exists = request.check(&context.cluster.image())?;
        let mut proposal = Proposal { request, source, source_topics, blockers: Vec::new() };
        // A repetition must succeed, whatever has happened to the topics since.
        if !exists {
            proposal.blockers = proposal.find_blockers(context).await.map_err(CallError::Source)?;
        }
        Ok(proposal)
    }

    async fn find_blockers(&self, context: &Context) -> Result<Vec<Problem>, Problem> {
        let spec = &self.request.spec;
        let mut blockers = self.source_topics.problems.blockers();
        if spec.copies_acls && !context.config.at_startup().authorization.has_authorizer() {
            let message = "ACLs cannot be copied, because this cluster enforces none: set authorizer.class.name";
            blockers.push(Problem::new(ProblemKind::Other, message));
        }
        if spec.copies_schemas && !is_ottla(&self.source).await? {
            let message =
                "only an Ottla source has schemas to mirror: copy another registry with `ottla schema import`";
            blockers.push(Problem::new(ProblemKind::Other, message));
        }
        Ok(blockers)
    }
}

/// True if `source` runs Ottla.
pub(crate) async fn is_ottla(source: &Admin) -> Result<bool, Problem> {
    let features = source.describe_features().await.map_err(|error| problem::of_admin(&error))?;
    Ok(features.iter().any(|feature| feature.name == METADATA_FEATURE))
}
