// What `Queue`, `Worker` and `QueueEvents` share.

import { EventEmitter } from "node:events";

import type { ConnectionOptions } from "../connection.js";
import { BASE_PROPERTIES, refuse, unsupported } from "./unsupported.js";

export interface QueueBaseOptions {
  connection?: ConnectionOptions;
  /** Queues of the same name are apart if their prefixes differ. The default is `bull`. */
  prefix?: string;
  /** Ottla's own: runs the jobs of one `group.id` one at a time and in order. It is stored as a setting of the queue. */
  orderByKey?: boolean;
}

/** The last three only tune BullMQ's use of Redis. */
export const BASE_OPTIONS = [
  "connection",
  "prefix",
  "orderByKey",
  "sharedConnection",
  "skipVersionCheck",
  "skipWaitingForReady",
];

export const DEFAULT_PREFIX = "bull";

export abstract class QueueBase<Events extends Record<keyof Events, unknown[]>> extends EventEmitter<Events> {
  readonly name: string;
  /** `PREFIX:NAME`. */
  readonly qualifiedName: string;
  /** Present once `close` was called. */
  closing: Promise<void> | undefined;

  /** A listener for one of the `missing` events would wait for ever, so adding it throws. */
  protected constructor(name: string, { prefix = DEFAULT_PREFIX }: QueueBaseOptions, missing: string[]) {
    super();
    this.name = name;
    this.qualifiedName = `${prefix}:${name}`;
    (this as EventEmitter).on("newListener", (event) => {
      if (!missing.includes(event)) return;
      throw unsupported(`the event "${event}" of ${this.constructor.name}`, "the README lists the events");
    });
  }

  abstract close(): Promise<void>;

  disconnect(): Promise<void> {
    return this.close();
  }
}

refuse(QueueBase.prototype, "Queue", { getBackend: "there is no Redis behind the queue" });
refuse(QueueBase.prototype, "Queue", BASE_PROPERTIES, "get");
