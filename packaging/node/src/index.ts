// `ottla/bullmq-backend`: Ottla as the backend of BullMQ 6. It uses only BullMQ's types, so it works with any copy of it.
//
//   backend/ ──► store/ ──► Adder ─────────────────────┐
//            └─► Exchange ──► Hold, Outbox ──► Taker ──┴─► QueueApi ──► Cluster ──► Endpoint
//                                                          (routes)     (retries)   (one node)
//
// BullMQ's interface is wide, so each layer of `backend/` adds one subject to the one before: `base.ts`, `missing.ts`,
// `getters.ts`, `settings.ts`, `schedulers.ts`, `jobs.ts` and `backend.ts`.
//
// BullMQ knows more of a job than a node does. `store/options.ts` keeps the rest in a header, and `store/notes.ts` in the
// reason, the result and the progress.

import { EventEmitter } from "node:events";

import type { BackendFactory } from "bullmq";

import { Backend } from "./backend/backend.js";
import { Local } from "./backend/local.js";
import { noFlows } from "./backend/missing.js";
import { checkOptions, optional, text } from "./check.js";
import { CONNECTION_OPTIONS, type ConnectionOptions, parseConnection } from "./connection.js";

export type { ConnectionOptions, NodeAddress } from "./connection.js";
export { RequestError } from "./errors.js";

declare module "bullmq" {
  interface BaseJobOptions {
    /** The job's key on Ottla. With `orderByKey`, the jobs of one key run one at a time and in order. */
    group?: { id: string | number };
  }
}

export interface OttlaOptions extends ConnectionOptions {
  /** Runs the jobs of one `group.id` one at a time and in order. It is stored as a setting of each queue. */
  orderByKey?: boolean;
  /** By default each queue has a share group of its own name. Another group gets every job again. */
  shareGroup?: string;
}

/**
 * The backend for BullMQ's `setDefaultBackendFactory`, or for one of its constructors.
 * Its queues and workers use these `options`, and leave their own `connection` unused.
 */
export function ottlaBackend(options: OttlaOptions = {}): BackendFactory {
  // Wrong options fail here, and not at the first queue.
  const { orderByKey, shareGroup, ...connection } = checked(options);
  parseConnection(connection);
  const backendOptions = { connection, orderByKey, shareGroup: optional(shareGroup, (it) => text("shareGroup", it)) };
  const local = new Local();
  // BullMQ calls the factory as a method of the queue, unless an application has wrapped it.
  return function (this: unknown, name, options, { blocking = false, withBlockingConnection = false } = {}) {
    if (name === "") throw noFlows("FlowProducer");
    const role = withBlockingConnection ? "worker" : blocking ? "events" : "queue";
    const emitter = this instanceof EventEmitter ? this : undefined;
    return new Backend({ name, options, role, emitter, backendOptions, local });
  };
}

function checked(options: OttlaOptions): OttlaOptions {
  if (typeof options === "object" && options !== null && "duplicate" in options) {
    throw new TypeError("ottlaBackend takes an object such as { host, port }, not a Redis client");
  }
  checkOptions("backend", options, [...CONNECTION_OPTIONS, "orderByKey", "shareGroup"]);
  // The text "false" of an environment variable would switch the order on.
  if (typeof (options.orderByKey ?? false) !== "boolean") throw new TypeError("orderByKey must be true or false");
  return options;
}
