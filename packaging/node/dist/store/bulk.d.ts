import type { JobType } from "bullmq";
import { type FinishedState } from "./finished.js";
import { type Store } from "./store.js";
export declare class Bulk {
    #private;
    constructor(store: Store);
    /** Removes the waiting and the prioritized jobs, and with `delayed` those too. A scheduler keeps its next job. */
    drain(delayed: boolean): Promise<void>;
    /** Removes up to `limit` jobs (0 for all) from `before` or earlier, and resolves with their ids. */
    clean(type: JobType, before: number, limit: number): Promise<string[]>;
    /** Deletes the queue. Resolves with false if a job is active, unless `force`. */
    obliterate(force: boolean): Promise<boolean>;
    /** Retries the jobs that have reached `state` until `timestamp`. */
    retry(state: FinishedState, timestamp: number): Promise<void>;
    promote(): Promise<void>;
}
