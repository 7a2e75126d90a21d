"use strict";
// The errors and the warnings for what BullMQ has and Ottla lacks.
Object.defineProperty(exports, "__esModule", { value: true });
exports.REPLACE = exports.KEYS = exports.FLOWS = void 0;
exports.unsupported = unsupported;
exports.warnOfLogs = warnOfLogs;
exports.warnOfMetrics = warnOfMetrics;
const warn_js_1 = require("../warn.js");
exports.FLOWS = "there are no flows; add the next job from the processor";
exports.KEYS = "remove the job, which frees its id unless `removeOnComplete` or `removeOnFail` has dropped it";
exports.REPLACE = "a stored job does not change; remove it, and add it again";
function unsupported(what, hint) {
    return new TypeError(`ottla does not support ${what}: ${hint}`);
}
function warnOfLogs() {
    (0, warn_js_1.warnOnce)("OTTLA_JOB_LOG", "job.log stores nothing on Ottla: report progress, or use your own logger");
}
function warnOfMetrics() {
    (0, warn_js_1.warnOnce)("OTTLA_METRICS", "BullMQ's metrics stay empty on Ottla: the nodes export those of queues to Prometheus");
}
