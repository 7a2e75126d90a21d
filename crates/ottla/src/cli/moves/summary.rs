//! [`Summary`]: shows a plan before it is carried out.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;

use super::sizes::Sizes;
use super::{Move, Survey};
use crate::cli::output::{counted, size};
use crate::cli::table::Table;

/// The moves of a plan, and their effect on each broker. As text, the moves are summed up by topic.
#[derive(Debug, Serialize)]
pub(super) struct Summary<'a> {
    moves: &'a [Move],
    bytes_to_copy: u64,
    brokers: Vec<Effect>,
    #[serde(skip)]
    sizes: &'a Sizes,
    #[serde(skip)]
    rate: Option<u64>,
}

#[derive(Debug, Default, Serialize)]
struct Effect {
    broker: i32,
    before: Load,
    after: Load,
    bytes_to_send: u64,
    bytes_to_receive: u64,
}

#[derive(Debug, Default, Serialize)]
struct Load {
    replicas: usize,
    preferred_leaders: usize,
    bytes: u64,
}

impl Load {
    fn add(&mut self, is_leader: bool, bytes: u64) {
        self.replicas += 1;
        self.preferred_leaders += usize::from(is_leader);
        self.bytes += bytes;
    }
}

impl<'a> Summary<'a> {
    pub(super) fn new(survey: &Survey, sizes: &'a Sizes, moves: &'a [Move], rate: Option<u64>) -> Summary<'a> {
        let mut brokers: BTreeMap<i32, Effect> = survey.brokers.keys().map(|id| (*id, Effect::default())).collect();
        let targets: BTreeMap<_, _> = moves.iter().map(|it| (&it.name, &it.to[..])).collect();
        for (name, partition) in &survey.partitions {
            let bytes = sizes.of_partition(name);
            for (place, id) in partition.replicas.iter().enumerate() {
                brokers.entry(*id).or_default().before.add(place == 0, bytes);
            }
            for (place, id) in targets.get(name).copied().unwrap_or(partition.target()).iter().enumerate() {
                brokers.entry(*id).or_default().after.add(place == 0, bytes);
            }
        }
        for moving in moves {
            for id in moving.adding() {
                brokers.entry(id).or_default().bytes_to_receive += sizes.lacking(&moving.name, id);
            }
            if let Some(leader) = survey.partitions[&moving.name].leader {
                brokers.entry(leader).or_default().bytes_to_send += sizes.left(moving);
            }
        }
        let brokers = brokers.into_iter().map(|(broker, effect)| Effect { broker, ..effect }).collect();
        Summary { moves, bytes_to_copy: moves.iter().map(|it| sizes.left(it)).sum(), brokers, sizes, rate }
    }

    /// The reasons to think twice.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let silent = self
            .sizes
            .silent
            .iter()
            .map(|id| format!("broker {id} does not tell its sizes: there may be more to copy"));
        silent.chain(self.brokers.iter().filter_map(|Effect { broker, bytes_to_receive, .. }| {
            let free = self.sizes.free.get(broker).filter(|free| *free < bytes_to_receive)?;
            Some(format!("broker {broker} would receive {} and has only {} free", size(*bytes_to_receive), size(*free)))
        }))
    }

    fn topics(&self) -> Table {
        let mut table = Table::new(["topic", "partitions", "replicas added", "removed", "to copy"]);
        for moves in self.moves.chunk_by(|one, other| one.name.topic == other.name.topic) {
            let added = moves.iter().flat_map(Move::adding).count();
            let removed = moves.iter().flat_map(|it| it.from.iter().filter(|id| !it.to.contains(id))).count();
            let bytes = moves.iter().map(|it| self.sizes.left(it)).sum();
            table.row([
                moves[0].name.topic.clone(),
                moves.len().to_string(),
                added.to_string(),
                removed.to_string(),
                size(bytes),
            ]);
        }
        table
    }

    fn effects(&self) -> Table {
        let mut table = Table::new(["broker", "replicas", "leaders", "size"]);
        for Effect { broker, before, after, .. } in &self.brokers {
            table.row([
                broker.to_string(),
                change(before.replicas, after.replicas),
                change(before.preferred_leaders, after.preferred_leaders),
                change(size(before.bytes), size(after.bytes)),
            ]);
        }
        table
    }
}

impl fmt::Display for Summary<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.moves.is_empty() {
            return writeln!(f, "no partition has to move");
        }
        let partitions = counted(self.moves.len(), "partition", "partitions");
        write!(f, "{}\n{}\n{partitions} to move", self.topics(), self.effects())?;
        if let under_way @ 1.. = self.moves.iter().filter(|it| it.under_way).count() {
            write!(f, " ({under_way} under way)")?;
        }
        write!(f, ", {} to copy", size(self.bytes_to_copy))?;
        let busiest = self.brokers.iter().map(|it| it.bytes_to_send.max(it.bytes_to_receive)).max();
        if let (Some(rate), Some(bytes @ 1..)) = (self.rate, busiest) {
            write!(f, ": about {} at {}/s for each broker", span(bytes.div_ceil(rate)), size(rate))?;
        }
        writeln!(f)
    }
}

fn change<T: PartialEq + fmt::Display>(before: T, after: T) -> String {
    if before == after { before.to_string() } else { format!("{before} -> {after}") }
}

/// A time that is only an estimate.
pub(super) fn span(seconds: u64) -> String {
    match seconds {
        ..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        _ => format!("{} h", seconds / 3600),
    }
}

#[cfg(test)]
mod tests {
    use super::super::survey::Partition;
    use super::*;
    use crate::cli::partition::Name;

    #[test]
    fn a_summary_counts_what_is_left_to_copy_and_warns_of_a_small_disk() {
        let [first, second] = [0, 1].map(|index| Name::new("t", index));
        let on_1 = |moving_to| Partition { replicas: vec![1], moving_to, in_sync: vec![1], leader: Some(1) };
        let partitions = [(first.clone(), on_1(Some(vec![2]))), (second.clone(), on_1(None))].into();
        let survey = Survey { brokers: BTreeMap::new(), partitions };
        let moves = [survey.move_of(&first, vec![2]).unwrap(), survey.move_of(&second, vec![1, 2]).unwrap()];
        let replicas = [(first, [(1, 500), (2, 200)].into()), (second, [(1, 100)].into())].into();
        let sizes = Sizes { replicas, free: [(1, 0), (2, 399)].into(), silent: Vec::new() };
        let summary = Summary::new(&survey, &sizes, &moves, Some(2));
        let expected = "\
TOPIC  PARTITIONS  REPLICAS ADDED  REMOVED  TO COPY
t               2               2        1  400 B

BROKER  REPLICAS  LEADERS  SIZE
     1  2 -> 1    2 -> 1   600 B -> 100 B
     2  0 -> 2    0 -> 1   0 B -> 600 B

2 partitions to move (1 under way), 400 B to copy: about 3 min at 2 B/s for each broker
";
        assert_eq!(summary.to_string(), expected);
        assert!(summary.warnings().eq(["broker 2 would receive 400 B and has only 399 B free"]));
    }
}
