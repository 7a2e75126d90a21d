import { type Untyped } from "../job.js";
import type * as wire from "../wire.js";
import { type FinishedState } from "./finished.js";
import { type Ending, type Interim } from "./notes.js";
import { type JobsOptions, type Label } from "./options.js";
import type { QueueEvents } from "./queue-events.js";
import { type Resets } from "./retry.js";
import { type Status, type Store } from "./store.js";
export type JobState = "waiting" | "prioritized" | "delayed" | "active" | "completed" | "failed" | "waiting-children";
export type JobProgress = string | boolean | number | object;
/** The delivery of a job, as its processor can change it. */
export interface Delivery {
    updateProgress(progress: unknown): Promise<void>;
    updateData(data: unknown): Promise<void>;
    putOff(until: number): void;
}
/** The jobs whose processors are running. */
export declare const deliveries: WeakMap<Job<any, any, any>, Delivery>;
export declare class Job<Data = Untyped, Result = Untyped, Name extends string = string> {
    #private;
    id: string;
    name: Name;
    data: Data;
    opts: JobsOptions;
    timestamp: number;
    delay: number;
    priority: number;
    progress: JobProgress;
    /** The attempts that have ended: 0 during the first. */
    attemptsMade: number;
    attemptsStarted: number;
    stalledCounter: number;
    /** Throws if the result was too long to be stored. */
    returnvalue: Result;
    failedReason: string;
    stacktrace: string[];
    processedOn?: number;
    processedBy?: string;
    finishedOn?: number;
    deduplicationId?: string;
    /** The id of the scheduler that has added it. */
    repeatJobKey?: string;
    token?: string;
    /** Jobs come from a `Queue` or a `Worker`. */
    constructor(store: Store, id: string, content: {
        name: Name;
        data: Data;
        label: Label;
    }, dead?: Status);
    get queueName(): string;
    get prefix(): string;
    get queueQualifiedName(): string;
    /** A result that was too long to be stored leaves `returnvalueTooLong`, so that one job does not fail a whole list. */
    toJSON(): Record<string, unknown>;
    getState(): Promise<JobState | "unknown">;
    isCompleted(): Promise<boolean>;
    isFailed(): Promise<boolean>;
    isDelayed(): Promise<boolean>;
    isActive(): Promise<boolean>;
    isWaiting(): Promise<boolean>;
    isWaitingChildren(): Promise<boolean>;
    /** Only for the job's processor. Resolves once the progress is stored. */
    updateProgress(progress: JobProgress): Promise<void>;
    /** Jobs have no logs, so this only warns. */
    log(_line: string): Promise<number>;
    /** Only for the job's processor. Its later attempts get the new data. */
    updateData(data: Data): Promise<void>;
    /** Only for the job's processor, which then throws a `DelayedError`. The job moves when the processor ends. */
    moveToDelayed(timestamp: number, _token?: string): Promise<void>;
    /** The same without a delay, and with a `WaitingError`. */
    moveToWait(_token?: string): Promise<number>;
    promote(): Promise<void>;
    /** Rejects if the job is active. */
    remove(): Promise<void>;
    /** Makes a finished job wait again. Its attempts count on, unless they are reset. */
    retry(state?: FinishedState, options?: Resets): Promise<void>;
    /** Resolves with the job's result, or rejects with its reason, or after `ttl` milliseconds. */
    waitUntilFinished(queueEvents: QueueEvents, ttl?: number): Promise<Result>;
}
export declare function stateOf(status: Status | undefined): JobState | "unknown";
export declare function priorityOf({ record }: Pick<Status, "record">): number;
/** The job in `record`. Without one, because retention has deleted it, the job has neither name nor data. */
export declare function jobOfRecord(store: Store, place: wire.Place, record: wire.Record | null, dead?: Status): Job;
export declare function dataOf(record: wire.Record | null): unknown;
export declare function jobOfStatus(store: Store, status: Status): Job;
/** Gives `job` what its workers have stored. */
export declare function restore(job: Job, ending: Ending, interim: Partial<Interim>): void;
