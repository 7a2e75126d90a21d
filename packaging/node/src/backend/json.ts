// A job and its errors in the forms that BullMQ expects of a backend.

import type { JobJson, JobsOptions } from "bullmq";

import type { Job } from "../store/job.js";
import type { Ending } from "../store/notes.js";
import type { Repeat } from "../store/options.js";
import { warnOnce } from "../warn.js";

/** Stands for a result that a node had no room for. */
export const TOO_LONG = "ottla does not support a returnvalue of more than about 3,800 bytes; the job has completed";

/** The values of BullMQ's `ErrorCode`. */
const CODES = { missing: -1, unlocked: -2, state: -3, mismatch: -6 };

export function jsonOf(job: Job): JobJson {
  const { repeat } = job;
  return {
    id: job.id,
    name: job.name,
    data: JSON.stringify(job.data ?? null),
    opts: (repeat ? { ...job.opts, repeat: repeatOptionsOf(repeat) } : job.opts) as JobsOptions,
    progress: job.progress,
    delay: job.delay,
    priority: job.priority,
    timestamp: job.timestamp,
    attemptsMade: job.attemptsMade,
    attemptsStarted: job.attemptsStarted,
    stalledCounter: job.stalledCounter,
    processedOn: job.processedOn,
    processedBy: job.processedBy,
    finishedOn: job.finishedOn,
    failedReason: job.failedReason as string,
    stacktrace: JSON.stringify(job.stacktrace),
    returnvalue: returnvalueOf(job),
    deduplicationId: job.opts.deduplication?.id,
    repeatJobKey: repeat?.key,
  };
}

export function returnvalueOf({ returnvalue, isTooLong }: Pick<Ending, "returnvalue" | "isTooLong">): string {
  if (isTooLong) warnOnce("OTTLA_RETURNVALUE", `${TOO_LONG}, and has this text in its place`);
  return JSON.stringify(isTooLong ? TOO_LONG : (returnvalue ?? null));
}

export function missingJob(jobId: string, command: string): Error {
  return coded(`Missing key for job ${jobId}. ${command}`, CODES.missing);
}

export function missingLock(jobId: string, command: string): Error {
  return coded(`Missing lock for job ${jobId}. ${command}`, CODES.unlocked);
}

export function lockMismatch(jobId: string, command: string): Error {
  return coded(`Lock mismatch for job ${jobId}. Cmd ${command} from active`, CODES.mismatch);
}

export function notInState(jobId: string, state: string, command: string): Error {
  return coded(`Job ${jobId} is not in the ${state} state. ${command}`, CODES.state);
}

/** A worker drops a scheduler's job that has neither `pattern` nor `every`, which a stored job may lack. */
function repeatOptionsOf({ pattern, tz, every, startDate, endDate }: Repeat): object {
  return { pattern, tz, every: pattern ? undefined : (every ?? Infinity), startDate, endDate };
}

function coded(message: string, code: number): Error {
  return Object.assign(new Error(message), { code });
}
