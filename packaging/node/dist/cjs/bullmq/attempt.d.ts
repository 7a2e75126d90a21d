import type { Outcome } from "../exchange.js";
import type { Untyped } from "../job.js";
import type * as wire from "../wire.js";
import { type Delivery, type Job } from "./job.js";
import type { KeepJobs } from "./options.js";
import type { Store } from "./store.js";
/** Returns the milliseconds until the next attempt, or -1 for none. */
export type BackoffStrategy = (attemptsMade: number, type?: string, error?: Error, job?: Job) => Promise<number> | number;
/** The worker, as an attempt sees it. */
export interface Context {
    store: Store;
    name: string | undefined;
    maxStalledCount: number;
    backoffStrategy: BackoffStrategy | undefined;
    removeOnComplete: KeepJobs | undefined;
    removeOnFail: KeepJobs | undefined;
    process(job: Job, token: string): Untyped;
    notify(event: string, ...values: unknown[]): void;
    report(error: Error): void;
}
export declare class Attempt implements Delivery {
    #private;
    constructor(context: Context, taken: wire.TakenJob);
    /** Never rejects. */
    run(): Promise<Outcome>;
    updateProgress(progress: unknown): Promise<void>;
    updateData(data: unknown): Promise<void>;
    putOff(until: number): void;
}
