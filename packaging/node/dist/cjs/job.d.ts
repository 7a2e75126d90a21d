import { type JobsOptions } from "./job-options.js";
import type { QueueApi } from "./queue-api.js";
import type * as wire from "./wire.js";
/** A job is `unknown` if it was removed or skipped, or has ended too long ago. */
export type JobState = "waiting" | "delayed" | "active" | "completed" | "failed" | "unknown";
export type Untyped = any;
type Content<Data, Name> = {
    id: string | undefined;
    name: Name;
    data: Data;
    opts: JobsOptions;
    timestamp: number;
};
export declare class Job<Data = Untyped, Result = Untyped, Name extends string = string> {
    #private;
    /** `QUEUE:PARTITION:OFFSET`. It is missing in the rare case that a node has stored a new job and lost its offset. */
    readonly id: string | undefined;
    readonly queueName: string;
    readonly name: Name;
    /** A value that is not JSON is a string, or a `Buffer` if it is not text. */
    readonly data: Data;
    readonly opts: JobsOptions;
    /** The time at which it was added, in milliseconds since 1970. */
    readonly timestamp: number;
    /** From `add`: true if the job repeats a `jobId`, and so never runs; `undefined` if the node could not tell. */
    duplicate: boolean | undefined;
    /** The attempts that have ended: 0 during the first. */
    attemptsMade: number;
    /** The message of the last error. */
    failedReason: string | undefined;
    returnvalue: Result | undefined;
    /** Jobs come from a `Queue` or a `Worker`. */
    constructor(api: QueueApi, content: Content<Data, Name>);
    getState(): Promise<JobState>;
    /** Makes a delayed job due now. Rejects if it is active or has ended. */
    promote(): Promise<void>;
    /** Cancels a waiting or delayed job. Rejects if it is active or has ended. */
    remove(): Promise<void>;
}
/** The job in `record`. Without one, because retention has deleted it, the job has neither name nor data. */
export declare function jobOfRecord(api: QueueApi, id: string, record: wire.Record | null): Job<Untyped, Untyped, Untyped>;
export declare function jobOfStatus(api: QueueApi, status: wire.Job): Job<Untyped, Untyped, Untyped>;
/** Other producers and workers write what they like, and a long result is truncated. */
export declare function parseOrKeep(value: string | null | undefined): unknown;
export {};
