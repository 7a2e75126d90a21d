"use strict";
// The options of a job, and their form in a request.
//
// Stored format: the header `bullmq` has a `Label` as JSON, and `name` the job's name.
Object.defineProperty(exports, "__esModule", { value: true });
exports.ATTEMPTS_MAX = exports.STALLS_MAX = exports.PRIORITY_MAX = void 0;
exports.keepOf = keepOf;
exports.encodeJob = encodeJob;
exports.labelOf = labelOf;
exports.deduplicationKey = deduplicationKey;
const check_js_1 = require("../check.js");
const headers_js_1 = require("./headers.js");
exports.PRIORITY_MAX = 255;
/** A node counts each delivery, but a stall is no attempt in BullMQ. So a job gets these on top, and its worker counts. */
exports.STALLS_MAX = 10;
/** One more for the first time that the job is put off, and one in which its worker fails it for its stalls. */
const SPARE_DELIVERIES = exports.STALLS_MAX + 2;
const DELIVERIES_MAX = 1000;
exports.ATTEMPTS_MAX = DELIVERIES_MAX - SPARE_DELIVERIES;
const LABEL = "bullmq";
/** The rule that `removeOnComplete` or `removeOnFail` stands for. An empty one keeps all jobs. */
function keepOf(option) {
    if (option === undefined || option === null)
        return undefined;
    if (typeof option === "boolean")
        return option ? { count: 0 } : {};
    if (typeof option === "number")
        return option < 0 ? {} : { count: option };
    // Its `limit` only spreads BullMQ's removals over time.
    return { count: option.count, age: option.age };
}
function encodeJob(name, data, label) {
    const { opts } = label;
    if (typeof name !== "string")
        throw new TypeError("a job's name must be a string");
    return {
        value: JSON.stringify(data) ?? "{}",
        headers: [
            { key: "name", value: name.toWellFormed() },
            { key: LABEL, value: JSON.stringify(label) },
        ],
        key: (0, check_js_1.optional)(opts.group, ({ id }) => (0, check_js_1.text)("group.id", typeof id === "number" ? String(id) : id)),
        delay_ms: (0, check_js_1.optional)(opts.delay, delayMs) || undefined,
        priority: opts.priority || undefined,
        attempts: Math.max(1, opts.attempts ?? 0) + SPARE_DELIVERIES,
        // The worker names each pause. A stalled job has none.
        backoff_ms: 0,
        backoff_type: "fixed",
        ...uniqueness(label),
    };
}
/** The label of a job, unless another kind of producer has added it. */
function labelOf(headers = []) {
    try {
        const label = JSON.parse((0, headers_js_1.headerValue)(headers, LABEL) ?? "");
        return typeof label.opts.attempts === "number" ? label : undefined;
    }
    catch {
        return undefined;
    }
}
/** The id that a node knows. The prefix keeps it apart from a `jobId`. */
function deduplicationKey(id) {
    return `deduplication:${id}`;
}
function uniqueness({ id, opts }) {
    if (id !== undefined)
        return { id, unique_until: "removal" };
    if (!opts.deduplication)
        return {};
    const { ttl } = opts.deduplication;
    return { id: deduplicationKey(opts.deduplication.id), ...(ttl ? { unique_ms: ttl } : { unique_until: "end" }) };
}
/** A delay is often computed from a date, so it may have a fraction or be in the past. */
function delayMs(delay) {
    return (0, check_js_1.integer)("delay", typeof delay === "number" ? Math.max(0, Math.ceil(delay)) : delay, 0);
}
