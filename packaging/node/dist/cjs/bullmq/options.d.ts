import type * as wire from "../wire.js";
import type { Ending } from "./notes.js";
export declare const PRIORITY_MAX = 255;
/** A node counts each delivery, but a stall is no attempt in BullMQ. So a job gets these on top, and its worker counts. */
export declare const STALLS_MAX = 10;
export declare const ATTEMPTS_MAX: number;
export interface BackoffOptions {
    /** Any other type is left to the worker's `settings.backoffStrategy`. */
    type: "fixed" | "exponential" | (string & {});
    delay?: number;
    /** The most that chance takes off a pause, from 0 to 1. */
    jitter?: number;
}
/** The finished jobs to keep: the latest `count`, and those of the last `age` seconds. */
export interface KeepJobs {
    count?: number;
    age?: number;
}
export interface DeduplicationOptions {
    id: string;
    /** The milliseconds for which the id is taken. Without them it is taken until the job has ended. */
    ttl?: number;
}
export interface DefaultJobOptions {
    /** 1 by default. */
    attempts?: number;
    backoff?: number | BackoffOptions;
    delay?: number;
    /** From 1 to 255, which goes last. Jobs without one go first. */
    priority?: number;
    /** Has no effect, because jobs have no logs. */
    keepLogs?: number;
    removeOnComplete?: boolean | number | KeepJobs;
    removeOnFail?: boolean | number | KeepJobs;
    sizeLimit?: number;
    stackTraceLimit?: number;
    timestamp?: number;
}
export interface JobsOptions extends DefaultJobOptions {
    jobId?: string;
    deduplication?: DeduplicationOptions;
    /** In a queue with `orderByKey`, the jobs of one id run one at a time and in order. */
    group?: {
        id: string | number;
    };
}
/** The facts of a job that never change. */
export interface Label {
    opts: JobsOptions;
    /** By default that of the record. */
    timestamp?: number;
    /** Present if the job's id is not that of its place. */
    id?: string;
    /** The last attempt of the job that this record replaces. */
    past?: Ending;
    /** The progress of that job. */
    progress?: unknown;
    /** Present in the jobs of a scheduler. */
    repeat?: Repeat;
}
export interface Repeat {
    key: string;
    startDate?: number;
    endDate?: number;
    /** The tick after a `startDate` that was in the future. */
    firstTick?: number;
    pattern?: string;
    tz?: string;
    every?: number;
}
export declare const TEMPLATE_OPTIONS: string[];
/** Checks `options` over `defaults`, and returns them as a job has them. */
export declare function normalize(defaults: JobsOptions, options?: JobsOptions): JobsOptions;
/** The rule that the option `name` stands for. An empty one keeps all jobs. */
export declare function keepOf(name: string, option: DefaultJobOptions["removeOnFail"]): KeepJobs | undefined;
export declare function encodeJob(name: string, data: unknown, label: Label): wire.NewJob;
/** The label of a job, unless another kind of producer has added it. */
export declare function labelOf(headers?: wire.Header[]): Label | undefined;
/** The id that a node knows. The prefix keeps it apart from a `jobId`. */
export declare function deduplicationKey(id: string): string;
export declare function checkDeduplication({ jobId, deduplication }: JobsOptions): void;
