import type { Untyped } from "../job.js";
import { QueueBase, type QueueBaseOptions } from "./base.js";
import type { JobProgress } from "./job.js";
export interface QueueEventsOptions extends QueueBaseOptions {
    autorun?: boolean;
    /** Any value is met, because an event ends the wait. */
    blockingTimeout?: number;
}
export interface QueueEventsListener<Result = Untyped> {
    /** `returnvalue` throws if the result was too long to be stored. */
    completed: [event: {
        jobId: string;
        returnvalue: Result;
        prev?: string;
    }, id: string];
    /** The job has failed for good. */
    failed: [event: {
        jobId: string;
        failedReason: string;
        prev?: string;
    }, id: string];
    "retries-exhausted": [event: {
        jobId: string;
        attemptsMade: string;
    }, id: string];
    /** Of reports in quick succession, only the last may arrive. */
    progress: [event: {
        jobId: string;
        data: JobProgress;
    }, id: string];
    error: [error: Error];
}
export declare class QueueEvents<Result = Untyped> extends QueueBase<QueueEventsListener<Result>> {
    #private;
    readonly opts: QueueEventsOptions;
    constructor(name: string, options?: QueueEventsOptions);
    /** Node's own declaration accepts any name, so a missing event would compile. */
    on<Event extends string | symbol>(event: Event & keyof QueueEventsListener, listener: (...values: Event extends keyof QueueEventsListener ? QueueEventsListener<Result>[Event] : Untyped) => void): this;
    /** Resolves once it would miss no later event. */
    waitUntilReady(): Promise<void>;
    /** Starts one that has `autorun: false`. Resolves when it is closed. */
    run(): Promise<void>;
    close(): Promise<void>;
}
