// The names of BullMQ that throw. They are missing from the types, so that a compiler finds them first.

import { checkOptions } from "../check.js";
import { warnOnce } from "../warn.js";

export const FLOWS = "there are no flows; add the next job from the processor";
const LOGS = "jobs have no logs; report progress, or use your own logger";
const MANUAL = "only a worker's processor gets and finishes jobs";
const REDIS = "there is no Redis behind the queue";
const METRICS = "the nodes export the metrics of queues to Prometheus";
const LOCKS = "locks are renewed automatically, and the queue's leader ends them";
const RATES = "put the job off with `job.moveToDelayed`, or set a `limiter`";
export const KEYS = "remove the job, which frees its id unless `removeOnComplete` or `removeOnFail` has dropped it";
export const REPLACE = "a stored job does not change; remove it, and add it again";

/** Hints by the names to which they apply, with spaces between them. */
type Hints = Record<string, string>;

export const QUEUE_MEMBERS: Hints = {
  "getWaitingChildren getWaitingChildrenCount getDependencies": FLOWS,
  "addJobLog getJobLogs": LOGS,
  "getMetrics exportPrometheusMetrics recordJobCountsMetric": METRICS,
  isMaxed: "compare `getActiveCount` with `getGlobalConcurrency`",
  "rateLimit getRateLimitTtl removeRateLimitKey": RATES,
  "removeDeduplicationKey removeDebounceKey getDebounceJobId": KEYS,
  updateJobProgress: "only the processor reports progress",
  "getRepeatableJobs removeRepeatable removeRepeatableByKey": "use job schedulers",
  "getMeta getVersion getRanges getQueueEvents trimEvents removeOrphanedJobs removeDeprecatedPriorityKey": REDIS,
};

export const WORKER_MEMBERS: Hints = {
  "getNextJob processJob": MANUAL,
  rateLimit: RATES,
  "extendJobLocks startStalledCheckTimer": LOCKS,
};

export const JOB_MEMBERS: Hints = {
  clearLogs: LOGS,
  "moveToCompleted moveToFailed": MANUAL,
  "changeDelay changePriority": REPLACE,
  extendLock: LOCKS,
  removeDeduplicationKey: KEYS,
  discard: "throw an `UnrecoverableError`",
  "asJSON asJSONSandbox": "use `toJSON`",
  "moveToWaitingChildren getChildrenValues getDependencies getDependenciesCount removeChildDependency": FLOWS,
  "getFailedChildrenValues getIgnoredChildrenFailures removeUnprocessedChildren": FLOWS,
};

export const JOB_STATICS: Hints = { "create createBulk fromId fromJSON addJobLog": "use the methods of `Queue`" };

export const BASE_PROPERTIES: Hints = { "client backend keys toKey jobScheduler repeat": REDIS };

const OPTIONS = byName({
  "parent failParentOnFailure continueParentOnFailure ignoreDependencyOnFailure removeDependencyOnFailure": FLOWS,
  lifo: "jobs are delivered from the oldest; give the others a `priority`",
  repeat: "use `queue.upsertJobScheduler`",
  "lockRenewTime skipLockRenewal skipStalledCheck": LOCKS,
  "useWorkerThreads workerForkOptions workerThreadsOptions": "a processor is a function in this thread",
  "extend replace reschedule keepLastIfActive": REPLACE,
  limit: "give the scheduler an `endDate`",
});

export function unsupported(what: string, hint: string): TypeError {
  return new TypeError(`ottla does not support ${what}: ${hint}`);
}

export function warnOfLogs(): void {
  warnOnce("OTTLA_JOB_LOG", `job.log stores nothing on Ottla: ${LOGS}`);
}

export function warnOfMetrics(): void {
  warnOnce("OTTLA_METRICS", `BullMQ's metrics stay empty on Ottla: ${METRICS}`);
}

/** Throws unless `options` has only `known` ones. */
export function checkKnown(what: string, options: unknown, known: readonly string[]): void {
  checkOptions(what, options, known, OPTIONS);
}

/** Gives `target` a method, or a property, that throws for each name of `hints`. */
export function refuse(target: object, owner: string, hints: Hints, kind: "value" | "get" = "value"): void {
  for (const [name, hint] of byName(hints)) {
    const fail = () => {
      throw unsupported(`${owner}.${name}`, hint);
    };
    Object.defineProperty(target, name, {
      [kind]: fail,
      configurable: true,
      ...(kind === "value" && { writable: true }),
    });
  }
}

function byName(hints: Hints): Map<string, string> {
  return new Map(Object.entries(hints).flatMap(([names, hint]) => names.split(" ").map((name) => [name, hint])));
}

/** It can be imported, as frameworks do, but not constructed. */
export class FlowProducer {
  constructor(..._: unknown[]) {
    throw unsupported("FlowProducer", FLOWS);
  }
}

export class QueueEventsProducer {
  constructor(..._: unknown[]) {
    throw unsupported("QueueEventsProducer", "write your own events to a topic");
  }
}

/** Minutes, for the option `metrics`. */
export const MetricsTime = {
  ONE_MINUTE: 1,
  FIVE_MINUTES: 5,
  FIFTEEN_MINUTES: 15,
  THIRTY_MINUTES: 30,
  ONE_HOUR: 60,
  ONE_WEEK: 7 * 24 * 60,
  TWO_WEEKS: 14 * 24 * 60,
  ONE_MONTH: 56 * 24 * 60,
} as const;
