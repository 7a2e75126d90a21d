import type * as wire from "../wire.js";
import { type Job } from "./job.js";
import { type Ending } from "./notes.js";
import { type KeepJobs, type Label } from "./options.js";
import type { Store } from "./store.js";
interface Conclusion {
    verdict: wire.Verdict;
    /** 0 if the job runs again. */
    finishedOn: number;
}
export declare class HeldJob {
    #private;
    readonly job: Job;
    readonly taken: wire.TakenJob;
    /** Missing if another kind of producer has added the job. The queue's attempts and backoff apply then. */
    readonly label: Label | undefined;
    /** True if the previous delivery has ended with its lock. */
    hasStalled: boolean;
    constructor(store: Store, taken: wire.TakenJob, report: (error: Error) => void);
    /** Only a new stall counts against the limit, so that a job which has failed for its stalls can be retried. */
    hasStalledBeyond(maxStalledCount: number): boolean;
    /** Brings `job` up to date. Resolves with a verdict if it must not run now. Never rejects. */
    begin(workerName: string | undefined): Promise<wire.Verdict | undefined>;
    updateProgress(progress: unknown): Promise<void>;
    updateData(data: unknown): Promise<void>;
    /** Resolves once no note is on its way. A verdict must not overtake one. */
    noted(): Promise<unknown>;
    /** Throws if `result` is not fit for JSON. The job's own rule outranks `workerKeep`. */
    completion(result: unknown, workerKeep: KeepJobs | undefined): Conclusion;
    /** The next attempt follows after `pause` milliseconds; -1 means none. */
    failure(cause: Pick<Ending, "failedReason" | "stacktrace">, pause: number, workerKeep?: KeepJobs): Conclusion;
    /** The first time it is a release, after which the node's count of deliveries tells that the job has a past. */
    postponement(until: number): Promise<wire.Verdict>;
}
/** Returns `until`, or throws if a job cannot be put off for so long. */
export declare function checkPutOff(until: number): number;
export {};
