import type { JobsOptions } from "bullmq";
import type * as wire from "../wire.js";
import type { Ending } from "./notes.js";
export declare const PRIORITY_MAX = 255;
/** A node counts each delivery, but a stall is no attempt in BullMQ. So a job gets these on top, and its worker counts. */
export declare const STALLS_MAX = 10;
export declare const ATTEMPTS_MAX: number;
/** The finished jobs to keep: the latest `count`, and those of the last `age` seconds. */
export interface KeepJobs {
    count?: number;
    age?: number;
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
    /** The place of the first record of that job, which is the only one for other share groups. */
    first?: wire.Place;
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
/** The rule that `removeOnComplete` or `removeOnFail` stands for. An empty one keeps all jobs. */
export declare function keepOf(option: boolean | number | KeepJobs | null | undefined): KeepJobs | undefined;
export declare function encodeJob(name: string, data: unknown, label: Label): wire.NewJob;
/** The label of a job, unless another kind of producer has added it. */
export declare function labelOf(headers?: wire.Header[]): Label | undefined;
/** The id that a node knows. The prefix keeps it apart from a `jobId`. */
export declare function deduplicationKey(id: string): string;
