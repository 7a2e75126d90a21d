//! [`ShareSession`]: the least that a share consumer does, for measurements in which a client library would cost more than the broker.

use std::net::SocketAddr;
use std::ops::RangeInclusive;

use anyhow::{Context as _, Result, bail, ensure};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{GroupId, ShareAcknowledgeRequest, ShareFetchRequest, StrBytes, Uuid};
use ottla_protocol::messages::{share_acknowledge_request as acknowledge, share_fetch_request as fetch};
use ottla_protocol::share::{BATCH_OPTIMIZED, RECORD_LIMIT};
use ottla_records::Record;

use crate::{Client, requests, wait};

/// ShareFetch and ShareAcknowledge with an exact limit on records.
const VERSION: i16 = 2;
const ACCEPT: i8 = 1;

/// `fetch.max.wait.ms` of Kafka's client.
const WAIT_MS: i32 = 500;

/// The bytes that a fetch allows for each record. With its client's 50 MiB, Kafka would go through the whole backlog for each fetch.
const RECORD_BYTES: i32 = 1024;

/// A share session for partition 0 of a topic, at its leader. It accepts every record, and does not join the group.
#[derive(Debug)]
pub struct ShareSession {
    client: Client,
    group_id: GroupId,
    member_id: StrBytes,
    topic_id: Uuid,
    epoch: i32,
    acquire_mode: i8,
    held: Vec<RangeInclusive<i64>>,
}

impl ShareSession {
    /// Connects as the member with this number, of the group that has the name of `topic`. The first fetch opens the session.
    pub fn connect(leader: SocketAddr, topic: &str, member: usize) -> Result<ShareSession> {
        let mut client = Client::connect(leader)?;
        let topic_id = requests::topic_id(&mut client, topic)?;
        let group_id = GroupId(StrBytes::from_string(topic.to_owned()));
        // Kafka demands the form of an id.
        let member_id = StrBytes::from_string(format!("member{member:015}A"));
        Ok(ShareSession {
            client,
            group_id,
            member_id,
            topic_id,
            epoch: 0,
            acquire_mode: RECORD_LIMIT,
            held: Vec::new(),
        })
    }

    /// Lets the broker round fetches up to whole batches, as librdkafka does. A fetch fails if the broker does so.
    #[must_use]
    pub fn batch_optimized(self) -> ShareSession {
        ShareSession { acquire_mode: BATCH_OPTIMIZED, ..self }
    }

    /// Accepts the records that it holds, and waits for at least one more. Errors: as [`ShareSession::fetch`], or none comes in time.
    pub fn take(&mut self, records_max: usize) -> Result<Vec<Record>> {
        let attempt = || Some(self.fetch(records_max)).filter(|taken| !taken.as_ref().is_ok_and(Vec::is_empty));
        wait::for_up_to(wait::TIMEOUT * 3, attempt).context("no record is delivered")?
    }

    /// Accepts the records that it holds and acquires others, with one ShareFetch. Errors: the acknowledgement has failed, or the fetch
    /// has an error that is not retriable.
    pub fn fetch(&mut self, records_max: usize) -> Result<Vec<Record>> {
        let request = self.fetch_request(i32::try_from(records_max)?);
        let response = self.client.call(VERSION, &request)?;
        check(response.error_code).context("ShareFetch")?;
        let Some(partition) = response.responses.into_iter().flat_map(|topic| topic.partitions).next() else {
            return Ok(Vec::new());
        };
        check(partition.acknowledge_error_code).context("accept")?;
        if !ErrorCode::from_code(partition.error_code).is_some_and(ErrorCode::is_retriable) {
            check(partition.error_code).context("fetch from the partition")?;
        }
        self.held = partition.acquired_records.iter().map(|range| range.first_offset..=range.last_offset).collect();
        let mut records = Vec::new();
        for batch in ottla_records::batches(partition.records.unwrap_or_default()) {
            for record in batch?.records(usize::MAX) {
                let record = record?;
                if self.held.iter().any(|range| range.contains(&record.offset.0)) {
                    records.push(record);
                }
            }
        }
        ensure!(records.len() <= records_max, "{} records were acquired, not {records_max}", records.len());
        Ok(records)
    }

    /// Leaves the records that it holds unacknowledged.
    pub fn keep_held(&mut self) {
        self.held.clear();
    }

    /// Accepts the records that it holds. Errors: that was not confirmed.
    pub fn accept(&mut self) -> Result<()> {
        if self.held.is_empty() {
            return Ok(());
        }
        let batches = self.held.drain(..).map(|range| {
            let batch = acknowledge::AcknowledgementBatch::default().with_acknowledge_types(vec![ACCEPT]);
            batch.with_first_offset(*range.start()).with_last_offset(*range.end())
        });
        let partition = acknowledge::AcknowledgePartition::default().with_acknowledgement_batches(batches.collect());
        let topic = acknowledge::AcknowledgeTopic::default().with_topic_id(self.topic_id);
        let request = ShareAcknowledgeRequest::default()
            .with_group_id(Some(self.group_id.clone()))
            .with_member_id(Some(self.member_id.clone()))
            .with_share_session_epoch(self.next_epoch())
            .with_topics(vec![topic.with_partitions(vec![partition])]);
        let response = self.client.call(VERSION, &request)?;
        check(response.error_code).context("ShareAcknowledge")?;
        let partition = response.responses.iter().flat_map(|topic| &topic.partitions).next();
        check(partition.context("the response names no partition")?.error_code).context("accept")
    }

    fn fetch_request(&mut self, records_max: i32) -> ShareFetchRequest {
        let batches = self.held.drain(..).map(|range| {
            let batch = fetch::AcknowledgementBatch::default().with_acknowledge_types(vec![ACCEPT]);
            batch.with_first_offset(*range.start()).with_last_offset(*range.end())
        });
        let partition = fetch::FetchPartition::default().with_acknowledgement_batches(batches.collect());
        let topic = fetch::FetchTopic::default().with_topic_id(self.topic_id).with_partitions(vec![partition]);
        ShareFetchRequest::default()
            .with_group_id(Some(self.group_id.clone()))
            .with_member_id(Some(self.member_id.clone()))
            .with_share_session_epoch(self.next_epoch())
            .with_max_wait_ms(WAIT_MS)
            .with_min_bytes(1)
            .with_max_bytes(records_max * RECORD_BYTES)
            .with_max_records(records_max)
            .with_batch_size(records_max)
            .with_share_acquire_mode(self.acquire_mode)
            .with_topics(vec![topic])
    }

    fn next_epoch(&mut self) -> i32 {
        self.epoch += 1;
        self.epoch - 1
    }
}

fn check(error_code: i16) -> Result<()> {
    match ErrorCode::from_code(error_code) {
        _ if error_code == 0 => Ok(()),
        Some(error) => bail!("{}", error.name()),
        None => bail!("error {error_code}"),
    }
}
