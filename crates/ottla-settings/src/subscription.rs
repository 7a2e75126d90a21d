//! [`Subscription`]: the metrics that some clients are asked to report (KIP-714). Source: Kafka `ClientMetricsConfigs`.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::error::{Error, Origin};
use crate::layers::{invalid, parse};
use crate::pattern::Pattern;
use crate::table::SUBSCRIPTION;
use crate::typed::FromValue;

/// The properties of a client that `match` can name.
const PROPERTIES: [&str; 6] = [
    "client_id",
    "client_instance_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
    "client_source_port",
];

/// A subscription to clients' metrics.
#[derive(Clone, Debug)]
pub struct Subscription {
    /// The beginnings of the metrics' names; `*` stands for all.
    pub metrics: Vec<String>,
    /// The time between two reports.
    pub interval: Duration,
    conditions: Vec<(&'static str, Pattern)>,
}

impl Subscription {
    /// The subscription with these configs. It compiles expressions, so keep the result. Errors: a value that is not allowed.
    pub fn resolve(configs: &BTreeMap<String, String>) -> Result<Subscription, Error> {
        let interval_ms: i32 = read(configs, "interval.ms")?;
        if !(100..=3_600_000).contains(&interval_ms) {
            let allowed = "interval must be between 100 and 3600000 (1 hour)";
            return Err(Error::Refused(format!("Invalid value {interval_ms} for interval.ms, {allowed}")));
        }
        Ok(Subscription {
            metrics: read(configs, "metrics")?,
            interval: Duration::from_millis(interval_ms.unsigned_abs().into()),
            conditions: conditions(&read::<Vec<String>>(configs, "match")?)?,
        })
    }

    /// True if the subscription is for a client. `property` returns the client's value for a name such as `client_id`.
    pub fn matches<T: AsRef<str>>(&self, property: impl Fn(&str) -> Option<T>) -> bool {
        self.conditions
            .iter()
            .all(|(name, pattern)| property(name).is_some_and(|value| pattern.matches(value.as_ref())))
    }
}

/// Checks one config of a subscription.
pub(crate) fn check(name: &str, text: &str) -> Result<(), Error> {
    SUBSCRIPTION.find(name).ok_or_else(|| Error::Refused(format!("Unknown client metrics configuration: {name}")))?;
    Subscription::resolve(&BTreeMap::from([(name.to_owned(), text.to_owned())])).map(|_| ())
}

fn read<T: FromValue>(configs: &BTreeMap<String, String>, name: &str) -> Result<T, Error> {
    let setting = SUBSCRIPTION.find(name).expect("the table has it");
    let text = configs.get(name).map(String::as_str).or(setting.default).unwrap_or_default();
    T::from_value(&parse(setting, text, &Origin::Request)?)
        .map_err(|allowed| invalid(name, setting, text, allowed, Origin::Request))
}

/// Compiles the entries of `match`. Of several for one property the last counts.
fn conditions(entries: &[String]) -> Result<Vec<(&'static str, Pattern)>, Error> {
    let illegal = |entry| Error::Conflict(format!("Illegal client matching pattern: {entry}"));
    let mut conditions = Vec::new();
    for entry in entries.iter().rev() {
        let parts = entry.split_once('=').filter(|(_, expression)| !expression.is_empty() && !expression.contains('='));
        let (name, expression) = parts.ok_or_else(|| illegal(entry))?;
        let property = PROPERTIES.into_iter().find(|known| *known == name.trim()).ok_or_else(|| illegal(entry))?;
        if conditions.iter().all(|(known, _)| *known != property) {
            conditions.push((property, Pattern::new(expression.trim()).ok_or_else(|| illegal(entry))?));
        }
    }
    Ok(conditions)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matching(conditions: &str) -> Result<Subscription, Error> {
        Subscription::resolve(&BTreeMap::from([("match".to_owned(), conditions.to_owned())]))
    }

    #[test]
    fn a_client_must_meet_every_condition_with_its_whole_value() {
        let matches =
            |conditions| matching(conditions).unwrap().matches(|name| (name == "client_id").then_some("shop-12"));
        assert!(matches("") && matches(r"client_id=shop-\d+") && matches("client_id=shop|shop-12"));
        assert!(!matches("client_id=shop") && !matches("client_id=12"));
        assert!(!matches("client_id=.*,client_software_name=.*"));
    }

    #[test]
    fn malformed_and_huge_expressions_are_refused() {
        for wrong in ["x", "x=y", "client_id=", "client_id=a)(b", "client_id=(a{9999}){9999}", "client_id=.*a.{300}"] {
            assert!(matching(wrong).is_err(), "{wrong}");
        }
    }
}
