// `ottla/bullmq-backend`: Ottla as the backend of BullMQ 6. It uses only BullMQ's types, so it works with any copy of it.
//
// The interface is wide, so each layer adds one subject to the one before: `base.ts`, `missing.ts`, `getters.ts`,
// `settings.ts`, `schedulers.ts`, `jobs.ts` and `backend.ts`. The stored formats are those of `../bullmq`.

import { EventEmitter } from "node:events";

import type { BackendFactory } from "bullmq";

import { type ConnectionOptions, parseConnection } from "../connection.js";
import { Backend } from "./backend.js";
import { Local } from "./local.js";
import { noFlows } from "./missing.js";

export type { ConnectionOptions, NodeAddress } from "../connection.js";

/**
 * The backend for BullMQ's `setDefaultBackendFactory`, or for one of its constructors.
 * Its queues and workers use `connection`, and leave their own option of that name unused.
 */
export function ottlaBackend(connection?: ConnectionOptions): BackendFactory {
  // A wrong address fails here, and not at the first queue.
  parseConnection(connection);
  const local = new Local();
  // BullMQ calls the factory as a method of the queue, unless an application has wrapped it.
  return function (this: unknown, name, options, { blocking = false, withBlockingConnection = false } = {}) {
    if (name === "") throw noFlows("FlowProducer");
    const role = withBlockingConnection ? "worker" : blocking ? "events" : "queue";
    const emitter = this instanceof EventEmitter ? this : undefined;
    return new Backend({ name, options, role, emitter, connection, local });
  };
}
