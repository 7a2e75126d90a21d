//! The common part of OffsetCommit, TxnOffsetCommit and OffsetDelete, in which each partition has an error code of its own. Unknown
//! partitions are refused at once, the coordinator handles the others, and the codes are in the order of the request.

use ottla_base::PartitionIndex;
use ottla_broker::error::Failure;
use ottla_coordinator::Error;
use ottla_protocol::ErrorCode;

/// A topic's name, and a value for each of its partitions.
pub(crate) type PerPartition<T> = (String, Vec<(PartitionIndex, T)>);

/// The partitions of a request, in its order, each with its error if it was refused before the coordinator.
#[derive(Debug)]
pub(crate) struct RequestedPartitions {
    topics: Vec<PerPartition<Option<ErrorCode>>>,
}

impl RequestedPartitions {
    /// Reads a request's topics and partitions. Also returns the items for the coordinator: those of the partitions without an error.
    pub(crate) fn read<T>(
        topics: impl Iterator<Item = PerPartition<Result<T, ErrorCode>>>,
    ) -> (RequestedPartitions, Vec<T>) {
        let mut items = Vec::new();
        let mut read = |(index, item): (PartitionIndex, Result<T, ErrorCode>)| match item {
            Ok(item) => {
                items.push(item);
                (index, None)
            }
            Err(code) => (index, Some(code)),
        };
        let topics = topics.map(|(name, partitions)| (name, partitions.into_iter().map(&mut read).collect())).collect();
        (RequestedPartitions { topics }, items)
    }

    /// The topics with the error code of each partition. `replies` are the coordinator's results for the items, in order, or its error for
    /// all of them.
    pub(crate) fn codes(
        self,
        replies: Result<Vec<Result<(), Error>>, ErrorCode>,
    ) -> impl Iterator<Item = PerPartition<ErrorCode>> {
        let mut replies = replies.map(Vec::into_iter);
        let mut next = move || match &mut replies {
            Ok(replies) => match replies.next().expect("there is an answer for each partition") {
                Ok(()) => ErrorCode::None,
                Err(error) => Failure::from(error).code,
            },
            Err(code) => *code,
        };
        self.topics.into_iter().map(move |(name, partitions)| {
            let code =
                |(index, refused): (PartitionIndex, Option<ErrorCode>)| (index, refused.unwrap_or_else(&mut next));
            (name, partitions.into_iter().map(code).collect())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read() -> (RequestedPartitions, Vec<&'static str>) {
        let partitions = [Ok("a"), Err(ErrorCode::UnknownTopicOrPartition), Ok("b")];
        let indexed = |offset: i32| (offset..).map(PartitionIndex).zip(partitions).collect();
        RequestedPartitions::read([("one".to_owned(), indexed(0)), ("two".to_owned(), indexed(7))].into_iter())
    }

    fn codes(replies: Result<Vec<Result<(), Error>>, ErrorCode>) -> Vec<(i32, ErrorCode)> {
        let codes = read().0.codes(replies).flat_map(|(_, partitions)| partitions);
        codes.map(|(index, code)| (index.0, code)).collect()
    }

    #[test]
    fn codes_belong_to_their_partitions_in_the_order_of_the_request() {
        assert_eq!(read().1, ["a", "b", "a", "b"]);
        let replies = vec![Ok(()), Err(Error::OffsetMetadataTooLarge), Ok(()), Err(Error::GroupNotFound)];
        let expected = [
            (0, ErrorCode::None),
            (1, ErrorCode::UnknownTopicOrPartition),
            (2, ErrorCode::OffsetMetadataTooLarge),
            (7, ErrorCode::None),
            (8, ErrorCode::UnknownTopicOrPartition),
            (9, ErrorCode::GroupIdNotFound),
        ];
        assert_eq!(codes(Ok(replies)), expected);
    }

    #[test]
    fn an_error_of_the_coordinator_applies_only_to_the_partitions_it_handled() {
        let codes: Vec<_> = codes(Err(ErrorCode::NotCoordinator)).into_iter().map(|(_, code)| code).take(2).collect();
        assert_eq!(codes, [ErrorCode::NotCoordinator, ErrorCode::UnknownTopicOrPartition]);
    }
}
