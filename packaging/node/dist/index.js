// Job queues on Ottla's HTTP API, with the interface of BullMQ.
//
//   Queue  ──► Adder ─────────────────────────────────────┐
//   Worker ──► WorkLoop ──► Exchange ──► Hold   ──► Taker ─┴─► QueueApi ──► Cluster ──► Endpoint
//                                    └─► Outbox                (routes)     (retries)   (one node)
//
// `bullmq/` has a second `Queue` and `Worker` on the same parts.
export { RequestError, UnrecoverableError } from "./errors.js";
export { Job } from "./job.js";
export { Queue } from "./queue.js";
export { Worker } from "./worker.js";
