// Decides which requests a worker sends: it trades finished jobs for new ones.
//
// One take is in flight at a time, for no more jobs than there are free slots. It carries the acknowledgements, so a busy
// worker needs one request for a whole round of jobs. Those that cannot travel with a take, because a long poll is
// waiting, go by themselves.
//
// A take without a response may hold jobs. The next one repeats its id, and so gets them. A worker that wants no more
// jobs repeats it too, and gives them back.

import { randomUUID } from "node:crypto";

import { pauseMs } from "./cluster.js";
import type { Endpoint } from "./endpoint.js";
import type { RequestError } from "./errors.js";
import { Hold } from "./hold.js";
import { type Entry, Outbox } from "./outbox.js";
import { JOBS_MAX, type Taken, type Taker } from "./take.js";
import type * as wire from "./wire.js";

/** The tries at each node to learn the jobs of a lost take, before a worker pauses or closes without them. */
const RECALLS_MAX = 3;

/** The end of one attempt. */
export interface Outcome {
  verdict: wire.Verdict;
  /** Called once the verdict is on disk. */
  onConfirmed(): void;
  /** Called instead if that is in doubt. By default the runner gets the error. */
  onUnconfirmed?(error: Error): void;
}

export const GIVEN_BACK: Outcome = { verdict: { verdict: "defer" }, onConfirmed() {} };

/** The worker, as its exchange sees it. No method throws or rejects. */
export interface Runner {
  /** The most jobs that may run now. */
  slots(): number;
  /** Resolves with nothing to leave the job to its lock. */
  run(job: wire.TakenJob): Promise<Outcome | undefined>;
  /** A take for jobs begins. Returns the milliseconds for which it waits, if it `mayWait`. */
  onTaking(mayWait: boolean): number;
  /** That take has ended, and its jobs have begun. The `count` is missing if it has failed. */
  onTaken(count: number | undefined): void;
  onError(error: Error): void;
}

export class Exchange {
  readonly #taker: Taker;
  readonly #runner: Runner;
  readonly #running = new Map<wire.TakenJob, Hold>();
  readonly #outbox = new Outbox();
  readonly #idleWaiters: (() => void)[] = [];
  #intake: "ready" | "taking" | "pausing" = "ready";
  /** The take that is waiting for a job. */
  #poll: { max: number; hangUp: AbortController } | undefined;
  /** The take that may hold jobs which the worker has not seen. */
  #lost: { id: string; recalls: number } | undefined;
  #failedTakes = 0;
  #isAwake = false;
  #isStopped = false;

  constructor(taker: Taker, runner: Runner) {
    this.#taker = taker;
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

  /** False once the lock on a running job is lost. */
  holds(job: wire.TakenJob): boolean {
    return this.#running.get(job)?.has(job) ?? false;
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
      if (this.#poll && this.#poll.max > this.#runner.slots() - this.#running.size) this.#poll.hangUp.abort();
      if (this.#intake === "ready") this.#beginTake();
      this.#beginAcknowledgements();
    }
    if (this.#isStopped || this.#isIdle()) for (const resolve of this.#idleWaiters.splice(0)) resolve();
  }

  #isIdle(): boolean {
    return this.#intake !== "taking" && !this.#lost && this.#running.size === 0 && this.#outbox.size === 0;
  }

  #beginTake(): void {
    // If such a job crashes the process, it must not use up the attempts of others.
    for (const job of this.#running.keys()) if (job.isolate) return;
    const entries = this.#outbox.next();
    // A job keeps its slot until its acknowledgement is sent.
    const free = this.#runner.slots() - this.#running.size - (this.#outbox.size - entries.length);
    if (free > 0) void this.#take(entries, Math.min(free, JOBS_MAX));
    else if (this.#lost && this.#runner.slots() <= this.#running.size) this.#recall(this.#lost);
  }

  #recall(lost: { recalls: number }): void {
    if (lost.recalls++ >= RECALLS_MAX * this.#taker.cluster.size) this.#lost = undefined;
    else void this.#take([], 0);
  }

  #beginAcknowledgements(): void {
    const acknowledge = this.#outbox.next().map((entry) => entry.acknowledgement);
    if (acknowledge.length === 0) return;
    void this.#settle(this.#taker.acknowledge(acknowledge));
  }

  async #take(entries: Entry[], max: number): Promise<void> {
    const endpoint = this.#taker.cluster.current;
    const id = this.#lost?.id ?? randomUUID();
    const waitMs = max > 0 ? this.#runner.onTaking(entries.length === 0) : 0;
    const hangUp = waitMs > 0 ? new AbortController() : undefined;
    this.#intake = "taking";
    this.#poll = hangUp && { max, hangUp };
    const acknowledge = entries.map((entry) => entry.acknowledgement);
    const request = { acknowledge, max, id, wait: hangUp && { ms: waitMs, signal: hangUp.signal } };
    const taking = this.#taker.take(endpoint, request).finally(() => {
      this.#poll = undefined;
    });
    if (entries.length > 0) {
      const errors = taking.then(({ errors }) => errors).catch((error: RequestError) => entries.map(() => error));
      void this.#settle(errors);
    }

    try {
      const taken = await taking;
      if (taken.failure) throw taken.failure;
      this.#failedTakes = 0;
      this.#lost = undefined;
      if (!this.#isStopped) this.#onJobs(taken, max);
      if (!this.#isStopped && max > 0) this.#runner.onTaken(taken.jobs.length);
    } catch (thrown) {
      const error = thrown as RequestError;
      if (error.retriable && error.code !== "ECONNREFUSED") this.#lost ??= { id, recalls: 0 };
      if (max > 0) this.#runner.onTaken(undefined);
      if (!hangUp?.signal.aborted) await this.#onFailure(endpoint, error);
    }
    this.#intake = "ready";
    this.wake();
  }

  async #onFailure(endpoint: Endpoint, error: RequestError): Promise<void> {
    this.#intake = "pausing";
    this.#taker.cluster.leave(endpoint);
    this.#runner.onError(error);
    this.wake();
    await this.#taker.cluster.pause(pauseMs(++this.#failedTakes));
  }

  async #settle(errors: Promise<Taken["errors"]>): Promise<void> {
    const outbox = this.#outbox;
    outbox.isBusy = true;
    outbox.settle(await errors);
    if (outbox.failures > 0) await this.#taker.cluster.pause(pauseMs(outbox.failures));
    outbox.isBusy = false;
    this.wake();
  }

  #onJobs({ jobs }: Taken, max: number): void {
    if (jobs.length === 0) return;
    const hold = new Hold(this.#taker, jobs, (error) => this.#runner.onError(error));
    for (const job of jobs) this.#running.set(job, hold);
    // A repeat returns all jobs of its take, even if the worker has fewer slots by now.
    for (const [index, job] of jobs.entries()) {
      void this.#finish(job, index < max ? this.#runner.run(job) : GIVEN_BACK, hold);
    }
  }

  async #finish(job: wire.TakenJob, running: Outcome | Promise<Outcome | undefined>, hold: Hold) {
    const outcome = await running;
    const until = hold.end(job);
    this.#running.delete(job);
    this.wake();
    if (!outcome) return;

    const { verdict, onConfirmed, onUnconfirmed = (error) => this.#runner.onError(error) } = outcome;
    const settle = (cause?: RequestError) => {
      if (!cause) return onConfirmed();
      onUnconfirmed(
        new Error(`the end of job ${job.id} is not confirmed, so it may run again: ${cause.message}`, { cause }),
      );
    };
    this.#outbox.push({ acknowledgement: { receipt: job.receipt, ...verdict }, until, settle });
  }
}
