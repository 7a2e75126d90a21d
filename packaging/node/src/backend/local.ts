// What the queues and workers of one `ottlaBackend` share. Other processes do not see it.

import type { Lease } from "./lease.js";

export class Local {
  /** By topic and job. A job has two if it was delivered again while its first run goes on. */
  readonly #leases = new Map<string, Lease[]>();
  /** The end of each `rateLimit`, by topic. */
  readonly #limits = new Map<string, number>();

  /** From the latest. */
  leases(topic: string, jobId: string): Lease[] {
    return this.#leases.get(`${topic}:${jobId}`) ?? [];
  }

  add(topic: string, lease: Lease): void {
    this.#leases.set(`${topic}:${lease.jobId}`, [lease, ...this.leases(topic, lease.jobId)]);
  }

  remove(topic: string, lease: Lease): void {
    const others = this.leases(topic, lease.jobId).filter((other) => other !== lease);
    if (others.length > 0) this.#leases.set(`${topic}:${lease.jobId}`, others);
    else this.#leases.delete(`${topic}:${lease.jobId}`);
  }

  limit(topic: string, ms: number): void {
    if (ms > 0) this.#limits.set(topic, Date.now() + ms);
    else this.#limits.delete(topic);
  }

  /** The milliseconds for which the workers of `topic` take no job. */
  limitLeft(topic: string): number {
    return Math.max(0, (this.#limits.get(topic) ?? 0) - Date.now());
  }
}
