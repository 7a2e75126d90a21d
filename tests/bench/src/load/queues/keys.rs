//! [`KeyedJobs`]: a backlog of jobs with random keys, in a queue of Ottla with or without order by key.

use std::ops::Range;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use ottla_protocol::messages::ProduceRequest;
use ottla_records::{BatchBuilder, Compression};
use testkit::{Client, ShareSession, requests};

use super::Clients;
use super::share_groups::{GROUP_RESOURCE, create_queue, produce, repeat_in_threads};
use crate::batches;
use crate::cluster::{Cluster, PATIENCE};

const KEYS: u32 = 10_000;
const WORKERS: usize = 100;

/// The backlog for each second of a window, which ends early if the workers are faster.
const JOBS_PER_SECOND: f64 = 40_000.0;
const JOBS_PER_BATCH: u64 = 10;

pub(super) struct KeyedJobs {
    queue: String,
    producers: Vec<Client>,
    workers: Vec<ShareSession>,
    is_ordered: bool,
    span: Duration,
}

impl KeyedJobs {
    /// Creates a queue, and has each worker finish its first job.
    pub(super) fn open(cluster: &Cluster, is_ordered: bool, span: Duration) -> Result<KeyedJobs> {
        let queue = create_queue(cluster)?;
        if is_ordered {
            cluster.configure(GROUP_RESOURCE, &queue, "share.key.order.enable", "true")?;
        }
        let mut jobs = KeyedJobs { queue, producers: Vec::new(), workers: Vec::new(), is_ordered, span };
        for member in 0..WORKERS {
            let mut producer = cluster.connect(0)?;
            let mut worker = ShareSession::connect(cluster.nodes[0].address, &jobs.queue, member)?;
            produce(&mut producer, &request(&jobs.queue, 0..1)?)?;
            worker.take(1)?;
            worker.accept()?;
            jobs.producers.push(producer);
            jobs.workers.push(worker);
        }
        Ok(jobs)
    }
}

impl Clients for KeyedJobs {
    fn add(&mut self) -> Result<u64> {
        let backlog = (self.span.as_secs_f64() * JOBS_PER_SECOND).ceil() as u64;
        let added = AtomicU64::new(0);
        let add = |producer: &mut Client| match added.fetch_add(JOBS_PER_BATCH, Relaxed) {
            first if first < backlog => {
                produce(producer, &request(&self.queue, first..first + JOBS_PER_BATCH)?).map(|()| true)
            }
            _ => Ok(false),
        };
        Ok(repeat_in_threads(&mut self.producers, PATIENCE, add, |_| Ok(()))? * JOBS_PER_BATCH)
    }

    /// Errors: also if an ordered queue delivers a job after a later one of its key.
    fn finish(&mut self, added: u64) -> Result<u64> {
        let claimed = AtomicU64::new(0);
        let last_offsets = Vec::from_iter((0..KEYS).map(|_| AtomicI64::new(-1)));
        let work = |worker: &mut ShareSession| {
            if claimed.fetch_add(1, Relaxed) >= added {
                return Ok(false);
            }
            let job = worker.take(1)?.remove(0);
            let key: usize = str::from_utf8(job.key.as_deref().context("a job has no key")?)?.parse()?;
            let last_offset = last_offsets[key].swap(job.offset.0, Relaxed);
            ensure!(!self.is_ordered || last_offset < job.offset.0, "key {key}: {:?} after {last_offset}", job.offset);
            Ok(true)
        };
        repeat_in_threads(&mut self.workers, self.span, work, ShareSession::accept)
    }
}

/// Adds the jobs with these `numbers`. With keys in turn, no job would ever have to wait for another.
fn request(queue: &str, numbers: Range<u64>) -> Result<ProduceRequest> {
    let timestamp = batches::now()?;
    let mut builder = BatchBuilder::new(Compression::None);
    for number in numbers {
        let key = (crc32c::crc32c(&number.to_le_bytes()) % KEYS).to_string();
        builder.append(timestamp, Some(key.as_bytes()), Some(&[b'x'; 100]));
    }
    Ok(requests::produce(queue, 0, builder.build().bytes(), -1))
}
