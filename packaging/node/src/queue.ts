// `Queue`: adds jobs, and looks at them.

import { EventEmitter } from "node:events";

import { Adder } from "./adder.js";
import { checkOptions } from "./check.js";
import { rejection, unless } from "./errors.js";
import { Job, jobOfStatus, type Untyped } from "./job.js";
import { encodeJob, type JobsOptions, withDefaults } from "./job-options.js";
import { checkAvailable, listDeadJobs, listJobs, listSchedulers, slice } from "./lists.js";
import { BASE_OPTIONS, QueueApi, type QueueBaseOptions } from "./queue-api.js";
import {
  decodeSchedule,
  encodeSchedule,
  type JobScheduler,
  type JobTemplate,
  type RepeatOptions,
  scheduleRoute,
} from "./scheduler.js";
import type * as wire from "./wire.js";

export interface QueueOptions extends QueueBaseOptions {
  defaultJobOptions?: JobsOptions;
}

export interface BulkJob<Data = Untyped, Name extends string = string> {
  name: Name;
  data: Data;
  opts?: JobsOptions;
}

const COUNTED = ["waiting", "active", "delayed", "failed"] as const;

/** `delayed` includes the jobs that wait for a retry. */
export type JobCounts = Record<(typeof COUNTED)[number], number>;

/** It emits no event, because each call reports its own errors. Programs for BullMQ may still listen for `error`. */
export class Queue<Data = Untyped, Result = Untyped, Name extends string = string> extends EventEmitter<{
  error: [error: Error];
}> {
  readonly name: string;
  readonly defaultJobOptions: JobsOptions;
  readonly #api: QueueApi;
  readonly #adder: Adder;

  constructor(name: string, options: QueueOptions = {}) {
    super();
    checkOptions("queue", options, [...BASE_OPTIONS, "defaultJobOptions"]);
    this.name = name;
    this.defaultJobOptions = options.defaultJobOptions ?? {};
    // Invalid defaults fail here, and not at the first job.
    encodeJob("", null, this.defaultJobOptions);
    this.#api = new QueueApi(name, options);
    this.#adder = new Adder(this.#api);
  }

  /** Resolves once the queue exists. Every other call waits for that too. */
  waitUntilReady(): Promise<void> {
    return this.#api.ready();
  }

  /** Resolves once the job is on disk. A failover may add it twice, unless it has a `jobId`. */
  async add(name: Name, data: Data, opts?: JobsOptions): Promise<Job<Data, Result, Name>> {
    const [job] = await this.addBulk([{ name, data, opts }]);
    return job as Job<Data, Result, Name>;
  }

  /** Adds the jobs in order. It is not atomic: if it rejects, some may have been added. */
  async addBulk(jobs: BulkJob<Data, Name>[]): Promise<Job<Data, Result, Name>[]> {
    const timestamp = Date.now();
    const contents = jobs.map(({ name, data, opts = {} }) => {
      return { name, data, opts: withDefaults(this.defaultJobOptions, opts), timestamp };
    });
    const added = await this.#adder.add(contents.map(({ name, data, opts }) => encodeJob(name, data, opts)));
    return contents.map((content, index) => {
      const job = new Job<Data, Result, Name>(this.#api, { ...content, id: added[index]?.id ?? undefined });
      job.duplicate = added[index]?.duplicate ?? undefined;
      return job;
    });
  }

  /** Resolves with `undefined` if there is no such job, or if it was removed. */
  async getJob(id: string): Promise<Job<Data, Result, Name> | undefined> {
    const status = await unless([404], this.#api.call<wire.Job>("GET", this.#api.jobRoute(id)));
    return status && status.state !== "cancelled" ? jobOfStatus(this.#api, status) : undefined;
  }

  /** Cancels a waiting or delayed job. Resolves with 1 if it will not run, and with 0 if it is active or has ended. */
  async remove(id: string): Promise<number> {
    const cancelled = await unless([404, 409], this.#api.call("POST", `${this.#api.jobRoute(id)}/cancel`));
    return cancelled ? 1 : 0;
  }

  /** The numbers of jobs in these `states`, by default in all. Completed jobs are not counted. */
  async getJobCounts<State extends keyof JobCounts>(...states: State[]): Promise<Pick<JobCounts, State>> {
    const unknown = states.find((state) => !COUNTED.includes(state));
    if (unknown) throw new TypeError(`ottla does not count "${unknown}" jobs: the states are ${COUNTED.join(", ")}`);
    const queue = await this.#api.call<wire.Queue>("GET", "");
    checkAvailable(queue.unavailable_partitions);
    const { waiting, active, delayed, retrying, dying, dead } = queue;
    const counts = { waiting, active, delayed: delayed + retrying, failed: dying + (dead ?? 0) };
    const chosen = states.length > 0 ? states : COUNTED;
    return Object.fromEntries(chosen.map((state) => [state, counts[state]])) as JobCounts;
  }

  /** The waiting jobs from the index `start` to `end`, which is included. -1 means the last. */
  getWaiting(start = 0, end = -1): Promise<Job<Data, Result, Name>[]> {
    return slice(listJobs(this.#api, "waiting"), start, end);
  }

  /** The same for the jobs that are not due yet. */
  getDelayed(start = 0, end = -1): Promise<Job<Data, Result, Name>[]> {
    return slice(listJobs(this.#api, "delayed"), start, end);
  }

  /** The same for the dead jobs, from the newest. Their `timestamp` is the time of their failure. */
  getFailed(start = 0, end = -1): Promise<Job<Data, Result, Name>[]> {
    return slice(listDeadJobs(this.#api), start, end);
  }

  /** Stops the delivery of jobs to all workers. Jobs can still be added. */
  async pause(): Promise<void> {
    await this.#api.call("POST", "/pause");
  }

  async resume(): Promise<void> {
    await this.#api.call("POST", "/resume");
  }

  async isPaused(): Promise<boolean> {
    const { paused } = await this.#api.call<wire.Queue>("GET", "");
    if (paused === null) throw rejection(403, "isPaused needs the ACL DESCRIBE_CONFIGS on the group");
    return paused;
  }

  /** Creates or replaces a scheduler. The cluster adds its jobs, also while no program runs. */
  async upsertJobScheduler(
    id: string,
    repeat: RepeatOptions,
    template: JobTemplate<Data, Name> = {},
  ): Promise<JobScheduler<Data>> {
    const body = JSON.stringify(encodeSchedule(id, repeat, template, this.defaultJobOptions));
    return decodeSchedule(await this.#api.call("PUT", scheduleRoute(id), body));
  }

  /** Resolves with false if there was none. */
  async removeJobScheduler(id: string): Promise<boolean> {
    return (await unless([404], this.#api.call("DELETE", scheduleRoute(id)))) !== undefined;
  }

  /** The schedulers from the index `start` to `end`, in the order of their ids. */
  getJobSchedulers(start = 0, end = -1): Promise<JobScheduler<Data>[]> {
    return slice(listSchedulers(this.#api), start, end);
  }

  /** Waits for the jobs that are being added, and closes the connections. */
  async close(): Promise<void> {
    await this.#adder.flush();
    this.#api.cluster.close();
  }
}
