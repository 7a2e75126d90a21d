// Job queues on Ottla's HTTP API, with the interface of BullMQ.
//
//   Queue  ──► Adder ─────────────────────────────────────┐
//   Worker ──► WorkLoop ──► Exchange ──► Hold   ──► Taker ─┴─► QueueApi ──► Cluster ──► Endpoint
//                                    └─► Outbox                (routes)     (retries)   (one node)
//
// `bullmq/` has a second `Queue` and `Worker` on the same parts.

export type { ConnectionOptions, NodeAddress } from "./connection.js";
export { RequestError, UnrecoverableError } from "./errors.js";
export { Job, type JobState } from "./job.js";
export type { BackoffOptions, JobsOptions } from "./job-options.js";
export { type BulkJob, type JobCounts, Queue, type QueueOptions } from "./queue.js";
export type { JobScheduler, JobTemplate, RepeatOptions } from "./scheduler.js";
export { type Processor, Worker, type WorkerEvents, type WorkerOptions } from "./worker.js";
