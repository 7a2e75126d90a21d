// The whole backend. This layer has the operations of workers: they get jobs, update them and end them.

import type { IQueueBackend, JobJson, MoveToDelayedOpts, RetryJobOpts, StreamReadRaw } from "bullmq";
import { hasStatus } from "../errors.js";
import { checkPutOff } from "../store/held-job.js";
import { STALLED } from "../store/notes.js";
import { unsupported } from "../store/unsupported.js";
import type * as wire from "../wire.js";
import { Jobs } from "./jobs.js";
import { jsonOf, lockMismatch, missingLock, notInState } from "./json.js";
import type { Lease } from "./lease.js";

/** A job with its id, the milliseconds of a rate limit, and the time at which to look again. */
type Next = [job: JobJson | null, id: string | null, limitMs: number, lookAt: number];

/** A time in the past. It makes the worker start a job at once, and not after it has filled all its slots. */
const AT_ONCE = 1;

/** The tokens that a worker gives its processor, unlike those that an application gives `getNextJob`. */
const PROCESSOR_TOKEN = /^[\da-f-]{36}:\d+$/;

/** With it BullMQ moves a job whoever has its lock. */
const ANY_TOKEN = "0";

type Failure = Record<string, string | undefined>;

export class Backend extends Jobs implements IQueueBackend {
  /** The jobs that this worker has got after a stall, and has yet to report. */
  readonly #stalled = new Set<string>();

  async moveToActive(token: string): Promise<Next> {
    const { intake } = this.#worker();
    intake.settle(token);
    for (;;) {
      const supply = this.limitLeft() > 0 ? "none" : await intake.demand();
      // A worker that pauses or closes drops this error. An empty result would make it emit `drained`.
      if (supply === "interrupted") throw new Error("the worker has stopped taking jobs");
      const next = await this.#fetch(token, supply === "none");
      if (next) return next[0] ? [next[0], next[1], 0, AT_ONCE] : next;
    }
  }

  async waitForJob(seconds: number): Promise<{ member: string; score: number } | null> {
    const supply = await this.#worker().intake.demand(seconds * 1000);
    // The score is the time at which the worker asks for the job.
    return supply === "interrupted" ? { member: "", score: Infinity } : null;
  }

  async disconnectBlocking(): Promise<void> {
    this.worker?.intake.interrupt();
  }

  /** The next demand begins a take. */
  async reconnectBlocking(): Promise<void> {}

  async moveToCompleted(
    { id = "" }: { id?: string },
    result: unknown,
    _keep: unknown,
    token: string,
    fetchNext: boolean,
  ) {
    const lease = this.#lease(id, token) ?? (await this.#refuse(id, token, "moveToFinished"));
    const { verdict, finishedOn } = lease.held.completion(result, this.worker?.settings.removeOnComplete);
    return { result: await this.#end(lease, verdict, fetchNext, "moveToFinished"), finishedOn };
  }

  async moveToFailed(
    { id = "" }: { id?: string },
    failedReason: string,
    _keep: unknown,
    token: string,
    fetchNext: boolean,
    fields: Failure = {},
  ) {
    const lease = this.#lease(id, token) ?? (await this.#refuse(id, token, "moveToFinished"));
    const { verdict, finishedOn } = this.#failure(lease, { ...fields, failedReason }, -1);
    return { result: await this.#end(lease, verdict, fetchNext, "moveToFinished"), finishedOn };
  }

  async retryJob(jobId: string, _lifo: boolean, token = ANY_TOKEN, options: RetryJobOpts = {}): Promise<void> {
    const lease = this.#lease(jobId, token) ?? (await this.#refuse(jobId, token, "retryJob"));
    await this.#end(lease, this.#failure(lease, options.fieldsToUpdate, 0).verdict, false, "retryJob");
  }

  /** BullMQ calls it for the backoff of a failed attempt, and with `skipAttempt` for `job.moveToDelayed`. */
  async moveToDelayed(jobId: string, now: number, delay: number, token = ANY_TOKEN, options: MoveToDelayedOpts = {}) {
    const lease = this.#lease(jobId, token) ?? (await this.#refuse(jobId, token, "moveToDelayed"));
    if (!options.skipAttempt) {
      const { verdict } = this.#failure(lease, options.fieldsToUpdate, Math.max(0, delay));
      const next = await this.#end(lease, verdict, options.fetchNext ?? false, "moveToDelayed");
      return next?.[0] || next?.[2] ? next : [];
    }

    return this.#putOff(lease, checkPutOff(now + delay), "moveToDelayed");
  }

  async moveJobFromActiveToWait(jobId: string, token = ANY_TOKEN): Promise<number> {
    const lease = this.#lease(jobId, token) ?? (await this.#refuse(jobId, token, "moveJobFromActiveToWait"));
    await this.#putOff(lease, 0, "moveJobFromActiveToWait");
    return this.limitLeft();
  }

  /** The queue's leader ends the locks, so this only reports. */
  async moveStalledJobsToWait(): Promise<string[]> {
    const ids = [...this.#stalled];
    this.#stalled.clear();
    return ids;
  }

  async extendLock(jobId: string, token: string, duration: number): Promise<number> {
    return Number(this.#lease(jobId, token)?.extend(duration) ?? false);
  }

  async extendLocks(jobIds: string[], tokens: string[], duration: number): Promise<string[]> {
    return jobIds.filter((jobId, index) => !this.#lease(jobId, tokens[index] ?? "")?.extend(duration));
  }

  async updateProgress(jobId: string, progress: unknown): Promise<void> {
    const lease = this.#notedLease(jobId) ?? (await this.#refuseNote(jobId, "updateProgress"));
    await lease.held.updateProgress(progress);
  }

  async updateData({ id = "" }: { id?: string }, data: unknown): Promise<void> {
    const lease = this.#notedLease(id) ?? (await this.#refuseNote(id, "updateData"));
    await lease.held.updateData(data);
  }

  async readEvents(): Promise<StreamReadRaw> {
    if (!this.events) throw unsupported("readEvents outside QueueEvents", "create one");
    return [[this.toKey("events"), await this.events.read()]];
  }

  #worker() {
    if (!this.worker) throw unsupported("taking jobs outside a Worker", "create one");
    return this.worker;
  }

  /** Resolves with nothing if the queue may have a job that was not taken yet. */
  async #fetch(token: string, isEmpty: boolean): Promise<Next | undefined> {
    const { intake, settings } = this.#worker();
    const limitMs = this.limitLeft();
    const held = limitMs > 0 ? undefined : (await intake.fetch(token))?.held;
    if (!held) return isEmpty || limitMs > 0 ? [null, null, limitMs, 0] : undefined;

    const json = jsonOf(held.job);
    if (held.hasStalled && !this.owner.options.skipStalledCheck) this.#stalled.add(json.id);
    if (held.hasStalledBeyond(settings.maxStalledCount)) json.deferredFailure = STALLED;
    return [json, json.id, 0, 0];
  }

  /** Resolves once the verdict is on disk. The demand comes first, so that the same request takes the next job. */
  async #end(lease: Lease, verdict: wire.Verdict | Promise<wire.Verdict>, fetchNext: boolean, command: string) {
    const supply = fetchNext ? this.worker?.intake.demand() : undefined;
    try {
      await lease.end(verdict);
    } catch (error) {
      throw hasStatus((error as Error).cause, 409) ? missingLock(lease.jobId, command) : error;
    }
    if (!supply || (await supply) === "interrupted") return undefined;
    return this.#fetch(lease.token ?? ANY_TOKEN, (await supply) === "none");
  }

  /** A processor may still update a job that it has put off. */
  async #putOff(lease: Lease, until: number, command: string): Promise<void> {
    if (PROCESSOR_TOKEN.test(lease.token ?? "")) lease.postpone(until);
    else await this.#end(lease, lease.held.postponement(until), false, command);
  }

  #failure({ held }: Lease, { failedReason, stacktrace }: Failure = {}, pause: number) {
    const cause = { failedReason: String(failedReason ?? ""), stacktrace: JSON.parse(stacktrace ?? "[]") };
    return held.failure(cause, pause, this.worker?.settings.removeOnFail);
  }

  #leases(jobId: string): Lease[] {
    return this.owner.local.leases(this.store.api.topic, jobId).filter(({ token }) => token !== undefined);
  }

  #lease(jobId: string, token = ANY_TOKEN): Lease | undefined {
    return this.#leases(jobId).find((lease) => lease.isOpen && (token === ANY_TOKEN || token === lease.token));
  }

  #notedLease(jobId: string): Lease | undefined {
    return this.#leases(jobId).find((lease) => lease.takesNotes);
  }

  /** Throws BullMQ's error for a job that `token` does not hold. */
  async #refuse(jobId: string, token: string | undefined, command: string): Promise<never> {
    if (this.#lease(jobId)) throw lockMismatch(jobId, command);
    const { state } = await this.existing(jobId, command);
    throw state !== "active" && (token ?? ANY_TOKEN) === ANY_TOKEN
      ? notInState(jobId, "active", command)
      : missingLock(jobId, command);
  }

  async #refuseNote(jobId: string, method: string): Promise<never> {
    await this.existing(jobId, method);
    throw unsupported(`${method} outside the job's processor`, "only the process that holds a job changes it");
  }
}
