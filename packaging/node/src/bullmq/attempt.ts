// One delivery of a job: runs the processor, and decides the verdict as BullMQ would.

import { toError, UnrecoverableError, unless } from "../errors.js";
import type { Outcome } from "../exchange.js";
import type { Untyped } from "../job.js";
import { scheduleRoute } from "../scheduler.js";
import type * as wire from "../wire.js";
import { changesBetween } from "./changes.js";
import { type Delivery, dataOf, deliveries, type Job, jobOfRecord, restore } from "./job.js";
import { type Ending, encodeEnding, encodeInterim, endingOf, type Interim, interimOf, STALLED } from "./notes.js";
import { type BackoffOptions, type KeepJobs, keepOf, type Label, labelOf } from "./options.js";
import { jobKey, tickOf } from "./schedulers.js";
import type { Store } from "./store.js";
import { unsupported } from "./unsupported.js";

const DELAY_MS_MAX = 30 * 24 * 3600 * 1000;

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
  readonly #taken: wire.TakenJob;
  /** Missing if another kind of producer has added the job. The queue's attempts and backoff apply then. */
  readonly #label: Label | undefined;
  readonly #job: Job;
  #interim: Partial<Interim> = {};
  #noting: Promise<unknown> = Promise.resolve();
  #putOffUntil: number | undefined;

  constructor(context: Context, taken: wire.TakenJob) {
    this.#context = context;
    this.#taken = taken;
    this.#label = labelOf(taken.headers);
    this.#job = jobOfRecord(context.store, taken, taken);
    if (!this.#label) this.#job.opts.attempts = taken.attempts_max;
  }

  /** Never rejects. */
  async run(): Promise<Outcome> {
    const [job, context] = [this.#job, this.#context];
    try {
      if (await this.#isSurplusTick()) return this.#skip();
      // A first delivery has no past, and so needs no request.
      this.#recall(this.#taken.attempt > 1 ? await context.store.at(this.#taken) : undefined);
    } catch (error) {
      context.report(toError(error));
      return { verdict: { verdict: "defer", delay_ms: 1000 }, onConfirmed() {} };
    }
    if (job.stalledCounter > context.maxStalledCount) return this.#fail(new Error(STALLED), true);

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

  async note(change: Pick<Interim, "progress" | "changes" | "delay">, method: string): Promise<void> {
    const { id: jobId, attemptsStarted } = this.#job;
    const reports = (this.#interim.reports ?? 0) + ("progress" in change ? 1 : 0);
    const interim = { ...this.#interim, ...change, jobId, attemptsStarted, reports };
    const body = JSON.stringify({ progress: encodeInterim(interim, method) });
    this.#interim = interim;
    const path = `/api/v1/receipts/${this.#taken.receipt}/renew`;
    // A processor need not wait for one report before the next, and the last must win.
    const noting = this.#noting.then(() => this.#context.store.api.cluster.send({ method: "POST", path, body }));
    this.#noting = noting.catch(() => {});
    await noting;
    if ("progress" in change) this.#context.notify("progress", this.#job, change.progress);
  }

  updateData(data: unknown): Promise<void> {
    // The original is parsed again, because the processor may have changed `job.data` in place.
    const changes = changesBetween(dataOf(this.#taken), JSON.parse(JSON.stringify(data) ?? "{}"));
    return this.note({ changes }, "updateData");
  }

  putOff(until: number): void {
    if (!(until - Date.now() <= DELAY_MS_MAX))
      throw unsupported(`moveToDelayed(${until})`, "a delay has up to 30 days");
    this.#putOffUntil = until;
  }

  async #process(): Promise<unknown> {
    try {
      return await this.#context.process(this.#job, this.#taken.receipt);
    } finally {
      deliveries.delete(this.#job);
      await this.#noting;
    }
  }

  #recall(status: wire.Job | undefined): void {
    const [job, { attempt, receipt }] = [this.#job, this.#taken];
    const none = { attemptsMade: 0, attemptsStarted: 0, stalledCounter: 0, delivery: 0 };
    const past = status && (status.reason || !this.#label) ? endingOf(status) : (this.#label?.past ?? none);
    this.#interim = status ? interimOf(status) : {};
    restore(job, past, this.#interim);

    const stalls = Math.max(0, attempt - 1 - past.delivery);
    job.stalledCounter += stalls;
    job.attemptsStarted = Math.max(job.attemptsStarted, past.attemptsStarted + stalls) + 1;
    Object.assign(job, { processedOn: Date.now(), processedBy: this.#context.name, token: receipt, delay: 0 });
    if (stalls > 0) this.#context.notify("stalled", job.id, "active");
  }

  /** A schedule has no dates, so a worker keeps them. It also deletes the schedule after its end. */
  async #isSurplusTick(): Promise<boolean> {
    if (!this.#label?.repeat || this.#label.past) return false;
    const { key, endDate = Infinity } = this.#label.repeat;
    const { due, isEarly } = tickOf(this.#taken.headers);
    if (due > endDate) await this.#deleteIfEnded(key, due).catch(this.#context.report);
    if (due > endDate || (isEarly && Date.now() < due)) return true;
    // A schedule does not know the job that `upsertJobScheduler` has added, so one of its own may wait behind that.
    const mayHaveSuccessor = (isEarly || Number.isNaN(due)) && this.#taken.attempt === 1;
    return mayHaveSuccessor && (await this.#hasDueSuccessor(key, endDate));
  }

  async #hasDueSuccessor(key: string, endDate: number): Promise<boolean> {
    const last = await this.#context.store.search(jobKey(key));
    if (!last || last.id === this.#taken.id || !["waiting", "active"].includes(last.state)) return false;
    return tickOf(last.record?.headers ?? []).due <= Math.min(endDate, Date.now());
  }

  async #deleteIfEnded(key: string, due: number): Promise<void> {
    const schedule = await this.#context.store.schedule(key);
    if (!((labelOf(schedule?.headers)?.repeat?.endDate ?? Infinity) < due)) return;
    await unless([404], this.#context.store.api.call("DELETE", scheduleRoute(key)));
  }

  #skip(): Outcome {
    const result = this.#ending({ isSkipped: true, keep: { count: 0 } });
    return { verdict: { verdict: "accept", result }, onConfirmed() {} };
  }

  /** Throws if `result` is not fit for JSON. */
  #complete(result: unknown): Outcome {
    const job = this.#job;
    const keep = keepOf("removeOnComplete", job.opts.removeOnComplete) ?? this.#context.removeOnComplete;
    const end = { attemptsMade: job.attemptsMade + 1, finishedOn: Date.now(), returnvalue: result };
    const onConfirmed = () => {
      Object.assign(job, end);
      this.#context.notify("completed", job, result, "active");
    };
    return { verdict: { verdict: "accept", result: this.#ending({ ...end, keep }) }, onConfirmed };
  }

  async #fail(error: Error, isFinal: boolean): Promise<Outcome> {
    const job = this.#job;
    const attemptsMade = job.attemptsMade + 1;
    const isExhausted = attemptsMade >= (job.opts.attempts ?? 0);
    const isLast = isFinal || isExhausted || this.#taken.attempt >= this.#taken.attempts_max;
    const pause = isLast ? -1 : await this.#backoff(attemptsMade, error);

    const traces = [...job.stacktrace, ...(error.stack ? [error.stack] : [])];
    const stacktrace = traces.slice(Math.max(0, traces.length - (job.opts.stackTraceLimit ?? Infinity)));
    const end = { attemptsMade, failedReason: String(error.message), stacktrace };
    const final = pause === -1 ? { finishedOn: Date.now() } : undefined;
    const keep = final && (keepOf("removeOnFail", job.opts.removeOnFail) ?? this.#context.removeOnFail);
    const delay = final ? undefined : pause;
    const reason = this.#ending({ ...end, ...final, delay, keep, isExhausted: isExhausted || undefined });
    const onConfirmed = () => {
      Object.assign(job, end, final, { delay: delay ?? 0 });
      this.#context.notify("failed", job, error, "active");
    };
    const verdict: wire.Verdict = final
      ? { verdict: "reject", reason }
      : { verdict: "release", reason, delay_ms: pause };
    return { verdict, onConfirmed };
  }

  /** The pause before the next attempt; -1 for no attempt, and `undefined` for the queue's own backoff. */
  async #backoff(attemptsMade: number, error: Error): Promise<number | undefined> {
    if (!this.#label) return undefined;
    const { type = "fixed", delay = 0, jitter = 0 } = (this.#job.opts.backoff ?? {}) as Partial<BackoffOptions>;
    const { backoffStrategy } = this.#context;
    try {
      let pause = delay * (type === "exponential" ? 2 ** (attemptsMade - 1) : 1) * (1 - jitter * Math.random());
      if (type !== "fixed" && type !== "exponential") {
        if (!backoffStrategy)
          throw new Error(`Unknown backoff strategy ${type}: give the worker settings.backoffStrategy`);
        pause = await backoffStrategy(attemptsMade, type, error, this.#job);
      }
      return pause === -1 ? -1 : Math.min(Math.max(0, Math.round(pause) || 0), DELAY_MS_MAX);
    } catch (thrown) {
      this.#context.report(toError(thrown));
      return -1;
    }
  }

  /** The first time it is a release, after which the node's count of deliveries tells that the job has a past. */
  async #putOff(until: number): Promise<Outcome> {
    const isFirst = this.#label !== undefined && this.#taken.attempt === 1;
    const delay = Math.max(0, Math.ceil(until - Date.now()));
    if (!isFirst) await this.note({ delay }, "moveToDelayed").catch((error) => this.#context.report(error));
    const verdict: wire.Verdict = isFirst
      ? { verdict: "release", reason: this.#ending({ delay }) }
      : { verdict: "defer" };
    return { verdict: { ...verdict, delay_ms: delay }, onConfirmed() {} };
  }

  #ending(change: Partial<Ending>): string {
    const { id, attemptsMade, attemptsStarted, stalledCounter, processedOn, processedBy, failedReason } = this.#job;
    const stacktrace = this.#job.stacktrace.length > 0 ? this.#job.stacktrace : undefined;
    const counts = { attemptsMade, attemptsStarted, stalledCounter, delivery: this.#taken.attempt };
    // A person who looks at the job sees the beginning.
    const first = { failedReason, returnvalue: undefined };
    return encodeEnding({ ...first, jobId: id, ...counts, processedOn, processedBy, stacktrace, ...change });
  }
}
