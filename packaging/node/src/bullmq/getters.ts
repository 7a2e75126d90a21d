// The methods of `Queue` that only read.

import type { Untyped } from "../job.js";
import { QueueBase, type QueueBaseOptions } from "./base.js";
import { type Job, type JobState, jobOfStatus, stateOf } from "./job.js";
import { type JobType, Listing, readAll, STATES } from "./listing.js";
import { Store } from "./store.js";

export interface QueueListener<QueuedJob> {
  /** This object has added a job. */
  waiting: [job: QueuedJob];
  removed: [jobId: string];
  cleaned: [jobIds: string[], type: string];
  paused: [];
  resumed: [];
  /** It is never emitted, because each call reports its own errors. */
  error: [error: Error];
}

export abstract class QueueGetters<QueuedJob extends Job<Untyped, Untyped, Untyped>> extends QueueBase<
  QueueListener<QueuedJob>
> {
  protected readonly store: Store;

  protected constructor(name: string, options: QueueBaseOptions) {
    super(name, options, ["progress"]);
    this.store = new Store(name, options);
  }

  async getJob(jobId: string): Promise<QueuedJob | undefined> {
    const status = await this.store.find(String(jobId));
    return status && (jobOfStatus(this.store, status) as QueuedJob);
  }

  async getJobState(jobId: string): Promise<JobState | "unknown"> {
    return stateOf(await this.store.find(String(jobId)));
  }

  /** The id of the job that keeps others with this `deduplication.id` from being added. */
  getDeduplicationJobId(id: string): Promise<string | null> {
    return this.store.deduplicating(id);
  }

  /** The jobs that are waiting, prioritized or delayed. */
  async count(): Promise<number> {
    const { waiting, delayed, retrying } = await new Listing(this.store).queue();
    return waiting + delayed + retrying;
  }

  /** By default of all types. */
  async getJobCounts(...types: JobType[]): Promise<Record<string, number>> {
    const listing = new Listing(this.store);
    const counts = (types.length > 0 ? types : STATES).map(async (type) => [type, await listing.count(type)]);
    return Object.fromEntries(await Promise.all(counts));
  }

  async getJobCountByTypes(...types: JobType[]): Promise<number> {
    return Object.values(await this.getJobCounts(...types)).reduce((sum, count) => sum + count, 0);
  }

  getWaitingCount(): Promise<number> {
    return this.getJobCountByTypes("waiting");
  }

  getPrioritizedCount(): Promise<number> {
    return this.getJobCountByTypes("prioritized");
  }

  getDelayedCount(): Promise<number> {
    return this.getJobCountByTypes("delayed");
  }

  getActiveCount(): Promise<number> {
    return this.getJobCountByTypes("active");
  }

  getCompletedCount(): Promise<number> {
    return this.getJobCountByTypes("completed");
  }

  getFailedCount(): Promise<number> {
    return this.getJobCountByTypes("failed");
  }

  async getCountsPerPriority(priorities: number[]): Promise<Record<string, number>> {
    const counts = await new Listing(this.store).countPerPriority(priorities);
    return Object.fromEntries(priorities.map((priority, index) => [priority, counts[index] ?? 0]));
  }

  /** Of each type the jobs from the index `start` to `end`, which is included, and from the newest unless `asc`. */
  async getJobs(types: JobType[] | JobType = [], start = 0, end = -1, asc = false): Promise<QueuedJob[]> {
    const listing = new Listing(this.store);
    const chosen = new Set([types].flat().map((type) => (type === "wait" ? "waiting" : type)));
    const jobs = new Map<string, QueuedJob>();
    for (const type of chosen.size > 0 ? chosen : STATES) {
      for (const status of await readAll(await listing.range(type, start, end, asc))) {
        jobs.set(status.id, jobOfStatus(this.store, status) as QueuedJob);
      }
    }
    return [...jobs.values()];
  }

  getWaiting(start = 0, end = -1): Promise<QueuedJob[]> {
    return this.getJobs("waiting", start, end, true);
  }

  getPrioritized(start = 0, end = -1): Promise<QueuedJob[]> {
    return this.getJobs("prioritized", start, end, true);
  }

  getDelayed(start = 0, end = -1): Promise<QueuedJob[]> {
    return this.getJobs("delayed", start, end, true);
  }

  getActive(start = 0, end = -1): Promise<QueuedJob[]> {
    return this.getJobs("active", start, end, true);
  }

  getCompleted(start = 0, end = -1): Promise<QueuedJob[]> {
    return this.getJobs("completed", start, end, false);
  }

  getFailed(start = 0, end = -1): Promise<QueuedJob[]> {
    return this.getJobs("failed", start, end, false);
  }

  /** The workers that have made a request in the last 90 s. */
  async getWorkers(): Promise<Record<string, string>[]> {
    const { http_workers = [] } = await new Listing(this.store).queue();
    return http_workers.map(({ name, host }) => ({ name: this.name, rawname: name ?? "", addr: host }));
  }

  async getWorkersCount(): Promise<number> {
    return (await this.getWorkers()).length;
  }

  isPaused(): Promise<boolean> {
    return new Listing(this.store).isPaused();
  }

  async getGlobalConcurrency(): Promise<number | null> {
    return (await new Listing(this.store).settings()).concurrency_max || null;
  }

  async getGlobalRateLimit(): Promise<{ max: number; duration: number } | null> {
    const settings = await new Listing(this.store).settings();
    return settings.rate_max ? { max: settings.rate_max, duration: settings.rate_window_ms ?? 1000 } : null;
  }
}
