//! Adds the initial users of the settings to the cluster, and removes expired delegation tokens.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::Clock;
use ottla_broker::PublishedImage;
use ottla_metadata::{AddInitialUsers, RemoveExpiredTokens};
use ottla_net::timer;
use ottla_security::credentials::TokenKey;
use ottla_security::initial_users::SETTING;

use crate::context::NodeContext;
use crate::quorum::Quorum;

/// Adds the users that the cluster has never had. Returns when they can log in at this node.
pub(crate) async fn add_initial_users(
    quorum: &Quorum,
    published: &PublishedImage,
    request: AddInitialUsers,
) -> anyhow::Result<()> {
    let image = published.get();
    if request.users.keys().all(|name| image.credentials.has_had_initial_user(name)) {
        return Ok(());
    }
    let answer = quorum.submit(request).await?;
    answer.response?.iter().for_each(|user| tracing::info!(user, "created user from {SETTING}"));
    published.reaches(answer.metadata_offset).await;
    Ok(())
}

/// Starts the removal of expired delegation tokens, if tokens are enabled.
pub(crate) fn start_token_expiry(context: &NodeContext, quorum: &Quorum) {
    if TokenKey::of(&context.settings).is_some() {
        let interval = context.settings.credentials.token_expiry_check_interval;
        context.scope.spawn(remove_expired_tokens(quorum.clone(), context.cluster_clock.clone(), interval));
    }
}

/// Submits the removal of expired tokens once in each `interval`. This only frees their memory: a login checks the expiry itself.
async fn remove_expired_tokens(quorum: Quorum, clock: Arc<dyn Clock>, interval: Duration) {
    loop {
        let now = clock.wall();
        let is_due = quorum.image().credentials.tokens().any(|token| token.is_expired(now));
        if is_due && let Err(error) = quorum.submissions.submit(RemoveExpiredTokens { now }).await {
            tracing::debug!(%error, "failed to remove expired delegation tokens; retrying at the next check");
        }
        timer::sleep(interval).await;
    }
}
