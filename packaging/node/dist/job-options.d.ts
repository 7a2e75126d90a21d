import type * as wire from "./wire.js";
export interface BackoffOptions {
    type: "fixed" | "exponential";
    /** The milliseconds before the second attempt. */
    delay: number;
}
export interface JobsOptions {
    /** The most deliveries, up to 1,000. By default the queue's setting applies, which is 5 for a new queue. */
    attempts?: number;
    /** A number is a fixed pause. By default the queue's setting applies: in a new queue, exponential from 2 s. */
    backoff?: number | BackoffOptions;
    /** The milliseconds until the job is due. */
    delay?: number;
    /** The job is skipped if the queue has had the same id within the last hour. It does not become `job.id`. */
    jobId?: string;
    /** The same as `jobId`. */
    deduplication?: {
        id: string;
    };
    /** The record's key. In a queue with `orderByKey`, the jobs of one key run one at a time and in order. */
    group?: {
        id: string | number;
    };
    /** Has no effect: the topic's retention removes finished jobs. */
    removeOnComplete?: unknown;
    /** Has no effect: failed jobs stay in the dead-letter topic until they are purged. */
    removeOnFail?: unknown;
}
export declare const IGNORED_OPTIONS: string[];
/** Checks a job, and returns it as a request has it. */
export declare function encodeJob(name: string, data: unknown, options: JobsOptions): wire.NewJob;
/** The options that are given, over the `defaults`. */
export declare function withDefaults(defaults: JobsOptions, options: JobsOptions): JobsOptions;
/** The headers of `job` together with those for its retries. A schedule has no other place for them. */
export declare function headersWithRetries(job: wire.NewJob): wire.Header[];
/** The name and the options of a job. Another producer may have added it without them. */
export declare function decodeHeaders(headers: wire.Header[], key?: string | null): {
    name: string;
    opts: JobsOptions;
};
export declare function headerValue(headers: wire.Header[], name: string): string | undefined;
/** A delay is often computed from a date, so it may have a fraction or be in the past. */
export declare function delayMs(delay: number): number;
