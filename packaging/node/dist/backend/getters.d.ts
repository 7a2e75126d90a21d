import type { JobJson, JobState, JobType } from "bullmq";
import { Missing } from "./missing.js";
export declare abstract class Getters extends Missing {
    #private;
    getJobData(jobId: string): Promise<JobJson | undefined>;
    getState(jobId: string): Promise<JobState | "unknown">;
    isJobInState(state: string, jobId: string): Promise<boolean>;
    /** Does not fail if the queue closes meanwhile: `waitUntilFinished` may have got its event first, and catches nothing. */
    isFinished(jobId: string, withResult?: boolean): Promise<number | [number, string]>;
    getDeduplicationJobId(id: string): Promise<string | null>;
    /** With `dueBefore`, only the delayed jobs that are due before that time count. */
    getCounts(types: JobType[], dueBefore?: number): Promise<number[]>;
    getCountsPerPriority(priorities: number[]): Promise<number[]>;
    getRanges(types: JobType[], start?: number, end?: number, asc?: boolean): Promise<[string][]>;
    /** The workers that have made a request in the last 90 s, as the lines of Redis' `CLIENT LIST`. */
    getClientList(): Promise<string[]>;
}
