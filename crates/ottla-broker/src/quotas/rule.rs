//! [`Rule`]: one quota of one entity, with an [`Account`] for each client that has it to itself.
//!
//! A quota for a name has one account, which all its clients share. A default has one for each name that it stands for.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_metadata::{EntityName, QuotaEntity, QuotaKind, QuotaValue};
use ottla_net::Session;
use ottla_net::timer::Instant;
use parking_lot::Mutex;

use super::bucket::{Bucket, Windows};

/// The most accounts of one rule. While all are in use, further clients share the one of [`OTHERS`].
const ACCOUNTS_MAX: usize = 10_000;
const OTHERS: &str = "<others>";

/// Names that agree in this many bytes share an account.
const NAME_BYTES_MAX: usize = 256;

/// One quota of one entity.
pub(super) struct Rule {
    entity: QuotaEntity,
    terms: Terms,
    accounts: Mutex<Accounts>,
}

/// The terms that all accounts of a rule have.
#[derive(Clone, Copy)]
struct Terms {
    kind: QuotaKind,
    /// The amount per second.
    rate: f64,
    windows: Windows,
}

#[derive(Default)]
struct Accounts {
    /// By user, and by client id or address. Each is empty unless the entity has the default in its place.
    by_name: BTreeMap<(String, String), Arc<Account>>,
    swept_at: Option<Instant>,
}

/// The use of a quota by the clients that share it.
pub struct Account {
    terms: Terms,
    state: Mutex<AccountState>,
}

struct AccountState {
    bucket: Bucket,
    used: f64,
    throttled: Duration,
    throttled_until: Instant,
}

/// A charge, which can be refunded.
pub struct Receipt(Duration);

/// The metrics of one account.
#[derive(Clone, Debug)]
pub struct QuotaMetrics {
    /// The entity that the quota is set for.
    pub entity: QuotaEntity,
    /// The resource that it limits.
    pub kind: QuotaKind,
    /// The user, if the entity is the default for users; else empty.
    pub user: String,
    /// The client id or the address, if the entity is the default for those; else empty.
    pub client: String,
    /// The amount that is allowed per second.
    pub limit: f64,
    /// The amount that was used.
    pub used: f64,
    /// The time during which clients had to pause.
    pub throttled: Duration,
}

impl Rule {
    pub(super) fn new(entity: QuotaEntity, kind: QuotaKind, value: QuotaValue, windows: Windows) -> Rule {
        Rule { entity, terms: Terms { kind, rate: value.get(), windows }, accounts: Mutex::default() }
    }

    pub(super) fn value(&self) -> QuotaValue {
        QuotaValue::new(self.terms.rate)
    }

    /// The account of `user` with `client`, which is a client id or an address.
    pub(super) fn account(&self, user: &str, client: &str, now: Instant) -> Arc<Account> {
        let own = |part: Option<&EntityName>, name: &str| match part {
            Some(EntityName::Default) => name[..name.floor_char_boundary(NAME_BYTES_MAX)].to_owned(),
            Some(EntityName::Named(_)) | None => String::new(),
        };
        let QuotaEntity { user: user_part, client_id, ip } = &self.entity;
        let name = (own(user_part.as_ref(), user), own(client_id.as_ref().or(ip.as_ref()), client));
        let mut accounts = self.accounts.lock();
        if let Some(account) = accounts.by_name.get(&name) {
            return account.clone();
        }
        let name = if accounts.make_space(now) { name } else { (String::new(), OTHERS.to_owned()) };
        accounts.by_name.entry(name).or_insert_with(|| Arc::new(Account::new(self.terms, now))).clone()
    }

    pub(super) fn metrics(&self) -> Vec<QuotaMetrics> {
        let Terms { kind, rate: limit, .. } = self.terms;
        let accounts = self.accounts.lock().by_name.clone();
        let metrics = accounts.into_iter().map(|((user, client), account)| {
            let AccountState { used, throttled, .. } = *account.state.lock();
            QuotaMetrics { entity: self.entity.clone(), kind, user, client, limit, used, throttled }
        });
        metrics.collect()
    }
}

impl Terms {
    /// The credit of a new account. Streams of bytes keep to their rate from the start; everything else comes in
    /// bursts, such as that of a client that starts.
    fn first_credit(&self) -> Duration {
        use QuotaKind::*;
        match self.kind {
            ProducerByteRate | ConsumerByteRate => self.windows.one,
            RequestPercentage | ControllerMutationRate | ConnectionCreationRate => self.windows.all,
        }
    }
}

impl Accounts {
    /// Returns true if there is space for another account. If need be, and at most once a second, this drops the
    /// accounts whose clients would gain nothing by a new one.
    fn make_space(&mut self, now: Instant) -> bool {
        if self.by_name.len() >= ACCOUNTS_MAX && self.swept_at.is_none_or(|at| now - at >= Duration::from_secs(1)) {
            self.swept_at = Some(now);
            self.by_name.retain(|_, account| {
                Arc::strong_count(account) > 1 || account.state.lock().bucket.credit(now) < account.terms.first_credit()
            });
        }
        self.by_name.len() < ACCOUNTS_MAX
    }
}

impl Account {
    fn new(terms: Terms, now: Instant) -> Account {
        let bucket = Bucket::new(terms.windows.all, terms.first_credit(), now);
        let state = AccountState { bucket, used: 0.0, throttled: Duration::ZERO, throttled_until: now };
        Account { terms, state: Mutex::new(state) }
    }

    /// Counts the use of `amount`, whether or not there is credit for it.
    pub fn charge(&self, amount: f64, now: Instant) -> Receipt {
        let mut state = self.state.lock();
        state.used += amount;
        Receipt(state.bucket.take(amount / self.terms.rate, now))
    }

    /// Gives back the credit of a charge. The figure of the use stays, because it is a counter.
    pub fn refund(&self, receipt: Receipt) {
        self.state.lock().bucket.give_back(receipt.0);
    }

    /// The time until the clients are within their quota again.
    pub fn debt(&self, now: Instant) -> Duration {
        self.state.lock().bucket.debt(now)
    }

    /// Mutes the connection of `session` for the debt, if there is one.
    pub fn throttle(&self, session: &Session, now: Instant) {
        let mut state = self.state.lock();
        let mut pause = state.bucket.debt(now);
        if self.terms.kind == QuotaKind::RequestPercentage {
            // A stall of the broker counts as the client's time, and must not cost a member its session (KIP-124).
            pause = pause.min(self.terms.windows.one);
        }
        if !pause.is_zero() {
            let from = state.throttled_until.max(now);
            let until = now + pause;
            state.throttled += until.saturating_duration_since(from);
            state.throttled_until = until.max(from);
            session.mute(until);
        }
    }

    /// The amount that the quota allows in one window.
    pub fn per_window(&self) -> f64 {
        self.terms.rate * self.terms.windows.one.as_secs_f64()
    }
}

#[cfg(test)]
mod tests {
    use ottla_net::timer;

    use super::*;

    fn rule(user: Option<EntityName>, client_id: Option<EntityName>) -> Rule {
        let entity = QuotaEntity { user, client_id, ip: None };
        Rule::new(entity, QuotaKind::ProducerByteRate, QuotaValue::new(1.0), Windows::new(11, 1))
    }

    #[test]
    fn a_default_has_an_account_for_each_name_in_its_place() {
        let accounts = |rule: Rule| {
            for (user, client) in [("a", "x"), ("a", "y"), ("a", "z"), ("b", "x")] {
                rule.account(user, client, timer::now());
            }
            rule.metrics().len()
        };
        let default = || Some(EntityName::Default);
        let rules = [rule(default(), None), rule(None, default()), rule(default(), default())];
        assert_eq!(rules.map(accounts), [2, 3, 4]);
    }

    #[test]
    fn any_number_of_client_ids_takes_bounded_memory_and_clears_no_debt() {
        let rule = rule(None, Some(EntityName::Default));
        let now = timer::now();
        rule.account("", "debtor", now).charge(100.0, now);
        for number in 0..ACCOUNTS_MAX + 50 {
            rule.account("", &format!("{number}{}", "é".repeat(200)), now).charge(1.0, now);
        }
        assert_eq!(rule.metrics().len(), ACCOUNTS_MAX + 1);
        assert!(rule.metrics().iter().all(|metrics| metrics.client.len() <= NAME_BYTES_MAX));
        assert_eq!(rule.account("", "late", now).debt(now).as_secs(), 50, "the others share one quota");

        rule.account("", "late", now + Duration::from_secs(2));
        let left: Vec<_> = rule.metrics().into_iter().map(|metrics| metrics.client).collect();
        assert_eq!(left, [OTHERS, "debtor", "late"]);
    }
}
