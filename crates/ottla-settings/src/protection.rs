//! Checks that a node is as well protected as its settings ask for.
//!
//! A setting that asks for more security is never only a warning. If another name would give it its effect, the node does not start. If
//! the node lacks the feature, it starts as it always has, and `config check` fails.

use crate::broker::BrokerSettings;
use crate::environment::OF_CLIENT;
use crate::error::{Error, Origin};
use crate::examination::Examination;
use crate::layers::RawValue;
use crate::quotes::unquoted;
use crate::spec::Setting;
use crate::table::hints::nearest;
use crate::table::prefixed_names::{LISTENER_PREFIX, is_of_listener, split_listener};
use crate::typed::SecurityProtocol;
use crate::warning::Warning;

/// Parts of the names of the settings that concern security or retention.
const CRITICAL: &[&str] = &[
    "allow.everyone",
    "audit.",
    "authorizer.",
    "cleanup.policy",
    "compaction.lag",
    "config.providers",
    "delegation.token.",
    "principal.",
    "reauth",
    "retention",
    "sasl.",
    "security.",
    "ssl.",
    "super.users",
];

/// True if the default of `setting`, in place of a value whose name is misspelt, may admit unknown clients or delete records.
pub(crate) fn is_critical(setting: &Setting) -> bool {
    CRITICAL.iter().any(|part| setting.name.contains(part))
}

/// True if this value of the setting `name` keeps out clients or requests that its default lets in, or records them.
pub(crate) fn asks_for_security(name: &str, text: &str) -> bool {
    let text = unquoted(text).unwrap_or(text).trim().to_lowercase();
    match name {
        _ if text.is_empty() => false,
        "ssl.client.auth" => !["none", "false", "no"].contains(&text.as_str()),
        "connections.max.reauth.ms" => text != "0",
        "listener.security.protocol.map" | "listeners" | "security.inter.broker.protocol" => {
            text.contains("ssl") || text.contains("sasl")
        }
        "sasl.oauthbearer.jwt.validator.class" | "sasl.server.callback.handler.class" | "ssl.engine.factory.class" => {
            !text.starts_with("org.apache.kafka.")
        }
        "ssl.trustmanager.algorithm" => !text.contains("pkix") && !text.contains("509"),
        "max.connections.per.ip.overrides" => text.split(',').any(|entry| entry.trim().ends_with(":0")),
        "alter.config.policy.class.name" | "create.topic.policy.class.name" => true,
        "audit.log.dir" | "audit.log.topic" | "authorizer.class.name" => true,
        "ssl.cipher.suites" | "ssl.enabled.protocols" => true,
        _ => name.starts_with("sasl.oauthbearer.expected."),
    }
}

/// The reason why no listener uses `setting` under `name`; `None` if one does, or if it is not for TLS or SASL.
fn reason_unused(broker: &BrokerSettings, name: &str, setting: &Setting) -> Option<String> {
    let (kind, listeners) = match setting.name.split_once('.')? {
        ("ssl", _) => ("TLS", broker.listeners_with(SecurityProtocol::has_tls)),
        // Users are added to the cluster, whatever this node's listeners are.
        ("sasl", rest) if rest != "scram.initial.users" => {
            ("SASL", broker.listener_names().into_iter().filter(|name| broker.has_sasl(name)).collect())
        }
        _ => return None,
    };
    match split_listener(name) {
        _ if listeners.is_empty() => Some(format!("no listener has {kind}")),
        Some((listener, _)) if !listeners.contains(&listener.to_uppercase()) => {
            Some(format!("no listener of this name has {kind}"))
        }
        _ => None,
    }
}

impl Examination {
    pub(crate) fn check_protection(&mut self, broker: &BrokerSettings) {
        for (name, value) in &self.layers.statics.clone() {
            if let Some(right) = self.name_for_demand(broker, name, value) {
                let what = format!("is a security setting that has no effect under this name: use {right}");
                self.reject(name, &value.origin, &what);
            } else if let Some(setting) = self.layers.table.broker_or_prefixed(name) {
                self.check_use(broker, name, setting, value);
            }
        }
        // To leave out a misspelt demand for certificates would let everybody in.
        let has_tls = !broker.listeners_with(SecurityProtocol::has_tls).is_empty();
        let is_misspelt =
            |it: &mut Warning| has_tls && it.name == "ssl.client.auth" && it.statement.ends_with(OF_CLIENT);
        for Warning { origin, .. } in self.warnings.extract_if(.., is_misspelt) {
            self.errors
                .push(Error::Syntax { origin, what: "the value must be required, requested or none".to_owned() });
        }
    }

    /// Warns of a setting of TLS or SASL that no listener uses, because its operator may believe that connections are protected. Checks
    /// the others.
    fn check_use(&mut self, broker: &BrokerSettings, name: &str, setting: &Setting, value: &RawValue) {
        let RawValue { text, origin } = value;
        let is_default = setting.parse(text) == Ok(setting.default_value());
        let has_tls_alone = broker.listeners_with(SecurityProtocol::has_tls).iter().any(|name| !broker.has_users(name));
        match (setting.without_effect, reason_unused(broker, name, setting)) {
            (Some(_), None) if asks_for_security(setting.name, text) => {
                for warning in self.warnings.iter_mut().filter(|warning| warning.name == name) {
                    warning.statement.push_str(", so the node admits what this setting would reject");
                    self.mistakes.push(warning.clone());
                }
            }
            (Some(_), _) => {}
            (None, Some(why)) => {
                let list = if is_default { &mut self.without_loss } else { &mut self.warnings };
                list.push(Warning::without_effect(name, &why, origin.clone()));
            }
            (None, None) if setting.is_sensitive() => self.check_secret(name, value),
            // Kafka ignores it too (KIP-684), and the clients have to log in all the same.
            (None, None) if name == "ssl.client.auth" && !is_default && !has_tls_alone => {
                let why = "a SASL_SSL listener requests client certificates only with listener.name.NAME.ssl.client.auth, and so does a \
                           RESP_SSL listener with users";
                self.warnings.push(Warning::without_effect(name, why, origin.clone()));
            }
            (None, None) => {}
        }
    }

    /// Rejects a secret that anybody could guess from the configuration.
    fn check_secret(&mut self, name: &str, RawValue { text, origin }: &RawValue) {
        let text = unquoted(text).unwrap_or(text).trim();
        if let Some(why) = self.unresolved.get(name) {
            self.reject(name, origin, &format!("is a secret with an unresolved placeholder: {why}"));
        } else if name == "delegation.token.secret.key" && text.starts_with("${") && text.ends_with('}') {
            self.reject(name, origin, "is an unresolved placeholder, ${…}: use the literal value");
        }
    }

    /// Stops the start, in place of the warnings about `name`.
    fn reject(&mut self, name: &str, origin: &Origin, fault: &str) {
        self.warnings.retain(|warning| warning.name != name);
        self.mistakes.retain(|warning| warning.name != name);
        self.errors.push(Error::Syntax { origin: origin.clone(), what: format!("{name} {fault}") });
    }

    /// The name, as it is written in the place of `value`, under which that would ask for security that the node does not have now.
    fn name_for_demand(&self, broker: &BrokerSettings, name: &str, value: &RawValue) -> Option<String> {
        let (table, statics) = (&self.layers.table, &self.layers.statics);
        let known = table.broker_or_prefixed(name);
        let setting = known.or_else(|| Some(table.intended(name, &value.origin)?.1))?;
        if setting.without_effect.is_some() || !asks_for_security(setting.name, &value.text) {
            return None;
        }
        let right = match split_listener(name).filter(|_| is_of_listener(setting)) {
            Some((written, rest)) => {
                let listener = intended_listener(broker, written)?;
                // Only SASL has settings for single mechanisms.
                let is_right = known.is_some() && (rest == setting.name || !setting.name.starts_with("ssl."));
                if is_right && listener.eq_ignore_ascii_case(written) {
                    return None;
                }
                format!("{LISTENER_PREFIX}{listener}.{}", setting.name)
            }
            None => setting.name.to_owned(),
        };
        let is_asked = |(name, value): (&String, &RawValue)| {
            name.eq_ignore_ascii_case(&right) && asks_for_security(setting.name, &value.text)
        };
        let is_missing = !statics.iter().any(is_asked) && reason_unused(broker, &right, setting).is_none();
        is_missing.then(|| value.origin.name_of(&right))
    }
}

/// The listener that `written` is or resembles, in lower case. The protocol map also has the listeners of other nodes that share the file.
fn intended_listener(broker: &BrokerSettings, written: &str) -> Option<String> {
    if broker.network.listener_security_protocol_map.contains_key(&written.to_uppercase()) {
        return Some(written.to_lowercase());
    }
    let own: Vec<_> = broker.listener_names().iter().map(|name| name.to_lowercase()).collect();
    // Few typing errors are allowed, because INTERNAL is no misspelt EXTERNAL.
    nearest(written, own.iter().map(String::as_str), 5).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use crate::testing::{errors, examine_with, warnings};

    const LISTENERS: &str =
        "listeners=OUTSIDE://:1,SASL_SSL://:2\nlistener.security.protocol.map=OUTSIDE:SSL,OUTSIDE2:SSL\n";
    const EXTERNAL: &str = "listeners=EXTERNAL://:1\nlistener.security.protocol.map=EXTERNAL:SSL";

    #[test]
    fn a_misspelt_trust_store_of_a_listener_stops_the_start() {
        let file = format!("{LISTENERS}listener.name.outside.ssl.truststore.locaton=ca.pem");
        assert!(errors(&examine_with(&file, &[], &[])).contains("listener.name.outside.ssl.truststore.location?"));
    }

    #[test]
    fn a_demand_for_security_under_a_wrong_name_stops_the_start() {
        let of_outside = "use listener.name.outside.ssl.client.auth";
        for (line, right) in [
            ("listener.name.outside.ssl.client.aut=required", of_outside),
            ("listener.name.outsde.ssl.client.auth=required", of_outside),
            ("listener.name.outside.plain.ssl.client.auth=required", of_outside),
            ("ssl.client.authentication=REQUIRED", "use ssl.client.auth"),
            ("listener.name.outside.authorizer.class.name=x", "use authorizer.class.name"),
            ("listener.name.sasl_ssl.oauthbearer.sasl.oauthbearer.expected.isuer=x", ".expected.issuer"),
        ] {
            let examination = examine_with(&format!("{LISTENERS}{line}"), &[], &[]);
            assert!(errors(&examination).ends_with(right), "{line}: {}", errors(&examination));
            assert_eq!(warnings(&examination), "", "{line}");
        }
        for (variable, value, right) in [
            ("KAFKA_SSL_CLIENT_AUT", "required", "use KAFKA_SSL_CLIENT_AUTH"),
            ("KAFKA_CFG_AUTHORIZER_CLASS", "x", "use KAFKA_AUTHORIZER_CLASS_NAME"),
            ("KAFKA_SSL_ENABLED_PROTOCOL", "TLSv1.3", "use KAFKA_SSL_ENABLED_PROTOCOLS"),
            ("KAFKA_TLS_OUTSDE_CLIENT_AUTH", "required", "use KAFKA_LISTENER_NAME_OUTSIDE_SSL_CLIENT_AUTH"),
        ] {
            let refused = errors(&examine_with(LISTENERS, &[(variable, value)], &[]));
            assert!(refused.starts_with(variable) && refused.ends_with(right), "{variable}: {refused}");
        }
    }

    #[test]
    fn a_wrong_name_that_costs_no_security_stops_no_start() {
        for (file, variable, value) in [
            (LISTENERS, "KAFKA_SSL_CLIENT_AUT", "none"),
            (LISTENERS, "KAFKA_SSL_KEYSTORE_LOCATIONS", "/a"),
            (LISTENERS, "KAFKA_LISTENER_NAME_OUTSIDE2_SSL_CLIENT_AUTH", "required"),
            (LISTENERS, "KAFKA_LISTENER_NAME_GONE_SSL_CLIENT_AUTH", "required"),
            ("listeners=SSL://:1\nssl.client.auth=required", "KAFKA_SSL_CLIENT_AUT", "required"),
            (EXTERNAL, "KAFKA_LISTENER_NAME_INTERNAL_SSL_CLIENT_AUTH", "required"),
            ("listeners=SASL_SSL://:1", "KAFKA_SSL_CLIENT_AUTH", "required"),
            ("", "KAFKA_SSL_CLIENT_AUT", "required"),
            ("", "KAFKA_LISTENERS_SECURITY_PROTOCOL_MAP", "PLAINTEXT:PLAINTEXT"),
        ] {
            let examination = examine_with(file, &[(variable, value)], &[]);
            assert_eq!((errors(&examination), examination.mistakes.len()), (String::new(), 0), "{variable}");
            assert!(warnings(&examination).starts_with(&format!("{variable} has no effect")), "{variable}");
        }
    }

    #[test]
    fn a_restriction_that_is_not_served_fails_the_check() {
        for (line, mistakes) in [
            ("create.topic.policy.class.name=com.example.Policy", 1),
            ("listener.name.outside.ssl.engine.factory.class=com.example.Engine", 1),
            ("ssl.trustmanager.algorithm=Spiffe", 1),
            ("max.connections.per.ip.overrides=a:5,b:0", 1),
            ("max.connections.per.ip.overrides=a:50", 0),
            ("ssl.trustmanager.algorithm=SunX509", 0),
        ] {
            let examination = examine_with(&format!("{LISTENERS}{line}"), &[], &[]);
            assert_eq!((errors(&examination), examination.mistakes.len()), (String::new(), mistakes), "{line}");
        }
    }
}
