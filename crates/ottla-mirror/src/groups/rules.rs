//! The decision on the offsets that a group gets here.

use ottla_admin::{ByPartition, TopicPartition};

use super::fetch::{Offsets, Position};
use super::listing::Kind;

/// The ends of a mirrored log here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Bounds {
    pub(super) log_start: i64,
    pub(super) high_watermark: i64,
    /// True if the source still had these records after its offsets were read. Otherwise those may name other records.
    pub(super) is_in_source: bool,
}

/// The partitions whose offsets may be copied, each with its bounds unless its leader is unavailable.
pub(super) type Logs = ByPartition<Option<Bounds>>;

/// The way from a group's offsets here to those in the source.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Changes {
    /// The positions that are new, higher, or have other metadata.
    pub(super) advances: ByPartition<Position>,
    /// The positions that are lower than the present ones.
    pub(super) rewinds: ByPartition<Position>,
    /// A partition that is left out because its bounds are unknown.
    pub(super) unknown: Option<TopicPartition>,
    /// A partition whose advance is left out because the source may have been truncated.
    pub(super) doubtful: Option<TopicPartition>,
}

/// Compares the positions of a group of this `kind`.
pub(super) fn changes(
    kind: Kind,
    source: &ByPartition<Position>,
    local: &ByPartition<Position>,
    logs: &Logs,
) -> Changes {
    let mut changes = Changes::default();
    for (partition, position) in source {
        let (target, is_in_source) = match logs.get(partition) {
            Some(Some(bounds)) => (target(kind, position, *bounds), bounds.is_in_source),
            Some(None) => {
                changes.unknown = Some(partition.clone());
                continue;
            }
            None => continue,
        };
        let list = match local.get(partition) {
            Some(present) if *present == target => continue,
            Some(present) if present.offset > target.offset => &mut changes.rewinds,
            _ if !is_in_source => {
                changes.doubtful = Some(partition.clone());
                continue;
            }
            _ => &mut changes.advances,
        };
        list.insert(partition.clone(), target);
    }
    changes
}

/// True if a group that is of `kind` in the source must be left alone, because it is `local` here.
///
/// A share group may have members, since a mirrored topic delivers nothing to them.
pub(super) fn is_in_use(kind: Kind, local: Kind, offsets: &Offsets) -> bool {
    match kind {
        Kind::Share => local != Kind::Share,
        _ => local != Kind::Simple || offsets.has_epochs,
    }
}

/// A copied position that consumers can use. One below the log start is out of range, and with
/// `auto.offset.reset=latest` they would skip the whole log. The log start passes a clamped offset when a copy begins
/// above 0, and when it follows the source's. The high watermark falls below one if the copy loses its end.
pub(super) fn renewed(position: &Position, log_start: Option<i64>, high_watermark: Option<i64>) -> Position {
    moved(position, position.offset.min(high_watermark.unwrap_or(i64::MAX)).max(log_start.unwrap_or(0)))
}

/// An offset above the high watermark would skip the records that clients write after a failover. A copy that has not
/// begun gives 0, which is right for an empty log, whereas no offset would mean `auto.offset.reset`.
fn target(kind: Kind, source: &Position, bounds: Bounds) -> Position {
    let offset = source.offset.min(bounds.high_watermark);
    // A queue never begins below the log start.
    moved(source, if kind == Kind::Share { offset.max(bounds.log_start) } else { offset })
}

/// Metadata belongs to its offset: some clients list finished records in it, by their distance.
fn moved(position: &Position, offset: i64) -> Position {
    Position { offset, metadata: if offset == position.offset { position.metadata.clone() } else { String::new() } }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOUNDS: Bounds = Bounds { log_start: 10, high_watermark: 20, is_in_source: true };

    fn at(offset: i64, metadata: &str) -> Position {
        Position { offset, metadata: metadata.to_owned() }
    }

    fn by_index<T>(values: impl IntoIterator<Item = (i32, T)>) -> ByPartition<T> {
        values.into_iter().map(|(index, value)| (TopicPartition::new("t", index), value)).collect()
    }

    #[test]
    fn an_offset_is_clamped_to_the_high_watermark_and_then_loses_its_metadata() {
        let targets = [0, 20, 21].map(|offset| target(Kind::Classic, &at(offset, "m"), BOUNDS));
        assert_eq!(targets, [at(0, "m"), at(20, "m"), at(20, "")]);
        assert_eq!(target(Kind::Share, &at(0, ""), BOUNDS), at(10, ""));
    }

    #[test]
    fn an_offset_of_a_copy_that_had_not_begun_is_raised_to_the_log_start() {
        let early = target(Kind::Classic, &at(1500, "m"), Bounds { log_start: 0, high_watermark: 0, ..BOUNDS });
        assert_eq!(early, at(0, ""));
        assert_eq!(renewed(&early, Some(1000), None), at(1000, ""));
        assert_eq!(renewed(&at(1500, "m"), Some(1000), Some(1500)), at(1500, "m"));
        assert_eq!(renewed(&at(1500, "m"), Some(1000), Some(1200)), at(1200, ""));
    }

    #[test]
    fn only_differences_are_changes() {
        let source = by_index([(0, at(15, "")), (1, at(15, "m")), (2, at(30, "")), (3, at(12, "")), (4, at(0, ""))]);
        let local = by_index([(0, at(15, "")), (1, at(15, "")), (2, at(18, "")), (3, at(13, ""))]);
        let found = changes(Kind::Simple, &source, &local, &by_index((0..5).map(|index| (index, Some(BOUNDS)))));
        assert_eq!(found.advances, by_index([(1, at(15, "m")), (2, at(20, "")), (4, at(0, ""))]));
        assert_eq!(found.rewinds, by_index([(3, at(12, ""))]));
    }

    #[test]
    fn a_partition_without_bounds_gets_no_offset() {
        let source = by_index([(0, at(15, "")), (1, at(15, ""))]);
        let found = changes(Kind::Simple, &source, &ByPartition::new(), &by_index([(0, None)]));
        assert_eq!(found, Changes { unknown: Some(TopicPartition::new("t", 0)), ..Changes::default() });
    }

    #[test]
    fn an_offset_only_moves_back_while_the_source_may_have_other_records() {
        let logs = by_index([(0, Some(Bounds { is_in_source: false, ..BOUNDS }))]);
        let towards =
            |offset| changes(Kind::Simple, &by_index([(0, at(offset, ""))]), &by_index([(0, at(12, ""))]), &logs);
        assert_eq!(towards(15), Changes { doubtful: Some(TopicPartition::new("t", 0)), ..Changes::default() });
        assert_eq!(towards(12), Changes::default());
        assert_eq!(towards(11).rewinds, by_index([(0, at(11, ""))]));
    }

    #[test]
    fn a_group_is_in_use_once_it_has_had_members_or_a_consumer_has_committed() {
        let copied = Offsets::default();
        assert!(!is_in_use(Kind::Consumer, Kind::Simple, &copied));
        assert!(is_in_use(Kind::Consumer, Kind::Classic, &copied));
        assert!(is_in_use(Kind::Simple, Kind::Simple, &Offsets { has_epochs: true, ..Offsets::default() }));
        assert!(!is_in_use(Kind::Share, Kind::Share, &copied));
        assert!(is_in_use(Kind::Share, Kind::Simple, &copied));
    }
}
