import type { JobsOptions } from "bullmq";
import type * as wire from "../wire.js";
import { type Repeat } from "./options.js";
import type { Store } from "./store.js";
/** The job of each tick. */
interface Template {
    name: string;
    data: unknown;
    opts: JobsOptions;
}
export interface Scheduler extends Omit<Repeat, "firstTick">, Template {
    /** The time of the next job, in milliseconds since 1970. */
    next: number | undefined;
}
export declare class Schedulers {
    #private;
    constructor(store: Store);
    /** Resolves with the id and the delay of the next job. With `immediately`, a `pattern` gets one at once too. */
    upsert(repeat: Repeat, { name, data, opts }: Template, immediately: boolean): Promise<[string, number]>;
    remove(key: string): Promise<boolean>;
    /** From the one whose job is next. */
    list(): Promise<Scheduler[]>;
    get(key: string): Promise<Scheduler | undefined>;
    /** True for a job that must not run. A schedule has no dates, so a worker keeps them, and deletes it after its end. */
    isSurplus(taken: wire.TakenJob, report: (error: Error) => void): Promise<boolean>;
}
/** The id by which a node finds the latest job of a scheduler. */
export declare function jobKey(key: string): string;
export {};
