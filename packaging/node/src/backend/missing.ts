// The operations that Ottla lacks. A change throws, unless it is harmless to skip. A read finds nothing, as dashboards expect.

import type { IQueueBackend } from "bullmq";

import { FLOWS, KEYS, REPLACE, unsupported, warnOfLogs, warnOfMetrics } from "../store/unsupported.js";
import { Base } from "./base.js";

/** The properties by which callers tell a promise, and the client of a Redis cluster. */
const PROBED = ["then", "toJSON", "nodes", "isCluster"];

/** The reply to `INFO`. Bull Board's page crashes without these numbers. */
const INFO = [
  "redis_version:Ottla",
  ...["tcp_port", "uptime_in_seconds", "connected_clients", "blocked_clients"].map((field) => `${field}:0`),
  ...["total_system_memory", "used_memory", "used_memory_peak", "mem_fragmentation_ratio"].map((field) => `${field}:0`),
].join("\r\n");

export function noFlows(what: string): Error {
  return unsupported(what, FLOWS);
}

export abstract class Missing extends Base {
  /** In place of the Redis client. Dashboards call `info`, and any other command throws. */
  get client(): Promise<unknown> {
    const get = (_: object, name: string | symbol) => {
      if (name === "info") return async () => INFO;
      if (typeof name === "symbol" || PROBED.includes(name)) return undefined;
      return () => {
        throw unsupported(`the Redis command ${name}`, "there is no Redis behind the queue; use a client of your own");
      };
    };
    return Promise.resolve(new Proxy({}, { get }));
  }

  forQueue(name: string, prefix = this.store.prefix): IQueueBackend {
    // A dashboard looks for the flow of each job that it shows.
    if (name === this.store.name && prefix === this.store.prefix) return this as unknown as IQueueBackend;
    throw noFlows("FlowProducer");
  }

  parseNodeKey(): never {
    throw noFlows("getFlow");
  }

  async addFlow(): Promise<never> {
    throw noFlows("FlowProducer");
  }

  async moveToWaitingChildren(): Promise<never> {
    throw noFlows("moveToWaitingChildren");
  }

  async removeChildDependency(): Promise<never> {
    throw noFlows("removeChildDependency");
  }

  async removeUnprocessedChildren(): Promise<void> {}

  async getDependencyCounts(_jobId: string, types: string[]): Promise<number[]> {
    return types.map(() => 0);
  }

  async getDependencies() {
    return { processed: {}, unprocessed: [], ignored: {}, failed: [] };
  }

  async getProcessedChildrenValues(): Promise<Record<string, string>> {
    return {};
  }

  async getIgnoredChildrenFailures(): Promise<Record<string, string>> {
    return {};
  }

  async paginate() {
    return { cursor: "0", items: [], total: 0, jobs: [] };
  }

  async changeDelay(): Promise<never> {
    throw unsupported("changeDelay", REPLACE);
  }

  async changePriority(): Promise<never> {
    throw unsupported("changePriority", REPLACE);
  }

  async removeDeduplicationKey(): Promise<never> {
    throw unsupported("removeDeduplicationKey", KEYS);
  }

  async deleteDeduplicationKey(): Promise<never> {
    throw unsupported("removeDeduplicationKey", KEYS);
  }

  async publishEvent(): Promise<never> {
    throw unsupported("QueueEventsProducer", "write custom events to a topic");
  }

  async addLog(): Promise<number> {
    warnOfLogs();
    return 0;
  }

  async clearLogs(): Promise<void> {}

  async getJobLogs() {
    return { logs: [], count: 0 };
  }

  async getMetrics(): Promise<[string[], string[], number]> {
    warnOfMetrics();
    return [[], [], 0];
  }

  // A node leaves nothing behind for these three to tidy up.

  async trimEvents(): Promise<number> {
    return 0;
  }

  async removeOrphanedJobs(): Promise<number> {
    return 0;
  }

  async removeDeprecatedPriorityKey(): Promise<number> {
    return 0;
  }
}
