"use strict";
// The errors with which a processor says that its job has not failed.
Object.defineProperty(exports, "__esModule", { value: true });
exports.WaitingChildrenError = exports.RateLimitError = exports.WaitingError = exports.DelayedError = void 0;
/** The processor has called `job.moveToDelayed`. */
class DelayedError extends Error {
    name = "DelayedError";
}
exports.DelayedError = DelayedError;
/** The processor has called `job.moveToWait`. */
class WaitingError extends Error {
    name = "WaitingError";
}
exports.WaitingError = WaitingError;
/** The job waits again, and has not used an attempt. */
class RateLimitError extends Error {
    name = "RateLimitError";
}
exports.RateLimitError = RateLimitError;
/** It can be imported, but `job.moveToWaitingChildren` throws. */
class WaitingChildrenError extends Error {
    name = "WaitingChildrenError";
}
exports.WaitingChildrenError = WaitingChildrenError;
