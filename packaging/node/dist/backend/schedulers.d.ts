import type { JobsOptions, RepeatableOptions } from "bullmq";
import { Settings } from "./settings.js";
export declare abstract class Scheduling extends Settings {
    #private;
    addJobScheduler(key: string, next: number, data: string, templateOptions: JobsOptions, { name, pattern, tz, every, startDate, endDate, limit, offset }: RepeatableOptions, firstOptions: JobsOptions): Promise<[string, number]>;
    updateJobSchedulerNextMillis(): Promise<null>;
    /** Resolves with 0 if there was one. */
    removeJobScheduler(key: string): Promise<number>;
    isJobScheduler(key: string): Promise<boolean>;
    getJobScheduler(key: string): Promise<[string[] | null, string | null]>;
    getJobSchedulerData(key: string): Promise<Record<string, string>>;
    getJobSchedulersRange(start: number, end: number, asc: boolean): Promise<string[]>;
    getJobSchedulersCount(): Promise<number>;
}
