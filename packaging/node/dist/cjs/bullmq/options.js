"use strict";
// The options of a job, and their form in a request.
//
// Stored format: the header `bullmq` has a `Label` as JSON, and `name` the job's name.
Object.defineProperty(exports, "__esModule", { value: true });
exports.TEMPLATE_OPTIONS = exports.ATTEMPTS_MAX = exports.STALLS_MAX = exports.PRIORITY_MAX = void 0;
exports.normalize = normalize;
exports.keepOf = keepOf;
exports.encodeJob = encodeJob;
exports.labelOf = labelOf;
exports.deduplicationKey = deduplicationKey;
exports.checkDeduplication = checkDeduplication;
const check_js_1 = require("../check.js");
const job_options_js_1 = require("../job-options.js");
const unsupported_js_1 = require("./unsupported.js");
exports.PRIORITY_MAX = 255;
/** A node counts each delivery, but a stall is no attempt in BullMQ. So a job gets these on top, and its worker counts. */
exports.STALLS_MAX = 10;
/** One more for the first time that the job is put off, and one in which its worker fails it for its stalls. */
const SPARE_DELIVERIES = exports.STALLS_MAX + 2;
const DELIVERIES_MAX = 1000;
exports.ATTEMPTS_MAX = DELIVERIES_MAX - SPARE_DELIVERIES;
const LABEL = "bullmq";
exports.TEMPLATE_OPTIONS = [
    "attempts",
    "backoff",
    "keepLogs",
    "priority",
    "removeOnComplete",
    "removeOnFail",
    "sizeLimit",
    "stackTraceLimit",
];
const KNOWN = [...exports.TEMPLATE_OPTIONS, "delay", "timestamp", "jobId", "deduplication", "group"];
/** Checks `options` over `defaults`, and returns them as a job has them. */
function normalize(defaults, options = {}) {
    const given = Object.entries({ ...defaults, ...options }).filter(([name, value]) => {
        return value !== undefined && value !== null && !(name === "lifo" && value === false);
    });
    const opts = { attempts: 0, ...Object.fromEntries(given) };
    (0, unsupported_js_1.checkKnown)("job", opts, KNOWN);
    (0, check_js_1.integer)("attempts", opts.attempts, 0, exports.ATTEMPTS_MAX);
    if (opts.backoff === 0)
        delete opts.backoff;
    if (opts.backoff !== undefined)
        opts.backoff = checkBackoff(opts.backoff);
    checkPriority(opts);
    checkIds(opts);
    keepOf("removeOnComplete", opts.removeOnComplete);
    keepOf("removeOnFail", opts.removeOnFail);
    return opts;
}
/** The rule that the option `name` stands for. An empty one keeps all jobs. */
function keepOf(name, option) {
    if (option === undefined)
        return undefined;
    if (typeof option === "boolean")
        return option ? { count: 0 } : {};
    if (typeof option === "number")
        return option < 0 ? {} : { count: option };
    // `limit` only spreads BullMQ's removals over time.
    (0, unsupported_js_1.checkKnown)(name, option, ["count", "age", "limit"]);
    return { count: option.count, age: option.age };
}
function encodeJob(name, data, label) {
    const { opts } = label;
    if (typeof name !== "string")
        throw new TypeError("a job's name must be a string");
    const value = JSON.stringify(data) ?? "{}";
    if (opts.sizeLimit && Buffer.byteLength(value) > opts.sizeLimit) {
        throw new Error(`The size of job ${name} exceeds the limit ${opts.sizeLimit} bytes`);
    }
    return {
        value,
        headers: [
            { key: "name", value: name.toWellFormed() },
            { key: LABEL, value: JSON.stringify(label) },
        ],
        key: (0, check_js_1.optional)(opts.group, ({ id }) => (0, check_js_1.text)("group.id", String(id))),
        delay_ms: (0, check_js_1.optional)(opts.delay, job_options_js_1.delayMs) || undefined,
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
        const label = JSON.parse((0, job_options_js_1.headerValue)(headers, LABEL) ?? "");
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
function checkBackoff(backoff) {
    if (typeof backoff === "number")
        return { type: "fixed", delay: backoff };
    (0, unsupported_js_1.checkKnown)("backoff", backoff, ["type", "delay", "jitter"]);
    (0, check_js_1.text)("backoff.type", backoff.type);
    if (!((backoff.jitter ?? 0) >= 0 && (backoff.jitter ?? 0) <= 1))
        throw new RangeError("jitter must be from 0 to 1");
    return backoff;
}
function checkPriority({ priority, delay, group }) {
    if (!priority)
        return;
    (0, check_js_1.integer)("priority", priority, 0, exports.PRIORITY_MAX);
    if (delay && delay > 0)
        throw (0, unsupported_js_1.unsupported)("a job with both priority and delay", "it would go first once it is due");
    if (group)
        throw (0, unsupported_js_1.unsupported)("a job with both priority and group", "the order of a group outranks priorities");
}
function checkIds({ jobId, deduplication }) {
    if (jobId !== undefined) {
        if (/^-?\d+$/.test(String(jobId)))
            throw new Error("Custom Id cannot be integers");
        // BullMQ takes exactly two colons, which an ISO time has.
        if (![1, 3].includes((0, check_js_1.text)("jobId", jobId).split(":").length))
            throw new Error("Custom Id cannot contain :");
    }
    checkDeduplication({ jobId, deduplication });
}
function checkDeduplication({ jobId, deduplication }) {
    if (deduplication === undefined)
        return;
    if (jobId !== undefined)
        throw (0, unsupported_js_1.unsupported)("a job with both jobId and deduplication", "a job has one id");
    (0, unsupported_js_1.checkKnown)("deduplication", deduplication, ["id", "ttl"]);
    (0, check_js_1.text)("deduplication.id", deduplication.id);
    (0, check_js_1.optional)(deduplication.ttl, (ttl) => (0, check_js_1.integer)("deduplication.ttl", ttl, 0));
}
