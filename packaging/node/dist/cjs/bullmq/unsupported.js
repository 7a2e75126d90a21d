"use strict";
// The names of BullMQ that throw. They are missing from the types, so that a compiler finds them first.
Object.defineProperty(exports, "__esModule", { value: true });
exports.MetricsTime = exports.QueueEventsProducer = exports.FlowProducer = exports.BASE_PROPERTIES = exports.JOB_STATICS = exports.JOB_MEMBERS = exports.WORKER_MEMBERS = exports.QUEUE_MEMBERS = exports.REPLACE = exports.KEYS = exports.FLOWS = void 0;
exports.unsupported = unsupported;
exports.warnOfLogs = warnOfLogs;
exports.warnOfMetrics = warnOfMetrics;
exports.checkKnown = checkKnown;
exports.refuse = refuse;
const check_js_1 = require("../check.js");
const warn_js_1 = require("../warn.js");
exports.FLOWS = "there are no flows; add the next job from the processor";
const LOGS = "jobs have no logs; report progress, or use your own logger";
const MANUAL = "only a worker's processor gets and finishes jobs";
const REDIS = "there is no Redis behind the queue";
const METRICS = "the nodes export the metrics of queues to Prometheus";
const LOCKS = "locks are renewed automatically, and the queue's leader ends them";
const RATES = "put the job off with `job.moveToDelayed`, or set a `limiter`";
exports.KEYS = "remove the job, which frees its id unless `removeOnComplete` or `removeOnFail` has dropped it";
exports.REPLACE = "a stored job does not change; remove it, and add it again";
exports.QUEUE_MEMBERS = {
    "getWaitingChildren getWaitingChildrenCount getDependencies": exports.FLOWS,
    "addJobLog getJobLogs": LOGS,
    "getMetrics exportPrometheusMetrics recordJobCountsMetric": METRICS,
    isMaxed: "compare `getActiveCount` with `getGlobalConcurrency`",
    "rateLimit getRateLimitTtl removeRateLimitKey": RATES,
    "removeDeduplicationKey removeDebounceKey getDebounceJobId": exports.KEYS,
    updateJobProgress: "only the processor reports progress",
    "getRepeatableJobs removeRepeatable removeRepeatableByKey": "use job schedulers",
    "getMeta getVersion getRanges getQueueEvents trimEvents removeOrphanedJobs removeDeprecatedPriorityKey": REDIS,
};
exports.WORKER_MEMBERS = {
    "getNextJob processJob": MANUAL,
    rateLimit: RATES,
    "extendJobLocks startStalledCheckTimer": LOCKS,
};
exports.JOB_MEMBERS = {
    clearLogs: LOGS,
    "moveToCompleted moveToFailed": MANUAL,
    "changeDelay changePriority": exports.REPLACE,
    extendLock: LOCKS,
    removeDeduplicationKey: exports.KEYS,
    discard: "throw an `UnrecoverableError`",
    "asJSON asJSONSandbox": "use `toJSON`",
    "moveToWaitingChildren getChildrenValues getDependencies getDependenciesCount removeChildDependency": exports.FLOWS,
    "getFailedChildrenValues getIgnoredChildrenFailures removeUnprocessedChildren": exports.FLOWS,
};
exports.JOB_STATICS = { "create createBulk fromId fromJSON addJobLog": "use the methods of `Queue`" };
exports.BASE_PROPERTIES = { "client backend keys toKey jobScheduler repeat": REDIS };
const OPTIONS = byName({
    "parent failParentOnFailure continueParentOnFailure ignoreDependencyOnFailure removeDependencyOnFailure": exports.FLOWS,
    lifo: "jobs are delivered from the oldest; give the others a `priority`",
    repeat: "use `queue.upsertJobScheduler`",
    "lockRenewTime skipLockRenewal skipStalledCheck": LOCKS,
    "useWorkerThreads workerForkOptions workerThreadsOptions": "a processor is a function in this thread",
    "extend replace reschedule keepLastIfActive": exports.REPLACE,
    limit: "give the scheduler an `endDate`",
});
function unsupported(what, hint) {
    return new TypeError(`ottla does not support ${what}: ${hint}`);
}
function warnOfLogs() {
    (0, warn_js_1.warnOnce)("OTTLA_JOB_LOG", `job.log stores nothing on Ottla: ${LOGS}`);
}
function warnOfMetrics() {
    (0, warn_js_1.warnOnce)("OTTLA_METRICS", `BullMQ's metrics stay empty on Ottla: ${METRICS}`);
}
/** Throws unless `options` has only `known` ones. */
function checkKnown(what, options, known) {
    (0, check_js_1.checkOptions)(what, options, known, OPTIONS);
}
/** Gives `target` a method, or a property, that throws for each name of `hints`. */
function refuse(target, owner, hints, kind = "value") {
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
function byName(hints) {
    return new Map(Object.entries(hints).flatMap(([names, hint]) => names.split(" ").map((name) => [name, hint])));
}
/** It can be imported, as frameworks do, but not constructed. */
class FlowProducer {
    constructor(..._) {
        throw unsupported("FlowProducer", exports.FLOWS);
    }
}
exports.FlowProducer = FlowProducer;
class QueueEventsProducer {
    constructor(..._) {
        throw unsupported("QueueEventsProducer", "write your own events to a topic");
    }
}
exports.QueueEventsProducer = QueueEventsProducer;
/** Minutes, for the option `metrics`. */
exports.MetricsTime = {
    ONE_MINUTE: 1,
    FIVE_MINUTES: 5,
    FIFTEEN_MINUTES: 15,
    THIRTY_MINUTES: 30,
    ONE_HOUR: 60,
    ONE_WEEK: 7 * 24 * 60,
    TWO_WEEKS: 14 * 24 * 60,
    ONE_MONTH: 56 * 24 * 60,
};
