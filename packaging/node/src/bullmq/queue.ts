// `Queue`: adds, changes and removes jobs. `getters.ts` has the methods that read.

import type { EventEmitter } from "node:events";

import { integer } from "../check.js";
import type { Untyped } from "../job.js";
import { encodeLimiter } from "../work-loop.js";
import { BASE_OPTIONS, type QueueBaseOptions } from "./base.js";
import { Bulk } from "./bulk.js";
import type { FinishedState } from "./finished.js";
import { QueueGetters } from "./getters.js";
import { Job } from "./job.js";
import { listedLimiter } from "./limiter.js";
import { type JobType, Listing } from "./listing.js";
import { type DefaultJobOptions, encodeJob, type JobsOptions, normalize } from "./options.js";
import { type JobSchedulerJson, type JobTemplate, type RepeatOptions, Schedulers } from "./schedulers.js";
import { checkKnown, QUEUE_MEMBERS, refuse, unsupported } from "./unsupported.js";

export interface QueueOptions extends QueueBaseOptions {
  defaultJobOptions?: DefaultJobOptions;
  /** Has no effect. It sizes the stream of events in Redis. */
  streams?: { events: { maxLen: number } };
}

/** `@nestjs/bullmq` passes its own options on. */
const NEST_OPTIONS = ["name", "configKey", "processors", "forceDisconnectOnShutdown", "extraOptions"];

export class Queue<Data = Untyped, Result = Untyped, Name extends string = string> extends QueueGetters<
  Job<Data, Result, Name>
> {
  readonly opts: QueueOptions;
  readonly jobsOpts: DefaultJobOptions;
  readonly #schedulers = new Schedulers(this.store);
  readonly #bulk = new Bulk(this.store);

  constructor(name: string, options: QueueOptions = {}) {
    super(name, options);
    checkKnown("queue", options, [...BASE_OPTIONS, "defaultJobOptions", "skipMetasUpdate", "streams", ...NEST_OPTIONS]);
    this.opts = { ...options, prefix: this.store.prefix };
    this.jobsOpts = options.defaultJobOptions ?? {};
    // Invalid defaults fail here, and not at the first job.
    normalize(this.jobsOpts);
  }

  get defaultJobOptions(): JobsOptions {
    return { ...this.jobsOpts };
  }

  /** Resolves once the queue exists. Every other call waits for that too. */
  waitUntilReady(): Promise<void> {
    return this.store.api.ready();
  }

  /** Resolves once the job is on disk. A failover may add it twice, unless it has a `jobId`. */
  async add(name: Name, data: Data, opts?: JobsOptions): Promise<Job<Data, Result, Name>> {
    const [job] = await this.addBulk([{ name, data, opts }]);
    this.#emit("waiting", job);
    return job as Job<Data, Result, Name>;
  }

  /** Adds the jobs in order. If it rejects, some may have been added. */
  async addBulk(jobs: { name: Name; data: Data; opts?: JobsOptions }[]): Promise<Job<Data, Result, Name>[]> {
    const contents = jobs.map(({ name, data, opts: given }) => {
      const opts = normalize(this.jobsOpts, given);
      if (opts.group && !this.opts.orderByKey)
        throw unsupported('the job option "group"', "give the queue `orderByKey`");
      if (opts.priority && this.opts.orderByKey) throw unsupported("priority with orderByKey", "the order outranks it");
      return { name, data, label: { opts, timestamp: opts.timestamp ?? Date.now(), id: opts.jobId } };
    });
    const ids = await this.store.add(contents.map(({ name, data, label }) => encodeJob(name, data, label)));
    return contents.map((content, index) => new Job(this.store, ids[index] as string, content));
  }

  /** Resolves with 0 if the job is active, and otherwise with 1. */
  async remove(jobId: string, options: { removeChildren?: boolean } = {}): Promise<number> {
    checkKnown("remove", options, ["removeChildren"]);
    const status = await this.store.find(String(jobId));
    if (status && !(await this.store.remove(status))) return 0;
    this.#emit("removed", jobId);
    return 1;
  }

  /** Removes the waiting and the prioritized jobs, and with `delayed` those too. A scheduler keeps its next job. */
  drain(delayed = false): Promise<void> {
    return this.#bulk.drain(delayed);
  }

  /** Removes up to `limit` jobs (0 for all) that are older than `grace` milliseconds, and resolves with their ids. */
  async clean(grace: number, limit: number, type: JobType = "completed"): Promise<string[]> {
    const ids = await this.#bulk.clean(type, Date.now() - grace, limit);
    this.#emit("cleaned", ids, type);
    return ids;
  }

  /** Deletes the queue with its topic, its dead letters and its schedulers. Rejects if a job is active, unless `force`. */
  async obliterate(options: { force?: boolean; count?: number } = {}): Promise<void> {
    checkKnown("obliterate", options, ["force", "count"]);
    if (await this.#bulk.obliterate(options.force ?? false)) return;
    await this.pause();
    throw new Error("Cannot obliterate queue with active jobs");
  }

  /** Retries the jobs that have reached `state` until `timestamp`. `count` only sizes BullMQ's batches. */
  async retryJobs(options: { state?: FinishedState; timestamp?: number; count?: number } = {}): Promise<void> {
    checkKnown("retryJobs", options, ["state", "timestamp", "count"]);
    await this.#bulk.retry(options.state ?? "failed", options.timestamp ?? Infinity);
  }

  async promoteJobs(options: { count?: number } = {}): Promise<void> {
    checkKnown("promoteJobs", options, ["count"]);
    await this.#bulk.promote();
  }

  async pause(): Promise<void> {
    await this.store.api.call("POST", "/pause");
    this.#emit("paused");
  }

  async resume(): Promise<void> {
    await this.store.api.call("POST", "/resume");
    this.#emit("resumed");
  }

  /** Limits the jobs that all workers together run. */
  async setGlobalConcurrency(concurrency: number): Promise<void> {
    await this.store.setConcurrency(integer("concurrency", concurrency, 1));
  }

  async removeGlobalConcurrency(): Promise<void> {
    await this.store.setConcurrency(0);
  }

  /** Replaces the queue's rate, also that of a worker's `limiter`. */
  async setGlobalRateLimit(max: number, duration: number): Promise<void> {
    await this.store.api.configure({ rate: encodeLimiter({ max, duration }) });
  }

  /** The `limiter` of the queue's workers applies again, if they have one. */
  async removeGlobalRateLimit(): Promise<void> {
    const rate = listedLimiter(await new Listing(this.store).queue()) ?? { max: 0 as const };
    await this.store.api.configure({ rate });
  }

  /** Creates or replaces a scheduler, and resolves with its next job. */
  async upsertJobScheduler(id: string, repeat: RepeatOptions, template: JobTemplate<Data, Name> = {}) {
    if (repeat.every && { ...this.jobsOpts, ...template.opts }.priority) {
      throw unsupported("a scheduler with both every and priority", "use a pattern");
    }
    return (await this.#schedulers.upsert(id, repeat, template, this.jobsOpts)) as Job<Data, Result, Name>;
  }

  /** Resolves with false if there was none. */
  removeJobScheduler(id: string): Promise<boolean> {
    return this.#schedulers.remove(id);
  }

  getJobScheduler(id: string): Promise<JobSchedulerJson<Data> | undefined> {
    return this.#schedulers.get(id);
  }

  /** In the order of their next jobs, from the latest unless `asc`. */
  async getJobSchedulers(start = 0, end = -1, asc = false): Promise<JobSchedulerJson<Data>[]> {
    const all = await this.#schedulers.list();
    return (asc ? all : all.reverse()).slice(start, end === -1 ? undefined : end + 1);
  }

  async getJobSchedulersCount(): Promise<number> {
    return (await this.#schedulers.list()).length;
  }

  /** Waits for the jobs that are being added, and closes the connections. */
  close(): Promise<void> {
    this.closing ??= this.store.close();
    return this.closing;
  }

  #emit(event: string, ...values: unknown[]): void {
    (this as EventEmitter).emit(event, ...values);
  }
}

refuse(Queue.prototype, "Queue", QUEUE_MEMBERS);
