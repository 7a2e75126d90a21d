// One delivery of a job: runs the processor, and decides the verdict as BullMQ would.

import { toError, UnrecoverableError } from "../errors.js";
import type { Outcome } from "../exchange.js";
import type { Untyped } from "../job.js";
import type * as wire from "../wire.js";
import { checkPutOff, HeldJob } from "./held-job.js";
import { type Delivery, deliveries, type Job } from "./job.js";
import { STALLED } from "./notes.js";
import type { BackoffOptions, KeepJobs } from "./options.js";
import type { Store } from "./store.js";

/** Returns the milliseconds until the next attempt, or -1 for none. */
export type BackoffStrategy = (
  attemptsMade: number,
  type?: string,
  error?: Error,
  job?: Job,
) => Promise<number> | number;

/** The worker, as an attempt sees it. */
export interface Context {
  store: Store;
  name: string | undefined;
  maxStalledCount: number;
  backoffStrategy: BackoffStrategy | undefined;
  removeOnComplete: KeepJobs | undefined;
  removeOnFail: KeepJobs | undefined;
  process(job: Job, token: string): Untyped;
  notify(event: string, ...values: unknown[]): void;
  report(error: Error): void;
}

export class Attempt implements Delivery {
  readonly #context: Context;
  readonly #held: HeldJob;
  readonly #job: Job;
  #putOffUntil: number | undefined;

  constructor(context: Context, taken: wire.TakenJob) {
    this.#context = context;
    this.#held = new HeldJob(context.store, taken, context.report);
    this.#job = this.#held.job;
  }

  /** Never rejects. */
  async run(): Promise<Outcome> {
    const [job, context] = [this.#job, this.#context];
    const verdict = await this.#held.begin(context.name);
    if (verdict) return { verdict, onConfirmed() {} };
    if (this.#held.hasStalled) context.notify("stalled", job.id, "active");
    if (this.#held.hasStalledBeyond(context.maxStalledCount)) return this.#fail(new Error(STALLED), true);

    deliveries.set(job, this);
    context.notify("active", job, "waiting");
    try {
      const result = await this.#process();
      return this.#putOffUntil === undefined ? this.#complete(result) : await this.#putOff(this.#putOffUntil);
    } catch (thrown) {
      const error = toError(thrown);
      // Names also identify the classes of another copy of this package.
      if (error.name === "RateLimitError") this.#putOffUntil ??= 0;
      if (this.#putOffUntil !== undefined) return this.#putOff(this.#putOffUntil);
      return this.#fail(error, error instanceof UnrecoverableError || error.name === "UnrecoverableError");
    }
  }

  async updateProgress(progress: unknown): Promise<void> {
    await this.#held.updateProgress(progress);
    this.#context.notify("progress", this.#job, progress);
  }

  updateData(data: unknown): Promise<void> {
    return this.#held.updateData(data);
  }

  putOff(until: number): void {
    this.#putOffUntil = checkPutOff(until);
  }

  async #process(): Promise<unknown> {
    try {
      return await this.#context.process(this.#job, this.#held.taken.receipt);
    } finally {
      deliveries.delete(this.#job);
      await this.#held.noted();
    }
  }

  /** Throws if `result` is not fit for JSON. */
  #complete(result: unknown): Outcome {
    const { verdict, end } = this.#held.completion(result, this.#context.removeOnComplete);
    const onConfirmed = () => {
      Object.assign(this.#job, end);
      this.#context.notify("completed", this.#job, result, "active");
    };
    return { verdict, onConfirmed };
  }

  async #fail(error: Error, isFinal: boolean): Promise<Outcome> {
    const job = this.#job;
    const attemptsMade = job.attemptsMade + 1;
    const isLast = isFinal || attemptsMade >= (job.opts.attempts ?? 0) || this.#held.isLastDelivery;
    const pause = isLast ? -1 : await this.#backoff(attemptsMade, error);

    const traces = [...job.stacktrace, ...(error.stack ? [error.stack] : [])];
    const stacktrace = traces.slice(Math.max(0, traces.length - (job.opts.stackTraceLimit ?? Infinity)));
    const cause = { failedReason: String(error.message), stacktrace };
    const { verdict, end } = this.#held.failure(cause, pause, this.#context.removeOnFail);
    const onConfirmed = () => {
      Object.assign(job, end);
      this.#context.notify("failed", job, error, "active");
    };
    return { verdict, onConfirmed };
  }

  /** The pause before the next attempt, or -1 for no attempt. */
  async #backoff(attemptsMade: number, error: Error): Promise<number> {
    const { type = "fixed", delay = 0, jitter = 0 } = (this.#job.opts.backoff ?? {}) as Partial<BackoffOptions>;
    const { backoffStrategy } = this.#context;
    try {
      let pause = delay * (type === "exponential" ? 2 ** (attemptsMade - 1) : 1) * (1 - jitter * Math.random());
      if (type !== "fixed" && type !== "exponential") {
        if (!backoffStrategy)
          throw new Error(`Unknown backoff strategy ${type}: give the worker settings.backoffStrategy`);
        pause = await backoffStrategy(attemptsMade, type, error, this.#job);
      }
      return pause === -1 ? -1 : Math.max(0, pause || 0);
    } catch (thrown) {
      this.#context.report(toError(thrown));
      return -1;
    }
  }

  async #putOff(until: number): Promise<Outcome> {
    return { verdict: await this.#held.postponement(until), onConfirmed() {} };
  }
}
