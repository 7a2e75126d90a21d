import { EventEmitter } from "node:events";
import { Job, type Untyped } from "./job.js";
import { type JobsOptions } from "./job-options.js";
import { type QueueBaseOptions } from "./queue-api.js";
import { type JobScheduler, type JobTemplate, type RepeatOptions } from "./scheduler.js";
export interface QueueOptions extends QueueBaseOptions {
    defaultJobOptions?: JobsOptions;
}
export interface BulkJob<Data = Untyped, Name extends string = string> {
    name: Name;
    data: Data;
    opts?: JobsOptions;
}
declare const COUNTED: readonly ["waiting", "active", "delayed", "failed"];
/** `delayed` includes the jobs that wait for a retry. */
export type JobCounts = Record<(typeof COUNTED)[number], number>;
/** It emits no event, because each call reports its own errors. Programs for BullMQ may still listen for `error`. */
export declare class Queue<Data = Untyped, Result = Untyped, Name extends string = string> extends EventEmitter<{
    error: [error: Error];
}> {
    #private;
    readonly name: string;
    readonly defaultJobOptions: JobsOptions;
    constructor(name: string, options?: QueueOptions);
    /** Resolves once the queue exists. Every other call waits for that too. */
    waitUntilReady(): Promise<void>;
    /** Resolves once the job is on disk. A failover may add it twice, unless it has a `jobId`. */
    add(name: Name, data: Data, opts?: JobsOptions): Promise<Job<Data, Result, Name>>;
    /** Adds the jobs in order. It is not atomic: if it rejects, some may have been added. */
    addBulk(jobs: BulkJob<Data, Name>[]): Promise<Job<Data, Result, Name>[]>;
    /** Resolves with `undefined` if there is no such job, or if it was removed. */
    getJob(id: string): Promise<Job<Data, Result, Name> | undefined>;
    /** Cancels a waiting or delayed job. Resolves with 1 if it will not run, and with 0 if it is active or has ended. */
    remove(id: string): Promise<number>;
    /** The numbers of jobs in these `states`, by default in all. Completed jobs are not counted. */
    getJobCounts<State extends keyof JobCounts>(...states: State[]): Promise<Pick<JobCounts, State>>;
    /** The waiting jobs from the index `start` to `end`, which is included. -1 means the last. */
    getWaiting(start?: number, end?: number): Promise<Job<Data, Result, Name>[]>;
    /** The same for the jobs that are not due yet. */
    getDelayed(start?: number, end?: number): Promise<Job<Data, Result, Name>[]>;
    /** The same for the dead jobs, from the newest. Their `timestamp` is the time of their failure. */
    getFailed(start?: number, end?: number): Promise<Job<Data, Result, Name>[]>;
    /** Stops the delivery of jobs to all workers. Jobs can still be added. */
    pause(): Promise<void>;
    resume(): Promise<void>;
    isPaused(): Promise<boolean>;
    /** Creates or replaces a scheduler. The cluster adds its jobs, also while no program runs. */
    upsertJobScheduler(id: string, repeat: RepeatOptions, template?: JobTemplate<Data, Name>): Promise<JobScheduler<Data>>;
    /** Resolves with false if there was none. */
    removeJobScheduler(id: string): Promise<boolean>;
    /** The schedulers from the index `start` to `end`, in the order of their ids. */
    getJobSchedulers(start?: number, end?: number): Promise<JobScheduler<Data>[]>;
    /** Waits for the jobs that are being added, and closes the connections. */
    close(): Promise<void>;
}
export {};
