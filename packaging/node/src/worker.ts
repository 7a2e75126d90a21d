// `Worker`: runs a function for each job, and emits events. `work-loop.ts` starts and stops it.

import { EventEmitter } from "node:events";

import { checkOptions, optional } from "./check.js";
import { toError, UnrecoverableError } from "./errors.js";
import type { Outcome } from "./exchange.js";
import { type Job, jobOfRecord, type Untyped } from "./job.js";
import { IGNORED_OPTIONS } from "./job-options.js";
import { BASE_OPTIONS, QueueApi, type QueueBaseOptions } from "./queue-api.js";
import type * as wire from "./wire.js";
import { encodeLimiter, WorkLoop } from "./work-loop.js";

/** A node keeps 4,096 bytes of a reason or a result, and marks one that was longer. */
const NOTE_LENGTH_MAX = 4097;

export interface WorkerOptions extends QueueBaseOptions {
  /** The most jobs that run at a time, 1 by default. */
  concurrency?: number;
  /** False to begin only with `run()`. */
  autorun?: boolean;
  /** At most `max` jobs in `duration` milliseconds, over all workers. It is stored as a setting of the queue. */
  limiter?: { max: number; duration: number };
  /** Has no effect, as for a job. */
  removeOnComplete?: unknown;
  /** Has no effect, as for a job. */
  removeOnFail?: unknown;
}

/** Completes the job by returning, and fails the attempt by throwing. */
export type Processor<Data = Untyped, Result = Untyped, Name extends string = string> = (
  job: Job<Data, Result, Name>,
) => Result | Promise<Result>;

export interface WorkerEvents<Data = Untyped, Result = Untyped, Name extends string = string> {
  /** The queue exists, and the worker begins to take jobs. */
  ready: [];
  active: [job: Job<Data, Result, Name>];
  /** The job's completion is on disk. */
  completed: [job: Job<Data, Result, Name>, result: Result];
  /** The failure of an attempt is on disk. It was the last if `job.attemptsMade` has reached `job.opts.attempts`. */
  failed: [job: Job<Data, Result, Name>, error: Error];
  /** A take has found no job, for the first time since one that did. */
  drained: [];
  /** A request or a listener has failed. The worker continues. Without a listener, the message is printed. */
  error: [error: Error];
  closed: [];
}

export class Worker<Data = Untyped, Result = Untyped, Name extends string = string> extends EventEmitter<
  WorkerEvents<Data, Result, Name>
> {
  readonly name: string;
  readonly #processor: Processor<Data, Result, Name>;
  readonly #api: QueueApi;
  readonly #loop: WorkLoop;

  constructor(name: string, processor: Processor<Data, Result, Name>, options: WorkerOptions = {}) {
    super();
    checkOptions("worker", options, [...BASE_OPTIONS, "concurrency", "autorun", "limiter", ...IGNORED_OPTIONS]);
    if (typeof processor !== "function") {
      throw new TypeError("the processor must be a function: ottla has no sandboxed processors and no manual fetching");
    }
    this.name = name;
    this.#processor = processor;
    this.#api = new QueueApi(name, options, { rate: optional(options.limiter, encodeLimiter) });
    this.#loop = new WorkLoop(this.#api, this as EventEmitter, { run: (taken) => this.#attempt(taken) });
    this.concurrency = options.concurrency ?? 1;
    if (options.autorun ?? true) void this.run();
  }

  /** Node's own declaration accepts any name, so a wrong one would compile. */
  override on<Event extends string | symbol>(
    event: Event & keyof WorkerEvents,
    listener: (...values: Event extends keyof WorkerEvents ? WorkerEvents<Data, Result, Name>[Event] : Untyped) => void,
  ): this {
    return super.on(event, listener as never);
  }

  get concurrency(): number {
    return this.#loop.concurrency;
  }

  set concurrency(concurrency: number) {
    this.#loop.concurrency = concurrency;
  }

  /** Resolves once the queue exists. */
  waitUntilReady(): Promise<void> {
    return this.#api.ready();
  }

  /** Starts a worker that has `autorun: false`. Resolves when it is closed. */
  run(): Promise<void> {
    return this.#loop.run();
  }

  isRunning(): boolean {
    return this.#loop.isRunning;
  }

  /** Takes no more jobs, and waits for those that it has, unless `doNotWaitActive`. Other workers continue. */
  pause(doNotWaitActive = false): Promise<void> {
    return this.#loop.pause(doNotWaitActive);
  }

  resume(): void {
    this.#loop.resume();
  }

  isPaused(): boolean {
    return this.#loop.isPaused;
  }

  /**
   * Takes no more jobs, waits until those that it has are acknowledged, and closes the connections. With `force`, also
   * in a second call, it waits for nothing: its jobs lose an attempt, and are delivered again when their locks end.
   */
  close(force = false): Promise<void> {
    return this.#loop.close(force);
  }

  async #attempt(taken: wire.TakenJob): Promise<Outcome> {
    const job: Job<Data, Result, Name> = jobOfRecord(this.#api, taken.id, taken);
    job.attemptsMade = taken.attempt - 1;
    job.opts.attempts = taken.attempts_max;
    this.#loop.notify("active", job);
    try {
      return this.#success(job, await this.#processor(job));
    } catch (thrown) {
      return this.#failure(job, toError(thrown));
    }
  }

  #success(job: Job<Data, Result, Name>, result: Result): Outcome {
    const onConfirmed = () => {
      job.attemptsMade++;
      job.returnvalue = result;
      this.#loop.notify("completed", job, result);
    };
    try {
      return { verdict: { verdict: "accept", result: optional(JSON.stringify(result), toNote) }, onConfirmed };
    } catch (cause) {
      // The work is done, and must not be repeated for this.
      this.#loop.report(new Error(`the result of job ${job.id} is not stored: ${toError(cause).message}`, { cause }));
      return { verdict: { verdict: "accept" }, onConfirmed };
    }
  }

  #failure(job: Job<Data, Result, Name>, error: Error): Outcome {
    const reason = String(error.message || error.name);
    const onConfirmed = () => {
      job.attemptsMade++;
      job.failedReason = reason;
      this.#loop.notify("failed", job, error);
    };
    // The name also identifies the class of another copy of this package.
    const isFinal = error instanceof UnrecoverableError || error.name === "UnrecoverableError";
    return { verdict: { verdict: isFinal ? "reject" : "release", reason: toNote(reason) }, onConfirmed };
  }
}

function toNote(text: string): string {
  return text.slice(0, NOTE_LENGTH_MAX).toWellFormed();
}
