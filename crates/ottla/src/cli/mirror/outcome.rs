//! The text of a promotion or a failover that has begun.

use ottla_admin::mirrors::{EndedPartition, Outcome};
use ottla_admin::text::{counted, first_few};

use super::{millis, printable};
use crate::cli::terminal::table::{Table, or_dash};

/// A promotion leaves nothing behind, unless it repeats a failover or the source has got records meanwhile.
pub(super) fn of_promotion(outcome: &Outcome) -> String {
    let is_incomplete = |it: &EndedPartition| it.missing > Some(0) || !it.aborted_transactions.is_empty();
    if outcome.partitions.iter().any(is_incomplete) { of_failover(outcome) } else { String::new() }
}

/// Says what may be missing, and which transactions are aborted.
pub(super) fn of_failover(outcome: &Outcome) -> String {
    let mut text = String::new();
    let affected = Vec::from_iter(outcome.partitions.iter().filter(|it| it.missing != Some(0)));
    if !affected.is_empty() {
        text += &format!("{}\n", missing_table(&affected));
    }
    if outcome.partitions.iter().any(|it| !it.aborted_transactions.is_empty()) {
        text += "these open transactions are aborted here, but the source may have committed them:\n";
        text += &format!("{}\n", aborted_table(&outcome.partitions));
    }
    text + &omission_lines(&outcome.omissions) + &missing_summary(outcome)
}

/// Lists the problems of a mirror that is failed over, if it has any.
pub(super) fn omission_lines(omissions: &[String]) -> String {
    let heading = (!omissions.is_empty()).then(|| "more may stay behind, because of these problems:\n".to_owned());
    heading.into_iter().chain(omissions.iter().map(|problem| format!("  - {}\n", printable(problem)))).collect()
}

/// Says that clients can write, or what the promotion waits for.
pub(super) fn next_step(Outcome { is_complete, topics, waiting_for, .. }: &Outcome) -> String {
    let named = format!("{} ({})", counted(topics.len(), "topic", "topics"), first_few(topics));
    if *is_complete {
        return format!(
            "promoted {named}\nrestart the producers and consumers with this cluster's address: a running client keeps \
             state of the source\n"
        );
    }
    let awaited = match waiting_for.len() {
        0 => "the last step, and for all brokers to apply it".to_owned(),
        count => format!(
            "{} ({}): each needs a leader, min.insync.replicas and disk space",
            counted(count, "partition", "partitions"),
            first_few(waiting_for)
        ),
    };
    format!("the promotion of {named} has begun, and waits for {awaited}\n")
}

fn missing_summary(outcome: &Outcome) -> String {
    let known = outcome.partitions.iter().filter_map(|it| it.missing).fold(0, u64::saturating_add);
    let unknown_count = outcome.partitions.iter().filter(|it| it.missing.is_none()).count() + outcome.waiting_for.len();
    let unknown = format!("an unknown number of records in {}", counted(unknown_count, "partition", "partitions"));
    let missing = match (known, unknown_count) {
        (0, 0) => "none of the newest records that the source had last reported".to_owned(),
        (0, _) => unknown,
        (_, 0) => counted(known, "record", "records"),
        _ => format!("{}, and {unknown}", counted(known, "record", "records")),
    };
    let since = match outcome.partitions.iter().filter_map(|it| it.source_end_age_ms).max() {
        Some(age_ms) => format!("since its last response, for some partitions {} before the failover", millis(age_ms)),
        None => "since its last response".to_owned(),
    };
    format!(
        "missing here: {missing}\nthe source may have taken more {since}; groups may read some records again\n\
         a group that was new or reset there, or has been used here, may skip some: check its offsets before it starts\n\
         deletion is paused in any topic whose settings it could not confirm: check with `ottla cluster resume-deletion`\n"
    )
}

fn missing_table(partitions: &[&EndedPartition]) -> Table {
    let mut table = Table::new(["topic", "partition", "copied to", "source end", "missing", "as of"]);
    for ended in partitions {
        table.row([
            ended.partition.topic.clone(),
            ended.partition.partition.to_string(),
            ended.mirrored_end.to_string(),
            or_dash(ended.source_end),
            ended.missing.map_or_else(|| "unknown".to_owned(), |missing| missing.to_string()),
            or_dash(ended.source_end_age_ms.map(|age_ms| format!("{} ago", millis(age_ms)))),
        ]);
    }
    table
}

fn aborted_table(partitions: &[EndedPartition]) -> Table {
    let mut table = Table::new(["topic", "partition", "producer id", "first offset"]);
    for EndedPartition { partition, aborted_transactions, .. } in partitions {
        for aborted in aborted_transactions {
            let (producer_id, first_offset) = (aborted.producer_id.to_string(), aborted.first_offset.to_string());
            table.row([partition.topic.clone(), partition.partition.to_string(), producer_id, first_offset]);
        }
    }
    table
}

#[cfg(test)]
mod tests {
    use ottla_admin::TopicPartition;

    use super::*;

    fn outcome(missing: &[Option<u64>]) -> Outcome {
        let ended = |(partition, missing): (i32, &Option<u64>)| EndedPartition {
            partition: TopicPartition::new("orders", partition),
            mirrored_end: 10,
            source_end: missing.map(|missing| 10 + missing as i64),
            source_end_age_ms: missing.map(|_| 90_000),
            missing: *missing,
            aborted_transactions: Vec::new(),
        };
        let partitions = (0..).zip(missing).map(ended).collect();
        Outcome {
            is_complete: true,
            topics: vec!["orders".to_owned()],
            partitions,
            waiting_for: Vec::new(),
            omissions: Vec::new(),
        }
    }

    #[test]
    fn failover_never_claims_that_nothing_is_lost() {
        let text = of_failover(&outcome(&[Some(0)]));
        assert!(
            text.contains("the source may have taken more since its last response, for some partitions 1.5 min"),
            "{text}"
        );
        let text = of_failover(&outcome(&[Some(3), None, Some(0)]));
        assert!(text.contains("missing here: 3 records, and an unknown number of records in 1 partition\n"), "{text}");
    }

    #[test]
    fn unfinished_promotion_names_the_partitions_that_it_waits_for() {
        let waiting =
            Outcome { is_complete: false, waiting_for: vec![TopicPartition::new("orders", 1)], ..outcome(&[]) };
        assert!(next_step(&waiting).contains("waits for 1 partition (orders-1)"), "{}", next_step(&waiting));
    }
}
