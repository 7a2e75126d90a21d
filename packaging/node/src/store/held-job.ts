// A job that a worker holds: recalls its past, stores its notes, and words the verdict on it.

import { toError } from "../errors.js";
import type * as wire from "../wire.js";
import { changesBetween } from "./changes.js";
import { dataOf, type Job, jobOfRecord, restore } from "./job.js";
import { type Ending, encodeEnding, encodeInterim, endingOf, type Interim, interimOf } from "./notes.js";
import { type KeepJobs, keepOf, type Label, labelOf } from "./options.js";
import { Schedulers } from "./schedulers.js";
import type { Store } from "./store.js";
import { unsupported } from "./unsupported.js";

const DELAY_MS_MAX = 30 * 24 * 3600 * 1000;

interface Conclusion {
  verdict: wire.Verdict;
  /** 0 if the job runs again. */
  finishedOn: number;
}

export class HeldJob {
  readonly job: Job;
  readonly taken: wire.TakenJob;
  /** Missing if another kind of producer has added the job. The queue's attempts and backoff apply then. */
  readonly label: Label | undefined;
  /** True if the previous delivery has ended with its lock. */
  hasStalled = false;
  readonly #store: Store;
  readonly #report: (error: Error) => void;
  #interim: Partial<Interim> = {};
  #noting: Promise<unknown> = Promise.resolve();

  constructor(store: Store, taken: wire.TakenJob, report: (error: Error) => void) {
    this.#store = store;
    this.#report = report;
    this.taken = taken;
    this.label = labelOf(taken.headers);
    this.job = jobOfRecord(taken, taken);
    if (!this.label) this.job.opts.attempts = taken.attempts_max;
  }

  /** Only a new stall counts against the limit, so that a job which has failed for its stalls can be retried. */
  hasStalledBeyond(maxStalledCount: number): boolean {
    return this.hasStalled && this.job.stalledCounter > maxStalledCount;
  }

  /** Brings `job` up to date. Resolves with a verdict if it must not run now. Never rejects. */
  async begin(workerName: string | undefined): Promise<wire.Verdict | undefined> {
    try {
      if (this.label?.repeat && (await new Schedulers(this.#store).isSurplus(this.taken, this.#report))) {
        return { verdict: "accept", result: encodeEnding(this.#ending({ isSkipped: true, keep: { count: 0 } })) };
      }
      // A first delivery has no past, and so needs no request.
      this.#recall(this.taken.attempt > 1 ? await this.#store.at(this.taken) : undefined);
    } catch (error) {
      this.#report(toError(error));
      return { verdict: "defer", delay_ms: 1000 };
    }
    Object.assign(this.job, { processedOn: Date.now(), processedBy: workerName, delay: 0 });
    return undefined;
  }

  updateProgress(progress: unknown): Promise<void> {
    return this.#note({ progress }, "updateProgress");
  }

  updateData(data: unknown): Promise<void> {
    // The original is parsed again, because the processor may have changed `job.data` in place.
    const changes = changesBetween(dataOf(this.taken), JSON.parse(JSON.stringify(data) ?? "{}"));
    return this.#note({ changes }, "updateData");
  }

  /** Resolves once no note is on its way. A verdict must not overtake one. */
  noted(): Promise<unknown> {
    return this.#noting;
  }

  /** Throws if `result` is not fit for JSON. The job's own rule outranks `workerKeep`. */
  completion(result: unknown, workerKeep: KeepJobs | undefined): Conclusion {
    const keep = keepOf(this.job.opts.removeOnComplete) ?? workerKeep;
    const end = { attemptsMade: this.job.attemptsMade + 1, finishedOn: Date.now(), returnvalue: result };
    const ending = this.#ending(end);
    ending.keep = keep;
    return { verdict: { verdict: "accept", result: encodeEnding(ending) }, finishedOn: end.finishedOn };
  }

  /** The next attempt follows after `pause` milliseconds; -1 means none. */
  failure(cause: Pick<Ending, "failedReason" | "stacktrace">, pause: number, workerKeep?: KeepJobs): Conclusion {
    const { opts } = this.job;
    const failed = { ...cause, attemptsMade: this.job.attemptsMade + 1 };
    if (pause === -1 || this.taken.attempt >= this.taken.attempts_max) {
      const end = { ...failed, finishedOn: Date.now() };
      const keep = keepOf(opts.removeOnFail) ?? workerKeep;
      const isExhausted = end.attemptsMade >= (opts.attempts ?? 0) || undefined;
      const reason = encodeEnding(this.#ending({ ...end, keep, isExhausted }));
      return { verdict: { verdict: "reject", reason, keep: encodeKeep(keep) }, finishedOn: end.finishedOn };
    }

    const delay = this.label && Math.min(Math.max(0, Math.round(pause) || 0), DELAY_MS_MAX);
    const reason = encodeEnding(this.#ending({ ...failed, delay }));
    return { verdict: { verdict: "release", reason, delay_ms: this.#pause(delay) }, finishedOn: 0 };
  }

  /** The first time it is a release, after which the node's count of deliveries tells that the job has a past. */
  async postponement(until: number): Promise<wire.Verdict> {
    const delay = Math.max(0, Math.ceil(until - Date.now()));
    if (this.label && this.taken.attempt === 1) {
      return { verdict: "release", reason: encodeEnding(this.#ending({ delay })), delay_ms: this.#pause(delay) };
    }
    await this.#note({ delay }, "moveToDelayed").catch(this.#report);
    return { verdict: "defer", delay_ms: this.#pause(delay) };
  }

  /** A job that comes again without any pause would pass those of a better priority. */
  #pause(ms: number | undefined): number | undefined {
    return ms === 0 && this.job.priority > 0 ? 1 : ms;
  }

  async #note(change: Pick<Interim, "progress" | "changes" | "delay">, method: string): Promise<void> {
    const { id: jobId, attemptsStarted } = this.job;
    const reports = (this.#interim.reports ?? 0) + ("progress" in change ? 1 : 0);
    const interim = { ...this.#interim, ...change, jobId, attemptsStarted, reports };
    const body = JSON.stringify({ progress: encodeInterim(interim, method) });
    this.#interim = interim;

    // A processor need not wait for one report before the next, and the last must win.
    const path = `/api/v1/receipts/${this.taken.receipt}/renew`;
    const noting = this.#noting.then(() => this.#store.api.cluster.send({ method: "POST", path, body }));
    this.#noting = noting.catch(() => {});
    await noting;
  }

  #recall(status: wire.Job | undefined): void {
    const { job, label } = this;
    const none = { attemptsMade: 0, attemptsStarted: 0, stalledCounter: 0, delivery: 0 };
    const past = status && (status.reason || !label) ? endingOf(status) : (label?.past ?? none);
    this.#interim = status ? interimOf(status) : {};
    restore(job, past, this.#interim);

    const stalls = Math.max(0, this.taken.attempt - 1 - past.delivery);
    job.stalledCounter += stalls;
    job.attemptsStarted = Math.max(job.attemptsStarted, past.attemptsStarted + stalls) + 1;
    this.hasStalled = stalls > 0;
  }

  #ending(change: Partial<Ending>): Ending {
    const { job } = this;
    // A person who looks at the job sees the beginning. Spreading these fields would be a busy worker's largest cost.
    const ending: Ending = {
      failedReason: job.failedReason,
      returnvalue: undefined,
      jobId: job.id,
      attemptsMade: job.attemptsMade,
      attemptsStarted: job.attemptsStarted,
      stalledCounter: job.stalledCounter,
      delivery: this.taken.attempt,
      processedOn: job.processedOn,
      processedBy: job.processedBy,
      stacktrace: job.stacktrace.length > 0 ? job.stacktrace : undefined,
    };
    return Object.assign(ending, change);
  }
}

function encodeKeep({ count = -1, age = -1 }: KeepJobs = {}): wire.Verdict["keep"] {
  const whole = (value: number, max: number) => (value >= 0 && value <= max ? Math.floor(value) : undefined);
  const keep = { count: whole(count ?? -1, 2 ** 31 - 1), age_ms: whole((age ?? -1) * 1000, Number.MAX_SAFE_INTEGER) };
  return keep.count === undefined && keep.age_ms === undefined ? undefined : keep;
}

/** Returns `until`, or throws if a job cannot be put off for so long. */
export function checkPutOff(until: number): number {
  if (until - Date.now() <= DELAY_MS_MAX) return until;
  throw unsupported(`moveToDelayed(${until})`, "a delay has up to 30 days");
}
