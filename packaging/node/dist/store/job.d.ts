import type { JobProgress, JobState, JobsOptions } from "bullmq";
import type * as wire from "../wire.js";
import { type Ending, type Interim } from "./notes.js";
import { type Repeat } from "./options.js";
import { type Status } from "./store.js";
export interface Job extends Omit<Ending, "jobId" | "delivery" | "isExhausted" | "keep" | "isSkipped"> {
    id: string;
    name: string;
    data: unknown;
    opts: JobsOptions;
    timestamp: number;
    delay: number;
    priority: number;
    progress: JobProgress;
    stacktrace: string[];
    /** Present if a scheduler has added it. */
    repeat: Repeat | undefined;
}
export declare function stateOf(status: Status | undefined): JobState | "unknown";
export declare function priorityOf({ record }: Pick<Status, "record">): number;
/** The job in `record`. Without one, because retention has deleted it, the job has neither name nor data. */
export declare function jobOfRecord(place: wire.Place, record: wire.Record | null): Job;
export declare function dataOf(record: wire.Record | null): unknown;
export declare function jobOfStatus(status: Status): Job;
/** Gives `job` what its workers have stored. */
export declare function restore(job: Job, ending: Ending, interim: Partial<Interim>): void;
