// Job queues on Ottla's HTTP API, with the interface of BullMQ.
//
//   Queue  ──► Adder ──────────────────┐
//   Worker ──► Exchange ──► Hold       ├──► QueueApi ──► Cluster ──► Endpoint
//                       └─► Outbox ────┘    (routes)     (retries)   (one node)
export { RequestError, UnrecoverableError } from "./errors.js";
export { Job } from "./job.js";
export { Queue } from "./queue.js";
export { Worker } from "./worker.js";
