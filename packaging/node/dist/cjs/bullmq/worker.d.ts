import type { Untyped } from "../job.js";
import { type BackoffStrategy } from "./attempt.js";
import { QueueBase, type QueueBaseOptions } from "./base.js";
import type { Job, JobProgress } from "./job.js";
import { type KeepJobs } from "./options.js";
export interface WorkerOptions extends QueueBaseOptions {
    /** The name under which the queue lists the worker. */
    name?: string;
    autorun?: boolean;
    concurrency?: number;
    /** It is stored as the rate of the queue, unless that is lower. It spreads the jobs evenly over the `duration`. */
    limiter?: {
        max: number;
        duration: number;
    };
    /** From 15,000 to 3,600,000. It is stored as a setting of the queue. */
    lockDuration?: number;
    /** 1 by default, 10 at most. */
    maxStalledCount?: number;
    removeOnComplete?: KeepJobs;
    removeOnFail?: KeepJobs;
    settings?: {
        backoffStrategy?: BackoffStrategy;
    };
    /** Any value is met, because a job stalls as soon as its lock ends. */
    stalledInterval?: number;
    /** Any value is met, because a waiting worker gets a job at once. */
    drainDelay?: number;
    /** Has no effect but a warning. */
    metrics?: {
        maxDataPoints?: number;
    };
}
export type Processor<Data = Untyped, Result = Untyped, Name extends string = string> = (job: Job<Data, Result, Name>, token?: string, signal?: AbortSignal) => Result | Promise<Result>;
export interface WorkerListener<Data = Untyped, Result = Untyped, Name extends string = string> {
    ready: [];
    active: [job: Job<Data, Result, Name>, previous: string];
    progress: [job: Job<Data, Result, Name>, progress: JobProgress];
    /** The job's completion is on disk. */
    completed: [job: Job<Data, Result, Name>, result: Result, previous: string];
    /** The failure of an attempt is on disk. */
    failed: [job: Job<Data, Result, Name>, error: Error, previous: string];
    /** The worker has got a job whose lock had ended. */
    stalled: [jobId: string, previous: string];
    drained: [];
    paused: [];
    resumed: [];
    closing: [message: string];
    closed: [];
    /** A request or a listener has failed. The worker continues. Without a listener, the message is printed. */
    error: [error: Error];
}
export declare class Worker<Data = Untyped, Result = Untyped, Name extends string = string> extends QueueBase<WorkerListener<Data, Result, Name>> {
    #private;
    readonly id: string;
    readonly opts: WorkerOptions;
    static RateLimitError(): Error;
    constructor(name: string, processor: Processor<Data, Result, Name>, options?: WorkerOptions);
    get concurrency(): number;
    set concurrency(concurrency: number);
    waitUntilReady(): Promise<void>;
    /** Starts a worker that has `autorun: false`. Resolves when it is closed. */
    run(): Promise<void>;
    isRunning(): boolean;
    pause(doNotWaitActive?: boolean): Promise<void>;
    resume(): Promise<void>;
    isPaused(): boolean;
    /** Aborts the signal of a running job. Returns false if this worker does not run it. */
    cancelJob(jobId: string, reason?: string): boolean;
    cancelAllJobs(reason?: string): void;
    /** Waits until the running jobs are acknowledged. With `force` they stall. */
    close(force?: boolean): Promise<void>;
}
