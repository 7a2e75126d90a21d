//! Rules about ACLs and the audit log. A node does not start with less protection than its operator has asked for.

use ottla_base::{Principal, TopicName};

use super::values::{Conflict, Values};
use crate::{Authorization, BrokerSettings};

const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

pub(super) fn conflicts(broker: &BrokerSettings, values: Values<'_>) -> Vec<Conflict> {
    let faults = [
        ("authorizer.class.name", authorizer(&broker.authorization)),
        ("super.users", super_users(&broker.authorization)),
        ("audit.log.dir", audit_folder(broker)),
        ("audit.log.topic", audit_topic(broker)),
    ];
    faults.into_iter().filter_map(|(name, fault)| Some(values.conflict(name, fault?))).collect()
}

fn authorizer(settings: &Authorization) -> Option<String> {
    let is_other = settings.has_authorizer() && settings.authorizer_class_name != STANDARD_AUTHORIZER;
    is_other.then(|| {
        format!("is not supported, as there is no JVM to load Java classes: for ACLs, set {STANDARD_AUTHORIZER}")
    })
}

fn super_users(settings: &Authorization) -> Option<String> {
    let is_invalid = |entry: &str| entry.parse::<Principal>().is_err() || entry.replace(' ', "").contains(",User:");
    let is_conflict = settings.has_authorizer() && settings.super_users().any(is_invalid);
    is_conflict.then(|| "must be principals separated by semicolons, such as User:admin;User:CN=node".to_owned())
}

fn audit_folder(broker: &BrokerSettings) -> Option<String> {
    let folder = broker.authorization.audit_log_dir.as_ref()?;
    let is_inside = broker.storage.log_dirs.iter().any(|logs| folder.starts_with(logs));
    is_inside.then(|| "must be outside of log.dirs, which is for partitions only".to_owned())
}

fn audit_topic(broker: &BrokerSettings) -> Option<String> {
    let name = broker.authorization.audit_log_topic.as_ref()?;
    let fault = match TopicName::new(name) {
        Err(invalid) => return Some(format!("is not a valid topic name: {invalid}")),
        _ if name.starts_with("__") => "must not begin with __, which is reserved for internal topics",
        _ if broker.authorization.audit_log_dir.is_some() => "and audit.log.dir are both set: choose one",
        _ if !broker.node.process_roles.broker => {
            "needs a broker: on a node that is a controller only, set audit.log.dir"
        }
        _ => return None,
    };
    Some(fault.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_that_would_not_protect_as_meant_stop_the_start() {
        let load = |overrides: [&str; 2]| crate::load(None, &overrides.map(String::from)).map(drop);
        let authorizer = &*format!("authorizer.class.name={STANDARD_AUTHORIZER}");
        assert!(load([authorizer, "super.users= User:CN=a,O=b ; User:c;"]).is_ok());
        assert!(load(["authorizer.class.name=", "super.users=unused"]).is_ok());
        for (overrides, hint) in [
            (["authorizer.class.name=com.example.Own", "super.users="], STANDARD_AUTHORIZER),
            ([authorizer, "super.users=admin"], "User:admin"),
            ([authorizer, "super.users=User:a, User:b"], "semicolons"),
            ([authorizer, "audit.log.topic=a/b"], "not a valid topic name"),
            ([authorizer, "audit.log.topic=__consumer_offsets"], "internal topics"),
            (["audit.log.dir=/audit", "audit.log.topic=audit"], "choose one"),
            (["audit.log.dir=/data/audit", "log.dirs=/data"], "outside"),
        ] {
            let error = load(overrides).unwrap_err().to_string();
            assert!(error.contains(hint), "{error}");
        }
    }
}
