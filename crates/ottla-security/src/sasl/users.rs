//! [`Users`]: checks passwords, those that a listener's settings list and those of the metadata.
//!
//! Nothing tells a client which users exist. An unknown name gets a decoy, a credential that looks like the others and fits no
//! password, and goes through the same steps.

use std::collections::BTreeMap;

use ottla_base::CollectMap as _;
use ottla_metadata::{Image, ScramCredential, ScramMechanism};
use parking_lot::Mutex;
use subtle::ConstantTimeEq;

use super::lease::Stored;
use super::scram::{self, Challenge, ClientFirst};
use super::server::Context;
use super::{Identity, LoginFailure, jaas};
use crate::credentials::{hash, salt_from, sign};

/// The number of users among which a decoy looks for its model.
const MODELS_MAX: usize = 16;

/// The users of one mechanism of a listener.
pub(super) struct Users {
    /// They win over users of the metadata with the same name, so that no request can lock the nodes out of their cluster.
    listed: BTreeMap<String, Listed>,
    /// True if the settings have `user_` options. PLAIN then admits nobody else, as in Kafka.
    has_list: bool,
}

/// A user that the settings name.
struct Listed {
    password: String,
    /// The credential that SCRAM has last derived from the password.
    credential: Mutex<Option<ScramCredential>>,
}

impl Users {
    /// The users that `options` list. If the mechanism `is_between_nodes`, the node's own login is one of them: nodes have to
    /// authenticate before they can agree on any metadata.
    pub(super) fn new(options: &jaas::Options, is_between_nodes: bool) -> Users {
        let own = options.get("username").map(String::as_str).zip(options.get("password")).filter(|_| is_between_nodes);
        let list = options.iter().filter_map(|(name, password)| Some((name.strip_prefix("user_")?, password)));
        let has_list = list.clone().next().is_some();
        // An empty password is most likely a variable that was not set.
        let all = own.into_iter().chain(list).filter(|(_, password)| !password.is_empty());
        let listed = |password: &String| Listed { password: password.clone(), credential: Mutex::default() };
        Users { listed: all.map(|(name, password)| (name.to_owned(), listed(password))).collect_map(), has_list }
    }

    /// Returns true if there is nobody who could log in by `scram`, or by PLAIN if that is `None`.
    pub(super) fn is_empty(&self, image: &Image, scram: Option<ScramMechanism>) -> bool {
        let mut stored = image.credentials.users();
        let has_stored = match scram {
            Some(scram) => stored.any(|(_, credentials)| credentials.contains_key(&scram)),
            None => !self.has_list && stored.next().is_some(),
        };
        let has_tokens = scram.is_some() && image.credentials.tokens().next().is_some();
        self.listed.is_empty() && !has_stored && !has_tokens
    }

    /// The users that the settings name.
    pub(super) fn listed(&self) -> impl Iterator<Item = &str> {
        self.listed.keys().map(String::as_str)
    }

    /// The password that the settings have for `user`.
    pub(super) fn listed_password(&self, user: &str) -> Option<&str> {
        self.listed.get(user).map(|listed| listed.password.as_str())
    }

    /// Checks a password that the client has sent: against the users that `scram` admits, or against those of PLAIN if that is `None`.
    pub(super) async fn check(
        &self,
        context: &Context,
        scram: Option<ScramMechanism>,
        user: &str,
        password: &str,
    ) -> Result<Identity, LoginFailure> {
        // Hashes are compared, because their length tells nothing.
        let hashed = |password: &str| hash(ScramMechanism::Sha256, password.as_bytes());
        let listed = self.listed_password(user);
        let is_listed = bool::from(hashed(password).ct_eq(&hashed(listed.unwrap_or_default()))) && listed.is_some();
        if is_listed {
            return Ok(Identity::of_user(user));
        }
        match (scram.is_some() || !self.has_list) && is_stored(context, scram, user, password).await && listed.is_none()
        {
            true => Ok(Identity::of_stored_user(user)),
            false => Err(LoginFailure::Credentials { user: user.to_owned() }),
        }
    }

    /// Answers the first message of SCRAM.
    pub(super) fn challenge(&self, context: &Context, mechanism: ScramMechanism, first: ClientFirst) -> Challenge {
        let (ScramCredential { salt, iterations, .. }, _) = self.find(context, mechanism, &first);
        Challenge::new(first, &scram::nonce(&*context.seams.entropy), salt, iterations)
    }

    /// Checks the final message of SCRAM, and returns the response. The user is looked up anew, since it may have been deleted.
    pub(super) async fn verify(
        &self,
        context: &Context,
        mechanism: ScramMechanism,
        challenge: &Challenge,
        message: &str,
    ) -> Result<(Identity, String), LoginFailure> {
        let first = &challenge.first;
        let (mut credential, identity) = self.find(context, mechanism, first);
        if let Some(listed) = self.listed.get(&first.user).filter(|_| !first.is_token) {
            credential = listed.credential(context, mechanism, challenge).await;
        }
        Ok((identity, challenge.verify(mechanism, &credential, message)?))
    }

    /// The credential in the metadata or else a decoy, and the identity that it proves. A listed user has its decoy's salt.
    fn find(&self, context: &Context, mechanism: ScramMechanism, first: &ClientFirst) -> (ScramCredential, Identity) {
        let (image, user) = (context.image(), &first.user);
        let decoy = decoy(context, &image, mechanism, user, first.is_token);
        if first.is_token {
            return find_token(context, &image, mechanism, user).unwrap_or((decoy, Identity::of_user(user)));
        }
        if self.listed.contains_key(user) {
            return (decoy, Identity::of_user(user));
        }
        (image.credentials.scram(user, mechanism).unwrap_or(&decoy).clone(), Identity::of_stored_user(user))
    }
}

impl Listed {
    async fn credential(&self, context: &Context, mechanism: ScramMechanism, challenge: &Challenge) -> ScramCredential {
        let Challenge { salt, iterations, .. } = challenge;
        let known = self.credential.lock().clone();
        if let Some(known) = known.filter(|known| known.salt == *salt && known.iterations == *iterations) {
            return known;
        }
        let derived = context.derive(mechanism, &self.password, salt, *iterations).await;
        self.credential.lock().insert(derived).clone()
    }
}

/// Returns true if `password` fits the credential that the metadata has for `user`: that of `scram`, or else the strongest.
async fn is_stored(context: &Context, scram: Option<ScramMechanism>, user: &str, password: &str) -> bool {
    let (mechanism, credential) = {
        let image = context.image();
        let own_or_model = image.credentials.user(user).or_else(|| Some(image.credentials.users().next()?.1));
        let strongest = own_or_model.and_then(|it| it.keys().max().copied());
        let mechanism = scram.or(strongest).unwrap_or(ScramMechanism::Sha512);
        let decoy = decoy(context, &image, mechanism, user, false);
        (mechanism, image.credentials.scram(user, mechanism).unwrap_or(&decoy).clone())
    };
    let derived = context.derive(mechanism, password, &credential.salt, credential.iterations).await;
    derived.stored_key.ct_eq(&credential.stored_key).into()
}

fn find_token(
    context: &Context,
    image: &Image,
    mechanism: ScramMechanism,
    token_id: &str,
) -> Option<(ScramCredential, Identity)> {
    let token = image.credentials.token(token_id).filter(|token| !token.is_expired(context.seams.clock.wall()))?;
    let credential = context.token_key.as_ref()?.credential(token, mechanism)?.clone();
    let stored = Some(Stored::Token { token_id: token_id.to_owned(), expires_at: token.expires_at });
    Some((credential, Identity { principal: token.owner.clone(), stored, expires_at: Some(token.expires_at) }))
}

/// The decoy for `name`. Like a real salt, its salt is the same on every node and after a restart.
fn decoy(context: &Context, image: &Image, mechanism: ScramMechanism, name: &str, is_token: bool) -> ScramCredential {
    let of_cluster = image.generation.as_ref().map(|generation| &generation.secret.0[..]);
    // A single node has no such secret. The id of its disk is random too, and no unauthenticated client learns it.
    let of_disk = || Some(&image.brokers.iter().next()?.directories.first()?.0.0[..]);
    let secret = of_cluster.or_else(of_disk).unwrap_or(&context.own_secret);
    let random = sign(mechanism, secret, format!("decoy {is_token} {name}").as_bytes());
    let model = image.credentials.users().take(MODELS_MAX).find_map(|(_, credentials)| credentials.get(&mechanism));
    let iterations = model.filter(|_| !is_token).map_or(ScramCredential::ITERATIONS_DEFAULT, |model| model.iterations);
    // A proof would have to hash to zeros.
    let key = vec![0; random.len()];
    ScramCredential { salt: salt_from(&random), stored_key: key.clone(), server_key: key, iterations }
}
