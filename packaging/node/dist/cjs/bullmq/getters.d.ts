import type { Untyped } from "../job.js";
import { QueueBase, type QueueBaseOptions } from "./base.js";
import { type Job, type JobState } from "./job.js";
import { type JobType } from "./listing.js";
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
export declare abstract class QueueGetters<QueuedJob extends Job<Untyped, Untyped, Untyped>> extends QueueBase<QueueListener<QueuedJob>> {
    protected readonly store: Store;
    protected constructor(name: string, options: QueueBaseOptions);
    getJob(jobId: string): Promise<QueuedJob | undefined>;
    getJobState(jobId: string): Promise<JobState | "unknown">;
    /** The id of the job that keeps others with this `deduplication.id` from being added. */
    getDeduplicationJobId(id: string): Promise<string | null>;
    /** The jobs that are waiting, prioritized or delayed. */
    count(): Promise<number>;
    /** By default of all types. */
    getJobCounts(...types: JobType[]): Promise<Record<string, number>>;
    getJobCountByTypes(...types: JobType[]): Promise<number>;
    getWaitingCount(): Promise<number>;
    getPrioritizedCount(): Promise<number>;
    getDelayedCount(): Promise<number>;
    getActiveCount(): Promise<number>;
    getCompletedCount(): Promise<number>;
    getFailedCount(): Promise<number>;
    getCountsPerPriority(priorities: number[]): Promise<Record<string, number>>;
    /** Of each type the jobs from the index `start` to `end`, which is included, and from the newest unless `asc`. */
    getJobs(types?: JobType[] | JobType, start?: number, end?: number, asc?: boolean): Promise<QueuedJob[]>;
    getWaiting(start?: number, end?: number): Promise<QueuedJob[]>;
    getPrioritized(start?: number, end?: number): Promise<QueuedJob[]>;
    getDelayed(start?: number, end?: number): Promise<QueuedJob[]>;
    getActive(start?: number, end?: number): Promise<QueuedJob[]>;
    getCompleted(start?: number, end?: number): Promise<QueuedJob[]>;
    getFailed(start?: number, end?: number): Promise<QueuedJob[]>;
    /** The workers that have made a request in the last 90 s. */
    getWorkers(): Promise<Record<string, string>[]>;
    getWorkersCount(): Promise<number>;
    isPaused(): Promise<boolean>;
    getGlobalConcurrency(): Promise<number | null>;
    getGlobalRateLimit(): Promise<{
        max: number;
        duration: number;
    } | null>;
}
