import { type Untyped } from "./job.js";
import { type JobsOptions } from "./job-options.js";
import type * as wire from "./wire.js";
/** Either `pattern` or `every`. */
export interface RepeatOptions {
    /** A cron expression. */
    pattern?: string;
    /** The time zone of `pattern`, such as `Europe/Berlin`. The default is UTC, not the zone of this machine. */
    tz?: string;
    /** An interval in milliseconds. The ticks are its multiples since 1970. */
    every?: number;
}
/** The job of each tick. */
export interface JobTemplate<Data = Untyped, Name extends string = string> {
    /** By default the scheduler's id. */
    name?: Name;
    data?: Data;
    opts?: Pick<JobsOptions, "attempts" | "backoff" | "removeOnComplete" | "removeOnFail">;
}
export interface JobScheduler<Data = Untyped> extends RepeatOptions {
    /** The scheduler's id. */
    key: string;
    /** The name of its jobs. */
    name: string;
    /** The next tick, in milliseconds since 1970. */
    next: number | undefined;
    template: {
        data: Data;
        opts: JobsOptions;
    };
}
export declare function scheduleRoute(id: string): string;
export declare function encodeSchedule(id: string, repeat: RepeatOptions, template: JobTemplate, { attempts, backoff }: JobsOptions): wire.NewSchedule;
export declare function decodeSchedule(schedule: wire.Schedule): JobScheduler;
