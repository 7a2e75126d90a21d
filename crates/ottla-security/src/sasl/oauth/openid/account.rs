//! [`Reader`]: finds the [`Account`] in the claims of a login, which are those of the ID token and those of the user info.

use ottla_base::Principal;
use ottla_settings::Console;
use serde_json::Value;

use crate::sasl::oauth::claims::texts;

const EMAIL: &str = "email";

/// The claims that say if an address is verified: the standard's, and that of Entra ID.
const VERDICTS: [&str; 2] = ["email_verified", "xms_edov"];

const GOOGLE: &str = "https://accounts.google.com";

/// Somebody who has logged in at the provider.
pub(in crate::sasl) struct Account {
    pub(in crate::sasl) principal: Principal,
    /// True if it is in an allowed domain or group.
    pub(in crate::sasl) is_member: bool,
}

/// The settings of the console that concern claims.
pub(in crate::sasl) struct Reader {
    user_claim: String,
    groups_claim: String,
    assumes_verified: bool,
    domains: Vec<String>,
    groups: Vec<String>,
}

/// The claims of the ID token, and those of the user info.
type Claims<'a> = [&'a Value; 2];

impl Reader {
    pub(super) fn new(console: &Console, user_claim: &str) -> Reader {
        Reader {
            user_claim: user_claim.to_owned(),
            groups_claim: console.oidc_groups_claim.clone(),
            assumes_verified: console.oidc_assumes_email_verified,
            domains: console.oidc_allowed_domains.clone(),
            groups: console.oidc_allowed_groups.clone(),
        }
    }

    /// Returns true if the ID token has all claims that count, so that the user info is not needed.
    pub(super) fn is_complete(&self, id_token: &Value) -> bool {
        let has = |claim: &str| !id_token[claim].is_null();
        let needs_email = self.user_claim == EMAIL || !self.domains.is_empty();
        let has_email = has(EMAIL) && VERDICTS.into_iter().any(has);
        has(&self.user_claim) && (has_email || !needs_email) && (has(&self.groups_claim) || self.groups.is_empty())
    }

    /// Errors: the claims name no user.
    pub(super) fn read(&self, id_token: &Value, user_info: &Value) -> Result<Account, &'static str> {
        let claims = [id_token, user_info];
        let name = text(claims, &self.user_claim).ok_or(
            "the login lacks the claim of console.oidc.user.claim: console.oidc.scopes may have to request it",
        )?;
        if self.user_claim == EMAIL {
            self.check_address(claims, name)?;
        }

        let mut groups = claims.into_iter().flat_map(|it| texts(&it[&self.groups_claim]));
        let is_in_group = groups.any(|group| self.groups.iter().any(|allowed| allowed == group));
        Ok(Account { principal: self.user(name), is_member: is_in_group || self.is_in_domain(claims) })
    }

    /// The user for `name`. Providers keep an address as it was typed. Only ASCII is converted, since the Kelvin sign would become `k`.
    pub(super) fn user(&self, name: &str) -> Principal {
        Principal::user(if self.ignores_case() { name.to_ascii_lowercase() } else { name.to_owned() })
    }

    /// Returns true if the names of users are email addresses.
    pub(super) fn ignores_case(&self) -> bool {
        self.user_claim == EMAIL
    }

    /// The settings that decide who [is a member](Account::is_member), with an empty text between the lists.
    pub(in crate::sasl) fn membership(&self) -> impl Iterator<Item = &str> {
        let (domains, groups) = (self.domains.iter().map(String::as_str), self.groups.iter().map(String::as_str));
        domains.chain(["", self.groups_claim.as_str()]).chain(groups)
    }

    /// At many providers, anybody can enter the address of somebody else.
    fn check_address(&self, claims: Claims<'_>, address: &str) -> Result<(), &'static str> {
        let about_it =
            claims.into_iter().filter(|it| it[EMAIL].as_str().is_some_and(|it| it.eq_ignore_ascii_case(address)));
        let verdicts =
            Vec::from_iter(about_it.flat_map(|it| VERDICTS.map(|claim| &it[claim])).filter(|it| !it.is_null()));

        if !address.contains('@') {
            return Err("the claim email is not an email address");
        }
        if !verdicts.iter().copied().all(is_yes) {
            return Err("the identity provider has not verified the email address");
        }
        if verdicts.is_empty() && !self.assumes_verified {
            return Err(
                "the identity provider does not say that it has verified the email address: have it send email_verified or \
                        xms_edov, or set console.oidc.assume.email.verified=true",
            );
        }
        Ok(())
    }

    fn is_in_domain(&self, claims: Claims<'_>) -> bool {
        let address = text(claims, EMAIL).filter(|address| self.check_address(claims, address).is_ok());
        let Some((_, domain)) = address.and_then(|address| address.rsplit_once('@')) else { return false };

        // A private Google account keeps a company's address after its owner has left. Only the company's accounts have `hd`.
        let is_private = text(claims, "iss") == Some(GOOGLE) && text(claims, "hd").is_none();
        !is_private && self.domains.iter().any(|allowed| allowed.eq_ignore_ascii_case(domain))
    }
}

/// The first value of `claim` that is a text and not blank.
fn text<'a>(claims: Claims<'a>, claim: &str) -> Option<&'a str> {
    claims.into_iter().find_map(|it| it[claim].as_str().filter(|text| !text.trim().is_empty()))
}

/// Some providers send a verdict as a text.
fn is_yes(verdict: &Value) -> bool {
    verdict.as_bool() == Some(true) || matches!(verdict.as_str(), Some("true" | "1"))
}
