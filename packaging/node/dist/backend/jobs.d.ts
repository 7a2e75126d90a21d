import type { JobJson, RetryOptions } from "bullmq";
import { type FinishedState } from "../store/finished.js";
import { Scheduling } from "./schedulers.js";
export declare abstract class Jobs extends Scheduling {
    #private;
    addJob(job: JobJson, jobId: string): Promise<string>;
    /** If it rejects, some may have been added. */
    addJobs(entries: {
        job: JobJson;
        jobId: string;
    }[], onAdded?: (index: number, id: string) => void): Promise<string[]>;
    promote(jobId: string): Promise<void>;
    retryFinishedJob({ id }: {
        id?: string;
    }, state: FinishedState, options?: RetryOptions): Promise<void>;
    /** Resolves with 0 if the job is active. */
    remove(jobId: string): Promise<number>;
    retryFinishedJobs(state?: FinishedState, _count?: number, timestamp?: number): Promise<number>;
    promoteJobs(): Promise<number>;
    drain(delayed: boolean): Promise<void>;
    cleanJobsByState(state: string, timestamp: number, limit?: number): Promise<string[]>;
    obliterate({ force }: {
        force: boolean;
    }): Promise<number>;
}
