//! Variables of one listener that have a single underscore for the `_` or `-` in the name of the listener or the mechanism.
//!
//! The apache/kafka image demands `KAFKA_LISTENER_NAME_SASL__SSL_SCRAM___SHA___256_SASL_JAAS_CONFIG`. Bitnami's takes `SASL_SSL`, and
//! people write every such name in that way. The names of the configured listeners tell where a name ends.

use crate::table::Table;
use crate::table::prefixed_names::LISTENER_PREFIX;

/// The settings whose elements begin with the name of a listener.
const NAMING: &[&str] =
    &["advertised.listeners", "controller.listener.names", "listener.security.protocol.map", "listeners"];

const MECHANISMS: &[&str] = &["gssapi", "oauthbearer", "plain", "scram-sha-256", "scram-sha-512"];

/// The listeners that `settings` mention, in lower case, the shortest first.
pub(crate) fn mentioned_listeners<'a>(settings: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<String> {
    let elements = settings.filter(|(name, _)| NAMING.contains(name)).flat_map(|(_, text)| text.split(','));
    let names = elements.filter_map(|element| element.split(':').next());
    let mut names: Vec<_> = names.map(|name| name.trim().trim_matches(['"', '\'']).to_lowercase()).collect();
    names.sort_by_key(String::len);
    names
}

/// The name that a variable's `name` stands for; `None` if it is not of one of `listeners`.
pub(crate) fn respell(table: &Table, listeners: &[String], name: &str) -> Option<String> {
    let name = name.strip_prefix(LISTENER_PREFIX)?;
    let reading = |listener: &String| {
        let rest = strip_part(name, listener)?;
        let of_mechanism = MECHANISMS.iter().find_map(|mechanism| Some((mechanism, strip_part(rest, mechanism)?)));
        let (prefix, setting) = match of_mechanism {
            Some((mechanism, setting)) => (format!("{listener}.{mechanism}"), setting),
            None => (listener.clone(), rest),
        };
        Some((format!("{LISTENER_PREFIX}{prefix}.{setting}"), table.broker(setting).is_some()))
    };
    // Beside a listener SASL_SSL, `SASL_SSL_KEYSTORE_TYPE` is still of the listener SASL.
    let readings: Vec<_> = listeners.iter().filter_map(reading).collect();
    readings.iter().find(|(_, is_setting)| *is_setting).or(readings.last()).map(|(name, _)| name.clone())
}

/// The rest of `name` behind `part` and a dot, whichever separators it has within that part.
fn strip_part<'a>(name: &'a str, part: &str) -> Option<&'a str> {
    let (written, rest) = name.split_at_checked(part.len())?;
    let is_alike = written == part || written == part.replace(['_', '-'], ".");
    rest.strip_prefix('.').filter(|_| is_alike)
}

#[cfg(test)]
mod tests {
    use crate::testing::{examine_with, value};

    #[test]
    fn one_underscore_is_enough_in_the_name_of_a_listener_or_a_mechanism() {
        let file =
            "listeners=SASL://:1,SASL_SSL://:2,MY-APP_1://:3\nlistener.security.protocol.map=SASL:SSL,MY-APP_1:SSL";
        for (variable, name) in [
            ("SASL_SSL_PLAIN_SASL_JAAS_CONFIG", "sasl_ssl.plain.sasl.jaas.config"),
            ("SASL_SSL_SCRAM_SHA_512_SASL_JAAS_CONFIG", "sasl_ssl.scram-sha-512.sasl.jaas.config"),
            ("SASL__SSL_SCRAM___SHA___256_SASL_JAAS_CONFIG", "sasl_ssl.scram-sha-256.sasl.jaas.config"),
            ("SASL_SSL_SSL_KEYSTORE_TYPE", "sasl_ssl.ssl.keystore.type"),
            ("SASL_SSL_KEYSTORE_TYPE", "sasl.ssl.keystore.type"),
            ("MY_APP_1_SSL_KEYSTORE_TYPE", "my-app_1.ssl.keystore.type"),
            ("OTHER_ONE_SSL_KEYSTORE_TYPE", "other.one.ssl.keystore.type"),
        ] {
            for prefix in ["KAFKA", "KAFKA_CFG"] {
                let examination = examine_with(file, &[(&format!("{prefix}_LISTENER_NAME_{variable}"), "x")], &[]);
                assert_eq!(value(&examination, &format!("listener.name.{name}")), "x", "{variable}");
            }
        }
    }
}
