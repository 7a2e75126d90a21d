// Decides which requests a worker sends: it trades finished jobs for new ones.
//
// One take is in flight at a time, for no more jobs than there are free slots. It carries the acknowledgements for its
// node, so a busy worker needs one request for a whole round of jobs. Acknowledgements that cannot travel with a take,
// because a long poll is waiting or the worker has turned to another node, go by themselves.

import { pauseMs } from "./cluster.js";
import type { Endpoint } from "./endpoint.js";
import type { RequestError } from "./errors.js";
import { Hold } from "./hold.js";
import { type Entry, Outbox } from "./outbox.js";
import type { QueueApi } from "./queue-api.js";
import { JOBS_MAX, type Taken, take } from "./take.js";
import type * as wire from "./wire.js";

/** The wait of a long poll. It is short, because closing waits for it: jobs in a lost response lose an attempt. */
const POLL_MS = 1000;

/** The end of one attempt. */
export interface Outcome {
  verdict: wire.Verdict;
  /** Called once the verdict is on disk. */
  onConfirmed(): void;
}

/** The worker, as its exchange sees it. No method throws or rejects. */
export interface Runner {
  /** The most jobs that may run now. */
  slots(): number;
  run(job: wire.TakenJob): Promise<Outcome>;
  onDrained(): void;
  onError(error: Error): void;
}

export class Exchange {
  readonly #api: QueueApi;
  readonly #runner: Runner;
  readonly #running = new Map<wire.TakenJob, Hold>();
  readonly #outboxes = new Map<Endpoint, Outbox>();
  readonly #idleWaiters: (() => void)[] = [];
  #intake: "ready" | "taking" | "pausing" = "ready";
  #failedTakes = 0;
  #isDrained = false;
  #isAwake = false;
  #isStopped = false;

  constructor(api: QueueApi, runner: Runner) {
    this.#api = api;
    this.#runner = runner;
  }

  /** Sends what is due in the next turn of the event loop. The jobs that end until then share a request. */
  wake(): void {
    if (this.#isAwake) return;
    this.#isAwake = true;
    setImmediate(() => this.#step());
  }

  /** Resolves once no job is being taken, run or acknowledged. The runner must have no slots. */
  idle(): Promise<void> {
    this.wake();
    return new Promise((resolve) => this.#idleWaiters.push(resolve));
  }

  /** Abandons all jobs. They are delivered again when their locks end. */
  stop(): void {
    this.#isStopped = true;
    for (const [job, hold] of this.#running) hold.end(job);
    this.wake();
  }

  #step(): void {
    this.#isAwake = false;
    if (!this.#isStopped) {
      if (this.#intake === "ready") this.#beginTake();
      for (const [endpoint, outbox] of this.#outboxes) this.#beginAcknowledgements(endpoint, outbox);
    }
    if (this.#isStopped || this.#isIdle()) for (const resolve of this.#idleWaiters.splice(0)) resolve();
  }

  #isIdle(): boolean {
    const isSettled = [...this.#outboxes.values()].every((outbox) => outbox.size === 0);
    return this.#intake !== "taking" && this.#running.size === 0 && isSettled;
  }

  #beginTake(): void {
    // If such a job crashes the process, it must not use up the attempts of others.
    for (const job of this.#running.keys()) if (job.isolate) return;
    const endpoint = this.#api.cluster.current;
    const outbox = this.#outbox(endpoint);
    const entries = outbox.next();
    // A job keeps its slot until its acknowledgement is sent, unless its node has failed.
    const free = this.#runner.slots() - this.#running.size - (outbox.size - entries.length);
    if (free > 0) void this.#take(endpoint, entries, Math.min(free, JOBS_MAX));
  }

  #beginAcknowledgements(endpoint: Endpoint, outbox: Outbox): void {
    const entries = outbox.next();
    // The outbox gets the error.
    if (entries.length > 0) this.#send(endpoint, entries, 0).catch(() => {});
  }

  async #take(endpoint: Endpoint, entries: Entry[], max: number): Promise<void> {
    this.#intake = "taking";
    try {
      const { jobs, failure } = await this.#send(endpoint, entries, max);
      if (failure) throw failure;
      this.#failedTakes = 0;
      if (!this.#isStopped) this.#onJobs(endpoint, jobs);
    } catch (error) {
      this.#intake = "pausing";
      this.#api.cluster.leave(endpoint);
      this.#runner.onError(error as RequestError);
      this.wake();
      await this.#api.cluster.pause(pauseMs(++this.#failedTakes));
    }
    this.#intake = "ready";
    this.wake();
  }

  async #send(endpoint: Endpoint, entries: Entry[], max: number): Promise<Taken> {
    const acknowledge = entries.map((entry) => entry.acknowledgement);
    const waitMs = this.#isDrained && entries.length === 0 ? POLL_MS : 0;
    const taken = take(this.#api, endpoint, { acknowledge, max, waitMs });
    if (entries.length > 0) void this.#settle(this.#outbox(endpoint), entries, taken);
    return taken;
  }

  async #settle(outbox: Outbox, entries: Entry[], taken: Promise<Taken>): Promise<void> {
    outbox.isBusy = true;
    const { errors } = await taken.catch((error: RequestError) => ({ errors: entries.map(() => error) }));
    outbox.settle(errors);
    if (outbox.failures > 0) await this.#api.cluster.pause(pauseMs(outbox.failures));
    outbox.isBusy = false;
    this.wake();
  }

  #onJobs(endpoint: Endpoint, jobs: wire.TakenJob[]): void {
    if (jobs.length === 0 && !this.#isDrained) this.#runner.onDrained();
    this.#isDrained = jobs.length === 0;
    if (this.#isDrained) return;
    const hold = new Hold(this.#api, endpoint, jobs, (error) => this.#runner.onError(error));
    for (const job of jobs) this.#running.set(job, hold);
    for (const job of jobs) void this.#run(job, hold, this.#outbox(endpoint));
  }

  async #run(job: wire.TakenJob, hold: Hold, outbox: Outbox): Promise<void> {
    const { verdict, onConfirmed } = await this.#runner.run(job);
    const settle = (cause?: RequestError) => {
      if (!cause) return onConfirmed();
      const message = `the end of job ${job.id} is not confirmed, so it may run again: ${cause.message}`;
      this.#runner.onError(new Error(message, { cause }));
    };
    this.#running.delete(job);
    outbox.push({ acknowledgement: { receipt: job.receipt, ...verdict }, until: hold.end(job), settle });
    this.wake();
  }

  #outbox(endpoint: Endpoint): Outbox {
    const outbox = this.#outboxes.get(endpoint) ?? new Outbox();
    this.#outboxes.set(endpoint, outbox);
    return outbox;
  }
}
