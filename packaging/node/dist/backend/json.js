"use strict";
// A job and its errors in the forms that BullMQ expects of a backend.
Object.defineProperty(exports, "__esModule", { value: true });
exports.TOO_LONG = void 0;
exports.jsonOf = jsonOf;
exports.returnvalueOf = returnvalueOf;
exports.missingJob = missingJob;
exports.missingLock = missingLock;
exports.lockMismatch = lockMismatch;
exports.notInState = notInState;
const warn_js_1 = require("../warn.js");
/** Stands for a result that a node had no room for. */
exports.TOO_LONG = "ottla does not support a returnvalue of more than about 3,800 bytes; the job has completed";
/** The values of BullMQ's `ErrorCode`. */
const CODES = { missing: -1, unlocked: -2, state: -3, mismatch: -6 };
function jsonOf(job) {
    const { repeat } = job;
    return {
        id: job.id,
        name: job.name,
        data: JSON.stringify(job.data ?? null),
        opts: (repeat ? { ...job.opts, repeat: repeatOptionsOf(repeat) } : job.opts),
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
        failedReason: job.failedReason,
        stacktrace: JSON.stringify(job.stacktrace),
        returnvalue: returnvalueOf(job),
        deduplicationId: job.opts.deduplication?.id,
        repeatJobKey: repeat?.key,
    };
}
function returnvalueOf({ returnvalue, isTooLong }) {
    if (isTooLong)
        (0, warn_js_1.warnOnce)("OTTLA_RETURNVALUE", `${exports.TOO_LONG}, and has this text in its place`);
    return JSON.stringify(isTooLong ? exports.TOO_LONG : (returnvalue ?? null));
}
function missingJob(jobId, command) {
    return coded(`Missing key for job ${jobId}. ${command}`, CODES.missing);
}
function missingLock(jobId, command) {
    return coded(`Missing lock for job ${jobId}. ${command}`, CODES.unlocked);
}
function lockMismatch(jobId, command) {
    return coded(`Lock mismatch for job ${jobId}. Cmd ${command} from active`, CODES.mismatch);
}
function notInState(jobId, state, command) {
    return coded(`Job ${jobId} is not in the ${state} state. ${command}`, CODES.state);
}
/** A worker drops a scheduler's job that has neither `pattern` nor `every`, which a stored job may lack. */
function repeatOptionsOf({ pattern, tz, every, startDate, endDate }) {
    return { pattern, tz, every: pattern ? undefined : (every ?? Infinity), startDate, endDate };
}
function coded(message, code) {
    return Object.assign(new Error(message), { code });
}
