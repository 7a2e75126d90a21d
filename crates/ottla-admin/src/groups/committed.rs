//! Fetches and commits the offsets of a group, without being a member.

use ottla_base::CollectMap as _;
use ottla_client::group_offsets::{self, Identity};
use ottla_client::offsets::EpochOffset;
use ottla_protocol::ErrorCode;

use crate::{Admin, ByPartition, Error, Result, TopicPartition};

impl Admin {
    /// Fetches all offsets that `group` has committed. It does not wait for commits that are pending in a transaction, because a busy
    /// group always has one.
    pub async fn committed_offsets(&self, group: &str) -> Result<ByPartition<i64>> {
        self.retrying(|| async {
            let coordinator = self.connect_to_group_coordinator(group).await?;
            let committed = group_offsets::fetch(&coordinator, group, None).await?.into_iter();
            Ok(committed.map(|((topic, partition), it)| (TopicPartition { topic, partition }, it.offset)).collect_map())
        })
        .await
    }

    /// Commits `offsets`, which the coordinator accepts only while the group is empty. Errors: [`Error::ActiveGroup`], or else the first
    /// rejection; the offsets of other partitions may have been committed.
    pub(crate) async fn commit_offsets(&self, group: &str, offsets: &ByPartition<i64>) -> Result<()> {
        let offsets = offsets
            .iter()
            .map(|(name, &offset)| ((name.topic.clone(), name.partition), EpochOffset { offset, leader_epoch: None }))
            .collect_map();
        self.retrying(|| async {
            let coordinator = self.connect_to_group_coordinator(group).await?;
            Ok(group_offsets::commit(&coordinator, group, &Identity::of_no_member(), &offsets).await?)
        })
        .await
        .map_err(|error| match error.code() {
            Some(ErrorCode::UnknownMemberId | ErrorCode::RebalanceInProgress) => Error::ActiveGroup(group.to_owned()),
            _ => error,
        })
    }
}
