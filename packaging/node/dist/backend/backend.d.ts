import type { IQueueBackend, JobJson, MoveToDelayedOpts, RetryJobOpts, StreamReadRaw } from "bullmq";
import { Jobs } from "./jobs.js";
/** A job with its id, the milliseconds of a rate limit, and the time at which to look again. */
type Next = [job: JobJson | null, id: string | null, limitMs: number, lookAt: number];
type Failure = Record<string, string | undefined>;
export declare class Backend extends Jobs implements IQueueBackend {
    #private;
    moveToActive(token: string): Promise<Next>;
    waitForJob(seconds: number): Promise<{
        member: string;
        score: number;
    } | null>;
    disconnectBlocking(): Promise<void>;
    /** The next demand begins a take. */
    reconnectBlocking(): Promise<void>;
    moveToCompleted({ id }: {
        id?: string;
    }, result: unknown, _keep: unknown, token: string, fetchNext: boolean): Promise<{
        result: Next | undefined;
        finishedOn: number;
    }>;
    moveToFailed({ id }: {
        id?: string;
    }, failedReason: string, _keep: unknown, token: string, fetchNext: boolean, fields?: Failure): Promise<{
        result: Next | undefined;
        finishedOn: number;
    }>;
    retryJob(jobId: string, _lifo: boolean, token?: string, options?: RetryJobOpts): Promise<void>;
    /** BullMQ calls it for the backoff of a failed attempt, and with `skipAttempt` for `job.moveToDelayed`. */
    moveToDelayed(jobId: string, now: number, delay: number, token?: string, options?: MoveToDelayedOpts): Promise<void | never[] | Next>;
    moveJobFromActiveToWait(jobId: string, token?: string): Promise<number>;
    /** The queue's leader ends the locks, so this only reports. */
    moveStalledJobsToWait(): Promise<string[]>;
    extendLock(jobId: string, token: string, duration: number): Promise<number>;
    extendLocks(jobIds: string[], tokens: string[], duration: number): Promise<string[]>;
    updateProgress(jobId: string, progress: unknown): Promise<void>;
    updateData({ id }: {
        id?: string;
    }, data: unknown): Promise<void>;
    readEvents(): Promise<StreamReadRaw>;
}
export {};
