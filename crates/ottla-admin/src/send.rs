//! Compile-time checks that the futures of operations are `Send`, so that a server can run them on any thread.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use ottla_base::Timestamp;
use ottla_metadata::MirrorSpec;

use crate::configs::ResourceType;
use crate::elections::ElectionType;
use crate::groups::ResetTarget;
use crate::offsets::OffsetSpec;
use crate::queues::{JobId, JobList, JobQuery, LetterId, NewQueue, QueueName};
use crate::quotas::QuotaEntity;
use crate::reassignments::Goal;
use crate::records::ReadLimits;
use crate::topics::NewTopic;
use crate::{Admin, TopicPartition};

fn assert_send(_: impl Future<Output = crate::Result<()>> + Send) {}

const _: fn(&Admin) = |admin| {
    assert_send(async {
        admin.create_topic(&NewTopic::default()).await?;
        admin.describe_topic("").await?;
        admin.alter_topic("", None, &[], false).await?;
        admin.list_config_resources(ResourceType::Topic).await?;
        admin.delete_records("", &admin.plan_record_deletion("", &[], OffsetSpec::Latest).await?.offsets).await?;
        admin.delete_topics(&[]).await?;
        admin.delete_topics_or_fail(&[]).await
    });
};

const _: fn(&Admin) = |admin| {
    assert_send(async {
        admin.describe_group("").await?;
        admin.group_coordinator("").await?;
        admin.execute_offset_reset(&admin.plan_offset_reset("", &[], ResetTarget::Current).await?).await?;
        admin.delete_offsets("", &admin.committed_partitions("", &[]).await?).await?;
        admin.delete_group("").await.map(drop)
    });
};

const _: fn(&Admin) = |admin| {
    assert_send(async {
        admin.transaction_coordinator("").await?;
        admin.find_hanging_transactions(&admin.list_partitions(None, None).await?, None, Timestamp(0)).await?;
        admin.abort_hanging_transaction(&TopicPartition::new("", 0), 0).await?;
        admin.abort_transaction("").await.map(drop)
    });
};

const _: fn(&Admin) = |admin| {
    assert_send(async {
        admin.ping().await?;
        admin.cluster_id().await?;
        admin.health().await?;
        admin.describe_api_versions().await?;
        admin.upgrade(&admin.plan_upgrade().await?).await?;
        admin.add_voter(1).await?;
        admin.plan_decommission(1).await?;
        admin.check_drained(&[1]).await?;
        admin.remove_voter(1, None).await?;
        admin.wait_for_shutdown(1).await?;
        admin.unregister_broker(1).await.map(drop)
    });
};

const _: fn(&Admin) = |admin| {
    assert_send(async {
        let topology = admin.topology_with_cordons().await?;
        admin.throttle_moves(&topology, &[], 1).await?;
        admin.throttle_log_dir_moves(&[], 1).await?;
        admin.clear_throttles(&[], &[]).await?;
        let plan = admin.plan_reassignment(topology, Goal::Drain(Vec::new())).await?;
        let mut execution = admin.start_plan(plan, None, drop).await?;
        execution.wait().await?;
        execution.finish().await?;
        admin.start_moves(Vec::new(), None, drop).await?;
        admin.list_reassignments().await?;
        admin.elect_leaders(ElectionType::Preferred, None).await?;
        let relocation = admin.plan_relocation(1, "", &[], Path::new("")).await?;
        admin.start_relocation(&relocation).await?;
        admin.wait_for_relocation(&relocation, drop).await
    });
};

const _: fn(&Admin) = |admin| {
    assert_send(async {
        admin.create_acls(&BTreeSet::new()).await?;
        admin.delete_acls(&admin.describe_acls(&[]).await?).await?;
        admin.delete_quotas(&QuotaEntity::default(), &[]).await?;
        admin.set_password("", &[]).await?;
        admin.delete_users(&[]).await.map(drop)
    });
};

const _: fn(&Admin, &QueueName, &ReadLimits) = |admin, name, limits| {
    assert_send(async {
        admin.create_queue(&NewQueue::new(name.clone())).await?;
        admin.job_producer("").await?.add(Vec::new(), Timestamp(0)).await?;
        admin.find_duplicates("", &[]).await;
        admin.list_queues().await?;
        admin.set_queue_paused(name, true).await?;
        admin.with_record("", admin.cancel_job("", &JobId::new("", 0, 0)).await?, 1, limits).await?;
        let query = JobQuery { list: JobList::Waiting, cursor: None, limit: 1, record_bytes_max: 1 };
        admin.list_jobs(name, query, limits).await?;
        admin.open_jobs(name, 1).await?;
        admin.retry_job(name, 0, 0).await?;
        admin.purge_queue(name).await?;
        admin.dead_jobs(name, None, 1, 1, limits).await?;
        admin.redrive_one(name, LetterId { partition: 0, offset: 0 }, limits, Timestamp(0)).await?;
        admin.redrive_all(name, limits, Timestamp(0)).await?;
        admin.remove_dead_job(name, LetterId { partition: 0, offset: 0 }).await?;
        admin.purge_dead_jobs(name).await?;
        admin.delete_queue(&admin.plan_queue_deletion(name, false).await?).await?;
        admin.delete_share_offsets("", &[]).await.map(drop)
    });
};

const _: fn(&Admin, &MirrorSpec) = |admin, spec| {
    assert_send(async {
        admin.plan_mirror("", spec).await?;
        admin.create_mirror("", spec).await?;
        admin.list_mirrors().await?;
        admin.mirrored_topics().await?;
        admin.promote_mirror("", &[], false, Duration::ZERO).await?;
        admin.fail_over_mirror("", &[], Duration::ZERO).await?;
        admin.delete_mirror("", false).await
    });
};
