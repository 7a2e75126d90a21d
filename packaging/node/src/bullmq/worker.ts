// `Worker`: runs a function for each job, and emits events. `attempt.ts` decides what becomes of a job.

import { randomUUID } from "node:crypto";
import type { EventEmitter } from "node:events";

import { integer, optional, text } from "../check.js";
import type { Untyped } from "../job.js";
import { defaultWorkerName } from "../take.js";
import { encodeLimiter, WorkLoop } from "../work-loop.js";
import { Attempt, type BackoffStrategy, type Context } from "./attempt.js";
import { BASE_OPTIONS, QueueBase, type QueueBaseOptions } from "./base.js";
import { RateLimitError } from "./errors.js";
import type { Job, JobProgress } from "./job.js";
import { nameWithLimiter } from "./limiter.js";
import { type KeepJobs, keepOf, STALLS_MAX } from "./options.js";
import { Store } from "./store.js";
import { checkKnown, refuse, unsupported, WORKER_MEMBERS, warnOfMetrics } from "./unsupported.js";

export interface WorkerOptions extends QueueBaseOptions {
  /** The name under which the queue lists the worker. */
  name?: string;
  autorun?: boolean;
  concurrency?: number;
  /** It is stored as the rate of the queue, unless that is lower. It spreads the jobs evenly over the `duration`. */
  limiter?: { max: number; duration: number };
  /** From 15,000 to 3,600,000. It is stored as a setting of the queue. */
  lockDuration?: number;
  /** 1 by default, 10 at most. */
  maxStalledCount?: number;
  removeOnComplete?: KeepJobs;
  removeOnFail?: KeepJobs;
  settings?: { backoffStrategy?: BackoffStrategy };
  /** Any value is met, because a job stalls as soon as its lock ends. */
  stalledInterval?: number;
  /** Any value is met, because a waiting worker gets a job at once. */
  drainDelay?: number;
  /** Has no effect but a warning. */
  metrics?: { maxDataPoints?: number };
}

const KNOWN = [
  ...BASE_OPTIONS,
  ...["name", "autorun", "concurrency", "limiter", "lockDuration", "maxStalledCount"],
  ...["removeOnComplete", "removeOnFail", "settings", "stalledInterval", "drainDelay", "metrics"],
];

export type Processor<Data = Untyped, Result = Untyped, Name extends string = string> = (
  job: Job<Data, Result, Name>,
  token?: string,
  signal?: AbortSignal,
) => Result | Promise<Result>;

export interface WorkerListener<Data = Untyped, Result = Untyped, Name extends string = string> {
  ready: [];
  active: [job: Job<Data, Result, Name>, previous: string];
  progress: [job: Job<Data, Result, Name>, progress: JobProgress];
  /** The job's completion is on disk. */
  completed: [job: Job<Data, Result, Name>, result: Result, previous: string];
  /** The failure of an attempt is on disk. */
  failed: [job: Job<Data, Result, Name>, error: Error, previous: string];
  /** The worker has got a job whose lock had ended. */
  stalled: [jobId: string, previous: string];
  drained: [];
  paused: [];
  resumed: [];
  closing: [message: string];
  closed: [];
  /** A request or a listener has failed. The worker continues. Without a listener, the message is printed. */
  error: [error: Error];
}

export class Worker<Data = Untyped, Result = Untyped, Name extends string = string> extends QueueBase<
  WorkerListener<Data, Result, Name>
> {
  readonly id: string = randomUUID();
  readonly opts: WorkerOptions;
  readonly #store: Store;
  readonly #loop: WorkLoop;
  /** The signals of the running jobs. */
  readonly #running = new Map<Job, AbortController>();

  static RateLimitError(): Error {
    return new RateLimitError();
  }

  constructor(name: string, processor: Processor<Data, Result, Name>, options: WorkerOptions = {}) {
    super(name, options, ["lockRenewalFailed", "locksRenewed"]);
    checkKnown("worker", options, KNOWN);
    checkKnown("settings", options.settings ?? {}, ["backoffStrategy"]);
    if (options.metrics) warnOfMetrics();
    if (typeof processor !== "function") {
      throw unsupported("a processor that is no function", "there are no sandboxed processors and no getNextJob");
    }
    this.opts = { ...options, concurrency: options.concurrency ?? 1, autorun: options.autorun ?? true };
    const rate = optional(options.limiter, encodeLimiter);
    this.#store = new Store(name, options, {
      rate,
      lock_ms: optional(options.lockDuration, (duration) => integer("lockDuration", duration, 15_000, 3_600_000)),
    });
    const context: Context = {
      store: this.#store,
      name: optional(options.name, (given) => text("name", given)),
      maxStalledCount: integer("maxStalledCount", options.maxStalledCount ?? 1, 0, STALLS_MAX),
      backoffStrategy: options.settings?.backoffStrategy,
      removeOnComplete: keepOf("removeOnComplete", options.removeOnComplete),
      removeOnFail: keepOf("removeOnFail", options.removeOnFail),
      process: (job, token) => this.#process(processor as Processor, job, token),
      notify: (event, ...values) => this.#loop.notify(event, ...values),
      report: (error) => this.#loop.report(error),
    };
    // Workers of the same name would be listed as one.
    const listedName = context.name ? `${context.name}#${this.id.slice(0, 8)}` : defaultWorkerName();
    this.#loop = new WorkLoop(this.#store.api, this as EventEmitter, {
      run: (taken) => new Attempt(context, taken).run(),
      name: nameWithLimiter(listedName, rate),
      recreates: true,
    });
    this.concurrency = options.concurrency ?? 1;
    if (this.opts.autorun) void this.run();
  }

  get concurrency(): number {
    return this.#loop.concurrency;
  }

  set concurrency(concurrency: number) {
    this.#loop.concurrency = concurrency;
  }

  waitUntilReady(): Promise<void> {
    return this.#store.api.ready();
  }

  /** Starts a worker that has `autorun: false`. Resolves when it is closed. */
  run(): Promise<void> {
    return this.#loop.run();
  }

  isRunning(): boolean {
    return this.#loop.isRunning && !this.#loop.isPaused;
  }

  async pause(doNotWaitActive = false): Promise<void> {
    if (this.#loop.isPaused) return;
    await this.#loop.pause(doNotWaitActive);
    this.#loop.notify("paused");
  }

  async resume(): Promise<void> {
    if (!this.#loop.isPaused) return;
    this.#loop.resume();
    this.#loop.notify("resumed");
  }

  isPaused(): boolean {
    return this.#loop.isPaused;
  }

  /** Aborts the signal of a running job. Returns false if this worker does not run it. */
  cancelJob(jobId: string, reason?: string): boolean {
    const controller = [...this.#running].find(([job]) => job.id === jobId)?.[1];
    controller?.abort(reason);
    return controller !== undefined;
  }

  cancelAllJobs(reason?: string): void {
    for (const controller of this.#running.values()) controller.abort(reason);
  }

  /** Waits until the running jobs are acknowledged. With `force` they stall. */
  close(force = false): Promise<void> {
    const isFirst = !this.closing;
    this.closing = this.#loop.close(force);
    if (isFirst) this.#loop.notify("closing", "closing queue");
    return this.closing;
  }

  async #process(processor: Processor, job: Job, token: string): Promise<unknown> {
    const controller = new AbortController();
    this.#running.set(job, controller);
    try {
      return await processor(job, token, controller.signal);
    } finally {
      this.#running.delete(job);
    }
  }
}

refuse(Worker.prototype, "Worker", WORKER_MEMBERS);
