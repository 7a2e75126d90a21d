//! Brokers that get no new replicas, because their `cordoned.log.dirs` is altered to `*` (KIP-1066).

use ottla_net::timer;
use ottla_settings::Operation;

use super::Survey;
use super::sizes::ANSWER_MAX;
use crate::cli::config::{Resource, Setting, Source, settings};
use crate::cli::connect::Session;
use crate::cli::output::note;

const SETTING: &str = "cordoned.log.dirs";
const ALL: &str = "*";

/// Asks a running broker. One that does not tell is reported, and counts as not cordoned.
pub(super) async fn is_set(session: &Session, broker: i32) -> bool {
    let cordons = |setting: &Setting| {
        setting.name == SETTING && setting.source == Source::DynamicBroker && setting.value.as_deref() == Some(ALL)
    };
    let resource = Resource::Broker(Some(broker));
    let Ok(Ok(settings)) = timer::timeout(ANSWER_MAX, settings(session, &resource)).await else {
        note(format_args!("broker {broker} does not tell its settings, so the plan may use it even if it is cordoned"));
        return false;
    };
    settings.iter().any(cordons)
}

/// Cordons those of `brokers` that are not yet. A failure is only reported, because the replicas can leave all the same.
pub(super) async fn set(session: &Session, survey: &Survey, brokers: &[i32]) {
    let operations = [(SETTING.to_owned(), Operation::Set(ALL.to_owned()))];
    for (&id, broker) in survey.brokers.iter().filter(|(id, broker)| brokers.contains(id) && !broker.is_cordoned) {
        if !broker.is_running {
            note(format_args!("broker {id} does not run, so it cannot be cordoned: new topics may use it again"));
            continue;
        }
        match Resource::Broker(Some(id)).alter(session, &operations, false).await {
            Ok(()) => announce(id),
            Err(error) => note(format_args!("broker {id} is not cordoned, so new topics may use it again: {error:#}")),
        }
    }
}

/// Says that a broker is cordoned, and how to undo that.
pub(super) fn announce(broker: i32) {
    note(format_args!(
        "broker {broker} is cordoned: it gets no new replicas until `ottla config alter --broker {broker} --delete {SETTING}`"
    ));
}
