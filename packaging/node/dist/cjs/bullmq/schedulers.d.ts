import { type Untyped } from "../job.js";
import type * as wire from "../wire.js";
import { Job } from "./job.js";
import { type DefaultJobOptions } from "./options.js";
import type { Store } from "./store.js";
/** Either `pattern` or `every`. */
export interface RepeatOptions {
    /** A cron expression. */
    pattern?: string;
    /** The time zone of `pattern`. By default that of this machine. */
    tz?: string;
    /** An interval in milliseconds, of at least a second. The first job is added at once. */
    every?: number;
    /** True to add a job at once for a `pattern` too. */
    immediately?: boolean;
    /** Only with a `pattern`. */
    startDate?: Date | string | number;
    endDate?: Date | string | number;
}
export interface JobTemplate<Data = Untyped, Name extends string = string> {
    /** By default the scheduler's id. */
    name?: Name;
    data?: Data;
    opts?: Omit<DefaultJobOptions, "delay" | "timestamp">;
}
export interface JobSchedulerJson<Data = Untyped> {
    key: string;
    name: string;
    pattern?: string;
    tz?: string;
    every?: number;
    startDate?: number;
    endDate?: number;
    /** The time of the next job, in milliseconds since 1970. */
    next?: number;
    template?: {
        data?: Data;
        opts?: DefaultJobOptions;
    };
}
export declare class Schedulers {
    #private;
    constructor(store: Store);
    /** Resolves with the next job. */
    upsert(key: string, repeat: RepeatOptions, template: JobTemplate, defaults: DefaultJobOptions): Promise<Job>;
    remove(key: string): Promise<boolean>;
    /** From the one whose job is next. */
    list(): Promise<JobSchedulerJson[]>;
    get(key: string): Promise<JobSchedulerJson | undefined>;
    /** True for a job that must not run. A schedule has no dates, so a worker keeps them, and deletes it after its end. */
    isSurplus(taken: wire.TakenJob, report: (error: Error) => void): Promise<boolean>;
}
/** The id by which a node finds the latest job of a scheduler. */
export declare function jobKey(key: string): string;
