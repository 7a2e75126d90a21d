// The errors and the warnings for what BullMQ has and Ottla lacks.

import { warnOnce } from "../warn.js";

export const FLOWS = "there are no flows; add the next job from the processor";
export const KEYS = "remove the job, which frees its id unless `removeOnComplete` or `removeOnFail` has dropped it";
export const REPLACE = "a stored job does not change; remove it, and add it again";

export function unsupported(what: string, hint: string): TypeError {
  return new TypeError(`ottla does not support ${what}: ${hint}`);
}

export function warnOfLogs(): void {
  warnOnce("OTTLA_JOB_LOG", "job.log stores nothing on Ottla: report progress, or use your own logger");
}

export function warnOfMetrics(): void {
  warnOnce("OTTLA_METRICS", "BullMQ's metrics stay empty on Ottla: the nodes export those of queues to Prometheus");
}
