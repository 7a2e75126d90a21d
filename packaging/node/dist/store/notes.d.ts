import type * as wire from "../wire.js";
import type { Change } from "./changes.js";
import type { KeepJobs } from "./options.js";
/** The reason of a job that is dead although no worker has failed it. */
export declare const STALLED = "job stalled more than allowable limit";
/** The end of a job's latest delivery. */
export interface Ending {
    failedReason?: string;
    returnvalue?: unknown;
    /** In place of a `returnvalue` that did not fit. */
    isTooLong?: boolean;
    /** Missing if another kind of worker has ended it. */
    jobId?: string;
    attemptsMade: number;
    attemptsStarted: number;
    stalledCounter: number;
    /** The node's number of that delivery. The later ones that have left no ending have stalled. */
    delivery: number;
    processedOn?: number;
    processedBy?: string;
    finishedOn?: number;
    /** The pause before the next delivery. */
    delay?: number;
    /** True if the job has failed in its last attempt. */
    isExhausted?: boolean;
    /** The rule by which this ending removes finished jobs. */
    keep?: KeepJobs;
    /** True for a tick that is outside its scheduler's dates or has a successor. No processor has seen it. */
    isSkipped?: boolean;
    stacktrace?: string[];
}
/** What a processor has stored while it ran. */
export interface Interim {
    progress?: unknown;
    /** From `updateData`, against the data of the record. */
    changes?: Change[];
    /** From `moveToDelayed`, if that has left no ending. */
    delay?: number;
    jobId: string;
    attemptsStarted: number;
    /** Counts the calls of `updateProgress`, so that a repeated value is an event too. */
    reports: number;
}
/** Shortens what does not fit: stack traces first, from the oldest. A result is kept whole or not at all. */
export declare function encodeEnding(whole: Ending): string;
export declare function encodeInterim(interim: Interim, method: string): string;
/** The ending of a job, also if another kind of worker has had it. */
export declare function endingOf(status: Pick<wire.Job, "state" | "attempts" | "reason" | "result" | "result_truncated">): Ending;
export declare function interimOf({ progress }: Pick<wire.Job, "progress">): Partial<Interim>;
/** Other producers and workers write what they like, and a long result is truncated. */
export declare function parseOrKeep(value: string | null | undefined): unknown;
