// `ottla/bullmq`: each name has the meaning and the default that it has in BullMQ, or throws an error that names it.
//
//   Queue ──► Listing, Schedulers ─┐
//   Worker ──► Attempt ──► Job ────┼──► Store ──► the parts of `../index.ts`
//   QueueEvents ───────────────────┘
//
// BullMQ knows more of a job than a node does. `options.ts` keeps the rest in a header, and `notes.ts` in the reason, the
// result and the progress.

export type { ConnectionOptions } from "../connection.js";
export { RequestError, UnrecoverableError } from "../errors.js";
export type { BackoffStrategy } from "./attempt.js";
export type { QueueBaseOptions } from "./base.js";
export { DelayedError, RateLimitError, WaitingChildrenError, WaitingError } from "./errors.js";
export { Job, type JobProgress, type JobState } from "./job.js";
export type { JobType } from "./listing.js";
export type { BackoffOptions, DeduplicationOptions, DefaultJobOptions, JobsOptions, KeepJobs } from "./options.js";
export { Queue, type QueueOptions } from "./queue.js";
export { QueueEvents, type QueueEventsListener, type QueueEventsOptions } from "./queue-events.js";
export type { JobSchedulerJson, RepeatOptions } from "./schedulers.js";
export { FlowProducer, MetricsTime, QueueEventsProducer } from "./unsupported.js";
export { type Processor, Worker, type WorkerListener, type WorkerOptions } from "./worker.js";
