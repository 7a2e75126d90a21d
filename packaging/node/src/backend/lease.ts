// A job from its take until its verdict, and the lock on it as BullMQ sees it.
//
// The exchange renews the node's lock for as long as the lease lasts. BullMQ extends only the lease, which takes no request.

import type { Outcome } from "../exchange.js";
import type { HeldJob } from "../store/held-job.js";
import type * as wire from "../wire.js";

/** The bounds of the time for which a job that its processor has delayed is still held. */
const LINGER_MS_MIN = 50;
const LINGER_MS_MAX = 1000;

/** The worker's intake, as a lease sees it. */
export interface Lessor {
  /** False once the node's lock is lost. */
  holds(job: wire.TakenJob): boolean;
  /** Without an outcome, the job is left to the node's lock. */
  onEnd(outcome: Outcome | undefined): void;
  report(error: Error): void;
}

export class Lease {
  readonly held: HeldJob;
  /** Resolves with false if the job must not run. The lease has ended then. */
  readonly begun: Promise<boolean>;
  /** Present once BullMQ has the job. */
  token: string | undefined;
  readonly #lessor: Lessor;
  #until = Infinity;
  #isOverdue = false;
  #postponed: { until: number; timer: NodeJS.Timeout } | undefined;
  #ending: Promise<void> | undefined;

  constructor(held: HeldJob, workerName: string | undefined, lessor: Lessor) {
    this.held = held;
    this.#lessor = lessor;
    this.begun = held.begin(workerName).then((verdict) => {
      if (verdict) this.end(verdict).catch(lessor.report);
      return !verdict;
    });
  }

  get jobId(): string {
    return this.held.job.id;
  }

  /** True until BullMQ has said what becomes of the job. */
  get isOpen(): boolean {
    return !this.#postponed && !this.#ending;
  }

  get takesNotes(): boolean {
    return !this.#ending;
  }

  /** Returns false if the job is no longer held. */
  extend(ms: number): boolean {
    this.#until = performance.now() + ms;
    this.#isOverdue = false;
    return this.isOpen && this.#lessor.holds(this.held.taken);
  }

  /** Abandons the job if it is overdue at two checks in a row. After a blocked event loop, BullMQ may still extend it. */
  check(): void {
    if (this.#isOverdue && this.isOpen) this.abandon();
    this.#isOverdue = performance.now() > this.#until;
  }

  abandon(): void {
    if (this.#ending) return;
    this.#ending = Promise.resolve();
    this.#lessor.onEnd(undefined);
  }

  /** Resolves once the verdict is on disk. The first call decides. */
  end(verdict: wire.Verdict | Promise<wire.Verdict>): Promise<void> {
    this.#ending ??= this.#acknowledge(verdict);
    return this.#ending;
  }

  /** Delays the job at the next `settle`, or soon. Until then its processor can update it, as BullMQ's guide does. */
  postpone(until: number): void {
    const lingerMs = Math.min(Math.max(until - Date.now(), LINGER_MS_MIN), LINGER_MS_MAX);
    this.#postponed = { until, timer: setTimeout(() => this.settle(), lingerMs) };
  }

  /** Stores what `postpone` has put off, and resolves once no verdict is on its way. Never rejects. */
  async settle(): Promise<void> {
    if (this.#postponed && !this.#ending) {
      clearTimeout(this.#postponed.timer);
      this.end(this.held.postponement(this.#postponed.until)).catch(this.#lessor.report);
    }
    await this.#ending?.catch(() => {});
  }

  async #acknowledge(pending: wire.Verdict | Promise<wire.Verdict>): Promise<void> {
    const verdict = await pending;
    await this.held.noted();
    await new Promise<void>((onConfirmed, onUnconfirmed) =>
      this.#lessor.onEnd({ verdict, onConfirmed, onUnconfirmed }),
    );
  }
}
