//! [`PasswordLogin`]: checks the passwords of Redis clients as a SASL listener does.

use ottla_net::{Authenticated, ConnectionInfo, timer};

use super::lease::Lease;
use super::listener::{FAILURE_DELAY, Listener, Offer, Verifier};
use super::server::Context;
use super::{Identity, LoginFailure};
use crate::audit::{Actor, Refusal};

/// The mechanism's name in the logs.
const MECHANISM: &str = "Redis AUTH";

/// The login with the users of a listener's PLAIN and SCRAM.
pub struct PasswordLogin {
    listener: Listener,
    context: Context,
}

/// A login that has succeeded.
pub struct Grant {
    /// The client.
    pub authenticated: Authenticated,
    lease: Lease,
}

impl PasswordLogin {
    pub(super) fn new(listener: Listener, context: Context) -> PasswordLogin {
        PasswordLogin { listener, context }
    }

    /// Checks a password, which is salted on a worker. A failure goes to the audit log and the node's log, and is delayed to hide the time
    /// of the check.
    pub async fn log_in(&self, client: &ConnectionInfo, user: &[u8], password: &[u8]) -> Option<Grant> {
        let delay = self.listener.offers.iter().map(|offer| offer.failure_delay).max();
        let fail_at = timer::now() + delay.unwrap_or(FAILURE_DELAY);
        if let (Ok(user), Ok(password)) = (str::from_utf8(user), str::from_utf8(password))
            && let Some((offer, Identity { principal, stored, .. })) = self.check(user, password).await
        {
            let authenticated = Authenticated { principal, mechanism: MECHANISM, by_token: false };
            return Some(Grant { authenticated, lease: Lease::new(offer.session_max, stored, &self.context.images) });
        }
        let user = String::from_utf8_lossy(user).into_owned();
        let reason = LoginFailure::Credentials { user: user.clone() }.to_string();
        client.refuse(("login", MECHANISM), format_args!("{MECHANISM} failed: {reason}"), None);
        let refusal = Refusal::AuthenticationFailed { mechanism: MECHANISM.to_owned(), user: Some(user), reason };
        self.context.audit.refused(&Actor::of(client), refusal);
        timer::sleep_until(fail_at).await;
        None
    }

    async fn check(&self, user: &str, password: &str) -> Option<(&Offer, Identity)> {
        if password.is_empty() {
            return None;
        }
        for offer in &self.listener.offers {
            let (scram, users) = match &offer.verifier {
                Verifier::Plain(users) => (None, users),
                Verifier::Scram(scram, users) => (Some(*scram), users),
                Verifier::OAuthBearer(_) => continue,
            };
            if let Ok(identity) = users.check(&self.context, scram, user, password).await {
                return Some((offer, identity));
            }
        }
        None
    }
}

impl Grant {
    /// Errors: the reason why the login has ended, for the operator: `connections.max.reauth.ms` has passed, or the user is deleted.
    pub fn check(&mut self) -> Result<(), &'static str> {
        self.lease.check()
    }
}
