//! The steps of an adoption: list, measure, stage, commit, release. Only the commit changes what clients see, and only
//! the release deletes, so an adoption that was interrupted can be run again.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use ottla_base::{BrokerId, LeaderEpoch, Offset, PartitionIndex, TopicName};
use ottla_client::Retry;
use ottla_protocol::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use ottla_protocol::strays::{Call, Location, Reply, Scope, StagedPartition, Task, Trace};
use ottla_protocol::{ApiKey, ErrorCode, tags};

use super::plan::{Candidate, Plan, rank};
use super::{AdoptedPartition, AdoptedTopic, Adoption, Error, KeptStray};
use crate::{Admin, Rejection, Result};

const VERSIONS: RangeInclusive<i16> = 1..=2;

/// The topics with the positions of groups, and of queues and Redis streams.
const POSITION_TOPICS: [&str; 2] = ["__consumer_offsets", "__queue_state"];

/// The error for a reply that does not fit its call.
const MISMATCH: crate::Error = crate::Error::InvalidResponse(ApiKey::ShareAcknowledge);

impl Admin {
    /// Serves set-aside records again, at their offsets, and deletes the strays that the new replicas match. A
    /// partition with other records stays as it is. Needs ALTER on the cluster. The timeout applies to each step.
    ///
    /// Errors: [`Error`].
    pub async fn adopt_strays(&self, adoption: &Adoption) -> Result<AdoptedTopic> {
        if POSITION_TOPICS.contains(&&*adoption.source) && adoption.new_name.is_some() {
            return Err(Error::PositionsRenamed(adoption.source.clone()).into());
        }
        let mut plan = self.plan_adoption(adoption).await?;
        let read_up_to = self.read_positions(adoption, &plan).await?;
        let mut known_ends = read_up_to.clone();
        for (partition, end) in &plan.vanished_ends {
            let known = known_ends.entry(*partition).or_default();
            *known = (*end).max(*known);
        }

        let lost = Vec::from_iter(known_ends.keys().copied().filter(|it| plan.has_no_copy_of(*it)));
        if plan.strays.is_empty() && lost.is_empty() {
            return Err(Error::NotFound(adoption.source.clone()).into());
        }
        if !adoption.dry_run {
            for partition in &lost {
                self.add_stand_in(&mut plan, *partition).await?;
                // It may have had records that nobody has read.
                known_ends.entry(*partition).and_modify(|end| *end = Offset(end.0.max(1)));
            }
        }

        let mut outcome = AdoptedTopic {
            topic: plan.name.to_string(),
            created: plan.creates_topic,
            lost_partitions: lost.iter().map(|partition| partition.0).collect(),
            ..AdoptedTopic::default()
        };
        let mut staged = Vec::new();
        for (partition, strays) in &plan.strays {
            let candidates = self.measure_strays(strays).await?;
            let Candidate { broker, content, .. } = &candidates[0];
            if plan.is_occupied(*partition, *broker, content) {
                outcome.occupied_partitions.push(partition.0);
                continue;
            }
            let reached = known_ends.get(partition).copied().unwrap_or_default();
            let mut adopted = AdoptedPartition {
                partition: partition.0,
                leader: *broker,
                outdated_replicas: plan.brokers_with_records(*partition),
                start_offset: content.offsets.start.0,
                end_offset: content.offsets.end.0,
                committed_offset: read_up_to.get(partition).map_or(0, |offset| offset.0),
                skipped_bytes: content.skipped_bytes,
                missing_offsets: content.missing.iter().map(|gap| gap.start.0..gap.end.0).collect(),
                open_transactions: 0,
            };
            if !adoption.dry_run {
                let (log, open_transactions) = self.stage_stray(&plan, *partition, &candidates, reached).await?;
                adopted.open_transactions = open_transactions;
                staged.push((log, content.clone()));
            }
            outcome.partitions.push(adopted);
        }
        if adoption.dry_run {
            return Ok(outcome);
        }

        // Clients may have written to a partition while the copies were made.
        let current = self.plan_adoption(adoption).await?;
        for (log, _) in
            staged.extract_if(.., |(log, content)| current.is_occupied(log.partition, log.holders[0].0, content))
        {
            outcome.partitions.retain(|adopted| adopted.partition != log.partition.0);
            outcome.occupied_partitions.push(log.partition.0);
        }
        outcome.empty_partitions =
            self.commit_adoption(&plan, staged.into_iter().map(|(log, _)| log).collect()).await?;

        // A leader has set its outdated replica aside, which is one more stray to release.
        let has_replaced = outcome.partitions.iter().any(|it| it.outdated_replicas.contains(&it.leader));
        let plan = if has_replaced { self.plan_adoption(adoption).await.unwrap_or(plan) } else { plan };
        outcome.kept = self.release_strays(&plan).await;
        Ok(outcome)
    }

    async fn plan_adoption(&self, adoption: &Adoption) -> Result<Plan> {
        let name = adoption.new_name.as_ref().unwrap_or(&adoption.source);
        let name = TopicName::new(name).map_err(|_| Error::InvalidName(name.clone()))?;
        let request = request_of(&Call::List { source: adoption.source.clone(), target: name.clone() });
        let gathered = self.gather(VERSIONS, &request, |response| reply_in(&response)).await?;
        let mut listings = Vec::new();
        for (broker, reply) in gathered.results {
            let reply = reply.map_err(|message| Error::Failed { broker, message })?;
            let Reply::Listed(listing) = reply else { return Err(MISMATCH) };
            listings.push((broker, listing));
        }
        Ok(Plan::new(adoption, name, &listings, gathered.unresponsive)?)
    }

    /// The highest offset that a group, a queue or a stream has reached in each partition.
    async fn read_positions(&self, adoption: &Adoption, plan: &Plan) -> Result<BTreeMap<PartitionIndex, Offset>> {
        let mut highest = BTreeMap::<_, Offset>::new();
        if adoption.new_name.is_some() || adoption.source.starts_with("__") {
            return Ok(highest);
        }
        for topic in POSITION_TOPICS {
            let is_set_aside = match self.plan_adoption(&Adoption::of(topic)).await {
                Ok(plan) => plan.creates_topic,
                // A client has had the topic created again.
                Err(error) => matches!(error, crate::Error::Adoption(Error::NameTaken(_) | Error::SeveralTopics(_))),
            };
            if is_set_aside {
                return Err(Error::PositionsFirst(topic).into());
            }
        }

        for trace in self.trace_partitions(Scope::Topic(plan.name.clone(), plan.topic_id)).await? {
            let known = highest.entry(trace.partition).or_default();
            *known = trace.reached.max(*known);
        }
        Ok(highest)
    }

    /// The traces on the brokers that are up. It waits a while for coordinators that are loading, but does not depend on them:
    /// they may never load.
    pub(crate) async fn trace_partitions(&self, scope: Scope) -> Result<Vec<Trace>> {
        let request = request_of(&Call::Trace(scope));
        let mut retry = Retry::within(self.timeout());
        loop {
            let (mut partitions, mut is_loading) = (Vec::new(), false);
            for (broker, reply) in self.gather(VERSIONS, &request, |response| reply_in(&response)).await?.results {
                let reply = reply.map_err(|message| Error::Failed { broker, message })?;
                let Reply::Traced(traces) = reply else { return Err(MISMATCH) };
                partitions.extend(traces.partitions);
                is_loading |= traces.is_loading;
            }
            if !is_loading || !retry.pause().await {
                return Ok(partitions);
            }
        }
    }

    /// Gives an empty stray to a partition without a copy, so that it reports its loss and does not begin at offset 0.
    async fn add_stand_in(&self, plan: &mut Plan, partition: PartitionIndex) -> Result<()> {
        let broker = plan.first_broker;
        let reply = self.call_about_strays(broker, Call::CreateStandIn(plan.target(partition))).await?;
        let Reply::Created(location) = reply else { return Err(MISMATCH) };
        plan.strays.insert(partition, vec![(broker, location)]);
        Ok(())
    }

    /// Reads the strays of one partition, and returns them with the longest first.
    async fn measure_strays(&self, strays: &[(i32, Location)]) -> Result<Vec<Candidate>> {
        let mut candidates = Vec::new();
        for (broker, location) in strays {
            let reply = self.call_about_strays(*broker, Call::Work(location.clone(), Task::Measure)).await?;
            let Reply::Measured(content) = reply else { return Err(MISMATCH) };
            candidates.push(Candidate { broker: *broker, location: location.clone(), content });
        }
        rank(&mut candidates);
        Ok(candidates)
    }

    /// Stages the first of `candidates`. Also returns the number of its open transactions.
    async fn stage_stray(
        &self,
        plan: &Plan,
        partition: PartitionIndex,
        candidates: &[Candidate],
        reached: Offset,
    ) -> Result<(StagedPartition, usize)> {
        let target = plan.target(partition);
        let Candidate { broker, location, .. } = &candidates[0];
        let highest = candidates.iter().map(|it| it.content.leader_epoch).fold(LeaderEpoch(0), Ord::max);
        let reply = self
            .call_about_strays(*broker, Call::Work(location.clone(), Task::Stage(target, highest, reached)))
            .await?;
        let Reply::Staged { leader_epoch, open_transactions } = reply else { return Err(MISMATCH) };

        // Outdated replicas follow the adopted log, and so set aside whatever they acknowledge until the commit.
        let mut holders = Vec::new();
        for holder in candidates.iter().map(|it| it.broker).chain(plan.brokers_with_records(partition)).map(BrokerId) {
            if !holders.contains(&holder) {
                holders.push(holder);
            }
        }
        let (directory, has_append_time) = (location.directory, candidates[0].content.has_append_time);
        Ok((StagedPartition { partition, holders, directory, leader_epoch, has_append_time }, open_transactions))
    }

    /// Returns the partitions that were created empty.
    async fn commit_adoption(&self, plan: &Plan, partitions: Vec<StagedPartition>) -> Result<Vec<i32>> {
        let Some(broker) = partitions.first().map(|first| first.holders[0].0) else { return Ok(Vec::new()) };
        let call = Call::Commit { name: plan.name.clone(), topic_id: plan.topic_id, partitions };
        let Reply::Committed(empty) = self.call_about_strays(broker, call).await? else { return Err(MISMATCH) };
        Ok(empty.iter().map(|partition| partition.0).collect())
    }

    /// Returns the strays that remain.
    async fn release_strays(&self, plan: &Plan) -> Vec<KeptStray> {
        let mut kept = Vec::new();
        for (partition, strays) in &plan.strays {
            for (broker, location) in strays {
                let call = Call::Work(location.clone(), Task::Release(plan.target(*partition)));
                let cause = match self.call_about_strays(*broker, call).await {
                    Ok(Reply::Released) => continue,
                    Ok(Reply::Waiting) => "the replica has not caught up yet".to_owned(),
                    Ok(_) if location.name.ends_with(".cut") => "it expires with its partition's records".to_owned(),
                    Ok(_) => "it has bytes that the partition lacks, or an unacknowledged loss".to_owned(),
                    Err(crate::Error::Adoption(Error::Failed { message, .. })) => message,
                    Err(error) => error.to_string(),
                };
                kept.push(KeptStray { broker: *broker, name: location.name.clone(), cause });
            }
        }
        kept
    }

    /// Repeats `call` until its work is done, or has not advanced within the timeout.
    async fn call_about_strays(&self, broker: i32, call: Call) -> Result<Reply> {
        let request = request_of(&call);
        let connection = self.retrying(|| self.connect_to_broker(broker)).await?;
        let mut retry = Retry::within(self.timeout());
        loop {
            let reply = reply_in(&connection.call(VERSIONS, &request).await?)?.ok_or(MISMATCH)?;
            match reply.map_err(|message| Error::Failed { broker, message })? {
                Reply::Unfinished => retry = Retry::within(self.timeout()),
                Reply::Waiting if retry.pause().await => {}
                reply => return Ok(reply),
            }
        }
    }
}

fn request_of(call: &Call) -> ShareAcknowledgeRequest {
    let json = serde_json::to_vec(call).expect("texts and numbers are JSON");
    ShareAcknowledgeRequest::default().with_unknown_tagged_field(tags::STRAY_CALL, json.into())
}

/// The reply; `None` from a broker that does not know the call.
fn reply_in(response: &ShareAcknowledgeResponse) -> Result<Option<Result<Reply, String>>> {
    if response.error_code == ErrorCode::ClusterAuthorizationFailed.code() {
        Rejection::check(response.error_code, None)?;
    }
    let json = response.unknown_tagged_fields.get(&tags::STRAY_CALL);
    json.map(|json| serde_json::from_slice(json).map_err(|_| MISMATCH)).transpose()
}
