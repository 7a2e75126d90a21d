import type { Untyped } from "../job.js";
import { type QueueBaseOptions } from "./base.js";
import type { FinishedState } from "./finished.js";
import { QueueGetters } from "./getters.js";
import { Job } from "./job.js";
import { type JobType } from "./listing.js";
import { type DefaultJobOptions, type JobsOptions } from "./options.js";
import { type JobSchedulerJson, type JobTemplate, type RepeatOptions } from "./schedulers.js";
export interface QueueOptions extends QueueBaseOptions {
    defaultJobOptions?: DefaultJobOptions;
    /** Has no effect. It sizes the stream of events in Redis. */
    streams?: {
        events: {
            maxLen: number;
        };
    };
}
export declare class Queue<Data = Untyped, Result = Untyped, Name extends string = string> extends QueueGetters<Job<Data, Result, Name>> {
    #private;
    readonly opts: QueueOptions;
    readonly jobsOpts: DefaultJobOptions;
    constructor(name: string, options?: QueueOptions);
    get defaultJobOptions(): JobsOptions;
    /** Resolves once the queue exists. Every other call waits for that too. */
    waitUntilReady(): Promise<void>;
    /** Resolves once the job is on disk. A failover may add it twice, unless it has a `jobId`. */
    add(name: Name, data: Data, opts?: JobsOptions): Promise<Job<Data, Result, Name>>;
    /** Adds the jobs in order. If it rejects, some may have been added. */
    addBulk(jobs: {
        name: Name;
        data: Data;
        opts?: JobsOptions;
    }[]): Promise<Job<Data, Result, Name>[]>;
    /** Resolves with 0 if the job is active, and otherwise with 1. */
    remove(jobId: string, options?: {
        removeChildren?: boolean;
    }): Promise<number>;
    /** Removes the waiting and the prioritized jobs, and with `delayed` those too. A scheduler keeps its next job. */
    drain(delayed?: boolean): Promise<void>;
    /** Removes up to `limit` jobs (0 for all) that are older than `grace` milliseconds, and resolves with their ids. */
    clean(grace: number, limit: number, type?: JobType): Promise<string[]>;
    /** Deletes the queue with its topic, its dead letters and its schedulers. Rejects if a job is active, unless `force`. */
    obliterate(options?: {
        force?: boolean;
        count?: number;
    }): Promise<void>;
    /** Retries the jobs that have reached `state` until `timestamp`. `count` only sizes BullMQ's batches. */
    retryJobs(options?: {
        state?: FinishedState;
        timestamp?: number;
        count?: number;
    }): Promise<void>;
    promoteJobs(options?: {
        count?: number;
    }): Promise<void>;
    pause(): Promise<void>;
    resume(): Promise<void>;
    /** Limits the jobs that all workers together run. */
    setGlobalConcurrency(concurrency: number): Promise<void>;
    removeGlobalConcurrency(): Promise<void>;
    /** Replaces the queue's rate, also that of a worker's `limiter`. */
    setGlobalRateLimit(max: number, duration: number): Promise<void>;
    /** The `limiter` of the queue's workers applies again, if they have one. */
    removeGlobalRateLimit(): Promise<void>;
    /** Creates or replaces a scheduler, and resolves with its next job. */
    upsertJobScheduler(id: string, repeat: RepeatOptions, template?: JobTemplate<Data, Name>): Promise<Job<Data, Result, Name>>;
    /** Resolves with false if there was none. */
    removeJobScheduler(id: string): Promise<boolean>;
    getJobScheduler(id: string): Promise<JobSchedulerJson<Data> | undefined>;
    /** In the order of their next jobs, from the latest unless `asc`. */
    getJobSchedulers(start?: number, end?: number, asc?: boolean): Promise<JobSchedulerJson<Data>[]>;
    getJobSchedulersCount(): Promise<number>;
    /** Waits for the jobs that are being added, and closes the connections. */
    close(): Promise<void>;
}
