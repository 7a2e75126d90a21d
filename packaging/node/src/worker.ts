// `Worker`: runs a function for each job, and emits events. `exchange.ts` has its requests.

import { EventEmitter, once } from "node:events";

import { checkOptions, integer, optional, wellFormed } from "./check.js";
import { toError, UnrecoverableError } from "./errors.js";
import { Exchange, type Outcome } from "./exchange.js";
import { type Job, jobOfRecord, type Untyped } from "./job.js";
import { IGNORED_OPTIONS } from "./job-options.js";
import { BASE_OPTIONS, QueueApi, type QueueBaseOptions } from "./queue-api.js";
import type * as wire from "./wire.js";

/** A node keeps 4,096 bytes of a reason or a result, and marks one that was longer. */
const NOTE_LENGTH_MAX = 4097;

const SET_UP_PAUSE_MS = 1000;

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
  readonly #exchange: Exchange;
  #concurrency = 1;
  #phase: "new" | "starting" | "running" | "closing" | "closed" = "new";
  /** Present while the worker is paused. `resume` aborts it. */
  #pause: AbortController | undefined;
  #closing: Promise<void> | undefined;
  #endRun = () => {};
  #lastPrinted = "";

  constructor(name: string, processor: Processor<Data, Result, Name>, options: WorkerOptions = {}) {
    super();
    checkOptions("worker", options, [...BASE_OPTIONS, "concurrency", "autorun", "limiter", ...IGNORED_OPTIONS]);
    if (typeof processor !== "function") {
      throw new TypeError("the processor must be a function: ottla has no sandboxed processors and no manual fetching");
    }
    this.name = name;
    this.#processor = processor;
    this.#api = new QueueApi(name, options, optional(options.limiter, encodeLimiter));
    this.#exchange = new Exchange(this.#api, {
      slots: () => (this.#phase === "running" && !this.#pause ? this.#concurrency : 0),
      run: (taken) => this.#attempt(taken),
      onDrained: () => this.#notify("drained"),
      onError: (error) => this.#report(error),
    });
    this.concurrency = options.concurrency ?? 1;
    if (options.autorun ?? true) void this.run();
  }

  get concurrency(): number {
    return this.#concurrency;
  }

  set concurrency(concurrency: number) {
    this.#concurrency = integer("concurrency", concurrency, 1);
    this.#exchange.wake();
  }

  /** Resolves once the queue exists. */
  waitUntilReady(): Promise<void> {
    return this.#api.ready();
  }

  /** Starts a worker that has `autorun: false`. Resolves when it is closed. */
  async run(): Promise<void> {
    if (this.#phase !== "new") throw new Error(`the worker is ${this.#phase} already`);
    this.#phase = "starting";
    void this.#start();
    // A paused worker has no request in flight that would keep the process alive.
    const keepAlive = setInterval(() => {}, 2 ** 30);
    await new Promise<void>((resolve) => {
      this.#endRun = resolve;
    });
    clearInterval(keepAlive);
  }

  isRunning(): boolean {
    return this.#phase === "starting" || this.#phase === "running";
  }

  /** Takes no more jobs, and waits for those that it has, unless `doNotWaitActive`. Other workers continue. */
  async pause(doNotWaitActive = false): Promise<void> {
    this.#pause ??= new AbortController();
    // A worker that has resumed meanwhile may never be idle.
    if (!doNotWaitActive) await Promise.race([this.#exchange.idle(), once(this.#pause.signal, "abort")]);
  }

  resume(): void {
    this.#pause?.abort();
    this.#pause = undefined;
    this.#exchange.wake();
  }

  isPaused(): boolean {
    return this.#pause !== undefined;
  }

  /**
   * Takes no more jobs, waits until those that it has are acknowledged, and closes the connections. With `force`, also
   * in a second call, it waits for nothing: its jobs lose an attempt, and are delivered again when their locks end.
   */
  close(force = false): Promise<void> {
    if (force) this.#exchange.stop();
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #start(): Promise<void> {
    while (this.#phase === "starting") {
      try {
        await this.#api.ready();
        if (this.#phase !== "starting") return;
        this.#phase = "running";
        this.#exchange.wake();
        this.#notify("ready");
      } catch (error) {
        this.#report(toError(error));
        await this.#api.cluster.pause(SET_UP_PAUSE_MS);
      }
    }
  }

  async #close(): Promise<void> {
    this.#phase = "closing";
    await this.#exchange.idle();
    this.#phase = "closed";
    this.#api.cluster.close();
    this.#notify("closed");
    this.#endRun();
  }

  async #attempt(taken: wire.TakenJob): Promise<Outcome> {
    const job: Job<Data, Result, Name> = jobOfRecord(this.#api, taken.id, taken);
    job.attemptsMade = taken.attempt - 1;
    job.opts.attempts = taken.attempts_max;
    this.#notify("active", job);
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
      this.#notify("completed", job, result);
    };
    try {
      return { verdict: { verdict: "accept", result: optional(JSON.stringify(result), toNote) }, onConfirmed };
    } catch (cause) {
      // The work is done, and must not be repeated for this.
      this.#report(new Error(`the result of job ${job.id} is not stored: ${toError(cause).message}`, { cause }));
      return { verdict: { verdict: "accept" }, onConfirmed };
    }
  }

  #failure(job: Job<Data, Result, Name>, error: Error): Outcome {
    const reason = String(error.message || error.name);
    const onConfirmed = () => {
      job.attemptsMade++;
      job.failedReason = reason;
      this.#notify("failed", job, error);
    };
    // The name also identifies the class of another copy of this package.
    const isFinal = error instanceof UnrecoverableError || error.name === "UnrecoverableError";
    return { verdict: { verdict: isFinal ? "reject" : "release", reason: toNote(reason) }, onConfirmed };
  }

  /** Emits an event. A listener that throws does not disturb the jobs. */
  #notify<Event extends keyof WorkerEvents>(event: Event, ...values: WorkerEvents<Data, Result, Name>[Event]): void {
    try {
      (this as EventEmitter).emit(event, ...values);
    } catch (thrown) {
      if (event === "error") this.#print(toError(thrown));
      else this.#report(toError(thrown));
    }
  }

  /** An `error` event without a listener would end the process, which a failover must not do. */
  #report(error: Error): void {
    if (this.#phase === "closed") return;
    if (this.listenerCount("error") > 0) this.#notify("error", error);
    else this.#print(error);
  }

  #print({ message }: Error): void {
    if (message !== this.#lastPrinted) console.error(`ottla: worker of ${this.name}: ${message}`);
    this.#lastPrinted = message;
  }
}

function encodeLimiter(limiter: NonNullable<WorkerOptions["limiter"]>): wire.Settings["rate"] {
  checkOptions("limiter", limiter, ["max", "duration"]);
  return {
    max: integer("limiter.max", limiter.max, 1, 2 ** 31 - 1),
    window_ms: integer("limiter.duration", limiter.duration, 1, 86_400_000),
  };
}

function toNote(text: string): string {
  return wellFormed(text.slice(0, NOTE_LENGTH_MAX));
}
