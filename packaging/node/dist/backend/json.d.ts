import type { JobJson } from "bullmq";
import type { Job } from "../store/job.js";
import type { Ending } from "../store/notes.js";
/** Stands for a result that a node had no room for. */
export declare const TOO_LONG = "ottla does not support a returnvalue of more than about 3,800 bytes; the job has completed";
export declare function jsonOf(job: Job): JobJson;
export declare function returnvalueOf({ returnvalue, isTooLong }: Pick<Ending, "returnvalue" | "isTooLong">): string;
export declare function missingJob(jobId: string, command: string): Error;
export declare function missingLock(jobId: string, command: string): Error;
export declare function lockMismatch(jobId: string, command: string): Error;
export declare function notInState(jobId: string, state: string, command: string): Error;
