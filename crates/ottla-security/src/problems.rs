//! Finds the settings with which a node starts, but admits or rejects other clients than its operator is likely to expect. The node logs
//! them, and `ottla cluster describe` lists them as problems.

use std::collections::{BTreeMap, BTreeSet};

use ottla_settings::{BrokerSettings, Layers};

const BUILDER: &str = "principal.builder.class";

/// The problems of a node's listeners, each with what to do.
pub fn of_settings(settings: &BrokerSettings, layers: &Layers) -> BTreeSet<String> {
    // Altering these settings has no effect, so it must not hide a problem.
    let layers = layers.with_broker_configs(&BTreeMap::new());
    let mut problems = BTreeSet::new();
    for listener in settings.network.listeners.iter().map(|own| &own.listener) {
        let properties = layers.of_listener(listener);
        if let Some(class) = properties.get(BUILDER).filter(|class| !class.starts_with("org.apache.kafka.")) {
            problems.insert(format!(
                "there is no JVM to load {class}, so clients get Kafka's default principals, and ACLs and quotas may not apply as meant: \
                 write them for those principals (ssl.principal.mapping.rules can help), and remove {BUILDER}"
            ));
        }
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(settings: &str, expected: &[&str]) {
        let settings: Vec<_> = settings.split_whitespace().map(String::from).collect();
        let loaded = ottla_settings::load(None, &settings).unwrap();
        let found = of_settings(&loaded.broker, &loaded.layers);
        let is_as_expected = found.iter().zip(expected).all(|(found, expected)| found.contains(expected));
        assert!(found.len() == expected.len() && is_as_expected, "{settings:?}: {found:?}");
    }

    #[test]
    fn a_custom_principal_builder_is_one_problem() {
        check("listeners=PLAINTEXT://:1,SSL://:2 principal.builder.class=com.example.Own", &["com.example.Own"]);
        check("listeners=SSL://:2 listener.name.ssl.principal.builder.class=com.example.Own", &["com.example.Own"]);
        let default = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder";
        check(&format!("listeners=SSL://:2 principal.builder.class={default}"), &[]);
    }
}
