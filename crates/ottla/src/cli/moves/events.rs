//! Reports the events of a reassignment on standard error.

use ottla_admin::reassignments::{CORDON_CONFIG, Event, Outlook, Progress, ThrottleRemoval};
use ottla_admin::text::{counted, size};

use super::partitions;
use super::preview::estimate;
use crate::cli::terminal::output::note;

/// Prints `event`.
pub(in crate::cli) fn report(event: Event) {
    match event {
        Event::Cordoned(broker) => note(cordoned(broker)),
        Event::NotCordoned { broker, error: None } => {
            note(format_args!(
                "broker {broker} is not running, so it is not cordoned: new topics may use it if it returns"
            ));
        }
        Event::NotCordoned { broker, error: Some(error) } => {
            let cause = format!("{:#}", anyhow::Error::from(error));
            note(format_args!("failed to cordon broker {broker}, so new topics may use it again: {cause}"));
        }
        Event::Progress(progress) => note(progress_line(&progress)),
        Event::ThrottleRemoved(ThrottleRemoval { topics, remaining_topics }) => {
            note(format_args!("removed the throttle of {}", counted(topics, "topic", "topics")));
            if remaining_topics > 0 {
                let others = counted(remaining_topics, "other topic", "other topics");
                note(format_args!("kept the brokers' throttle rates for {others}"));
            }
        }
        Event::PreferredLeadersUnavailable(count) => {
            note(format_args!(
                "the preferred leader of {} is not in the ISR: leadership stays where it is",
                partitions(count)
            ));
        }
    }
}

pub(super) fn cordoned(broker: i32) -> String {
    format!(
        "broker {broker} is cordoned: it gets no new replicas until `ottla config alter --broker {broker} --delete {CORDON_CONFIG}`"
    )
}

fn progress_line(Progress { completed, total, remaining_bytes, outlook }: &Progress) -> String {
    let outlook = match outlook {
        Outlook::Remaining(time) => format!(", about {} remaining", estimate(*time)),
        Outlook::Blocked { partition, broker } => {
            format!("; {partition} is waiting for broker {broker}, which is not running")
        }
        Outlook::Stalled => {
            "; no progress: raise --throttle above the producers' write rate, and check `ottla cluster describe`"
                .to_owned()
        }
        Outlook::Unknown => String::new(),
    };
    format!("{completed} of {} moved, {} left to copy{outlook}", partitions(*total), size(*remaining_bytes))
}
