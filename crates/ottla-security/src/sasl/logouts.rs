//! The cluster setting `console.logouts`: a list of `USER:TIME`, each of which ends the sessions that the user has begun until then.
//!
//! A user's name is percent-encoded, and `*` stands for all users. An entry is dropped when the sessions before it have expired.

use std::collections::BTreeMap;

use ottla_base::Timestamp;

use super::http::SESSION_MAX;
use super::oauth::url_encoded;

const EVERYBODY: &str = "*";

/// The most bytes of the list. A setting has less than 32 KiB, and [`Logout::entry`] may be appended.
const LIST_BYTES_MAX: usize = 24 << 10;

/// The end of all sessions that a user has begun so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Logout {
    /// The user's name.
    pub user: String,
    /// The time of the last session that ends.
    pub at: Timestamp,
}

impl Logout {
    /// The element for the list.
    pub fn entry(&self) -> String {
        format!("{}:{}", url_encoded(&self.user), self.at.0)
    }

    /// `list` with this logout, and without the needless ones. If it gets too long, the oldest ones come to count for everybody.
    pub fn add_to(&self, list: &str) -> String {
        let own = self.entry();
        let expired_until = self.at.0.saturating_sub(SESSION_MAX.as_millis() as i64);
        let mut latest = BTreeMap::new();
        for (user, at) in entries(list).chain(entries(&own)).filter(|(_, at)| *at > expired_until) {
            latest.entry(user).and_modify(|known: &mut i64| *known = at.max(*known)).or_insert(at);
        }

        let mut newest_first = Vec::from_iter(latest);
        newest_first.sort_by_key(|(_, at)| std::cmp::Reverse(*at));

        let mut kept = Vec::new();
        let mut bytes = 0;
        for (user, at) in newest_first {
            let entry = format!("{user}:{at}");
            bytes += entry.len() + 1;
            if bytes > LIST_BYTES_MAX || user == EVERYBODY {
                kept.push(format!("{EVERYBODY}:{at}"));
                break;
            }
            kept.push(entry);
        }
        kept.join(",")
    }
}

/// The time until which `list` ends the sessions of `user`.
pub(super) fn ended_until(list: &str, user: &str) -> Option<Timestamp> {
    let user = url_encoded(user);
    entries(list).filter(|(name, _)| *name == user || *name == EVERYBODY).map(|(_, at)| Timestamp(at)).max()
}

fn entries(list: &str) -> impl Iterator<Item = (&str, i64)> {
    list.split(',').filter_map(|entry| {
        let (user, at) = entry.trim().split_once(':')?;
        Some((user, at.parse().ok()?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(list: &str, user: &str, at: i64) -> String {
        Logout { user: user.to_owned(), at: Timestamp(at) }.add_to(list)
    }

    #[test]
    fn a_logout_counts_for_its_user_until_the_sessions_have_expired() {
        let list = add(&add(&add("", "*", 5), "a,b:1", 9), "a,b:1", 7);
        assert_eq!(
            ["*", "a,b:1", "a"].map(|user| ended_until(&list, user)),
            [Some(Timestamp(5)), Some(Timestamp(9)), None]
        );

        let later = add(&list, "c", SESSION_MAX.as_millis() as i64 + 6);
        assert_eq!(["*", "a,b:1"].map(|user| ended_until(&later, user)), [None, Some(Timestamp(9))]);
    }

    #[test]
    fn a_full_list_revives_no_session() {
        let user = |number: i64| format!("{number:0>200}");
        let list = (1..=200).fold(String::new(), |list, number| add(&list, &user(number), number));

        assert!(list.len() < LIST_BYTES_MAX + 100);
        assert!((1..=200).all(|number| ended_until(&list, &user(number)) >= Some(Timestamp(number))));
        assert!(ended_until(&list, "another") < Some(Timestamp(100)));
    }
}
