import type { JobJson, JobsOptions, WorkerOptions } from "bullmq";
import type { BackendOptions, SetUp } from "../queue-api.js";
import * as stored from "../store/options.js";
import type * as wire from "../wire.js";
export interface WorkerSettings {
    name: string | undefined;
    /** The name under which the queue lists the worker. */
    listedName: string;
    concurrency: number;
    lockDuration: number;
    maxStalledCount: number;
    removeOnComplete: stored.KeepJobs | undefined;
    removeOnFail: stored.KeepJobs | undefined;
    setUp: SetUp;
}
export declare function workerSettings(options: Partial<WorkerOptions>): WorkerSettings;
/** The option `name` of a listed worker, if it has one. */
export declare function workerNameOf(listedName: string): string | undefined;
export declare function encodeJob(json: JobJson, jobId: string | undefined, queue: BackendOptions): wire.NewJob;
/** Throws for the options that would change what becomes of a job. The others are stored, as BullMQ does on Redis. */
export declare function checkJobOptions(options: JobsOptions, { orderByKey }: BackendOptions): JobsOptions;
