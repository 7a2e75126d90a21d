//! [`follow`]: waits for moves to end, and says on standard error how far they are.

use std::time::Duration;

use ottla_net::timer;

use super::sizes::Sizes;
use super::summary::span;
use super::throttle::Throttle;
use super::{Move, Survey};
use crate::cli::connect::Session;
use crate::cli::output::{counted, note, size};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The time between two lines of progress. It doubles, so that a move of hours does not fill the screen.
const REPORT_INTERVAL_MIN: Duration = Duration::from_secs(2);
const REPORT_INTERVAL_MAX: Duration = Duration::from_secs(30);

/// The time within which every broker knows of a move. Only then does its absence mean that it was cancelled.
const KNOWN_WITHIN: Duration = Duration::from_secs(10);

/// Waits until none of `moves` is under way. Returns the number of those that have ended on other brokers than planned.
pub(super) async fn follow(
    session: &Session,
    moves: &[&Move],
    mut throttle: Option<&mut Throttle>,
) -> anyhow::Result<usize> {
    let begun_at = timer::now();
    let (mut report_at, mut interval, mut measured) = (begun_at, REPORT_INTERVAL_MIN, None);
    loop {
        let survey = Survey::take(session).await?;
        // A topic that was deleted has nothing left to move.
        let found = moves.iter().filter_map(|it| Some((*it, survey.partitions.get(&it.name)?)));
        let (moving, ended): (Vec<_>, Vec<_>) = found.partition(|(_, partition)| partition.moving_to.is_some());
        let diverted = ended.iter().filter(|(it, partition)| partition.replicas != it.to).count();
        let now = timer::now();
        if moving.is_empty() && (diverted == 0 || now >= begun_at + KNOWN_WITHIN) {
            return Ok(diverted);
        }
        if let Some(throttle) = &mut throttle {
            throttle.catch_up(session, &survey).await?;
        }
        if !moving.is_empty() && now >= report_at {
            let sizes = Sizes::measure(session, &survey).await;
            let left = moving.iter().map(|(it, _)| sizes.left(it)).sum();
            if let Some((then, before)) = measured.replace((now, left)) {
                let hindrance = moving.iter().find_map(|(it, _)| hindrance(&survey, it));
                let outlook = hindrance.unwrap_or_else(|| outlook(before, left, now - then));
                let all = counted(moves.len(), "partition", "partitions");
                note(format_args!("{} of {all} moved, {} left to copy{outlook}", ended.len() - diverted, size(left)));
            }
            (report_at, interval) = (now + interval, (interval * 2).min(REPORT_INTERVAL_MAX));
        }
        timer::sleep(POLL_INTERVAL).await;
    }
}

/// The reason why a move cannot end, if the metadata shows one.
fn hindrance(survey: &Survey, Move { name, from, to, .. }: &Move) -> Option<String> {
    let needed = if survey.partitions[name].leader.is_some() { to } else { from };
    let away = needed.iter().find(|id| !survey.is_running(**id))?;
    Some(format!("; {name} is waiting for broker {away}, which does not run"))
}

/// The time to go, if the bytes to copy have fallen from `before` to `left` within `elapsed`.
fn outlook(before: u64, left: u64, elapsed: Duration) -> String {
    if left < before {
        let seconds = elapsed.as_secs_f64() * left as f64 / (before - left) as f64;
        format!(", about {} more", span(seconds.ceil() as u64))
    } else if elapsed >= REPORT_INTERVAL_MAX {
        "; it is not getting less: raise --throttle above what producers write, and see `ottla cluster describe`"
            .to_owned()
    } else {
        String::new()
    }
}
