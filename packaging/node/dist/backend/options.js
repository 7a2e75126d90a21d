"use strict";
// BullMQ's options of workers and jobs, as far as the backend has to act on them.
var __createBinding = (this && this.__createBinding) || (Object.create ? (function(o, m, k, k2) {
    if (k2 === undefined) k2 = k;
    var desc = Object.getOwnPropertyDescriptor(m, k);
    if (!desc || ("get" in desc ? !m.__esModule : desc.writable || desc.configurable)) {
      desc = { enumerable: true, get: function() { return m[k]; } };
    }
    Object.defineProperty(o, k2, desc);
}) : (function(o, m, k, k2) {
    if (k2 === undefined) k2 = k;
    o[k2] = m[k];
}));
var __setModuleDefault = (this && this.__setModuleDefault) || (Object.create ? (function(o, v) {
    Object.defineProperty(o, "default", { enumerable: true, value: v });
}) : function(o, v) {
    o["default"] = v;
});
var __importStar = (this && this.__importStar) || (function () {
    var ownKeys = function(o) {
        ownKeys = Object.getOwnPropertyNames || function (o) {
            var ar = [];
            for (var k in o) if (Object.prototype.hasOwnProperty.call(o, k)) ar[ar.length] = k;
            return ar;
        };
        return ownKeys(o);
    };
    return function (mod) {
        if (mod && mod.__esModule) return mod;
        var result = {};
        if (mod != null) for (var k = ownKeys(mod), i = 0; i < k.length; i++) if (k[i] !== "default") __createBinding(result, mod, k[i]);
        __setModuleDefault(result, mod);
        return result;
    };
})();
Object.defineProperty(exports, "__esModule", { value: true });
exports.workerSettings = workerSettings;
exports.workerNameOf = workerNameOf;
exports.encodeJob = encodeJob;
exports.checkJobOptions = checkJobOptions;
const node_crypto_1 = require("node:crypto");
const node_os_1 = require("node:os");
const check_js_1 = require("../check.js");
const limiter_js_1 = require("../store/limiter.js");
const stored = __importStar(require("../store/options.js"));
const unsupported_js_1 = require("../store/unsupported.js");
const warn_js_1 = require("../warn.js");
const LOCK_MS_MIN = 15_000;
const LOCK_MS_MAX = 3_600_000;
/** BullMQ fills it in, so it does not show that the application wants to change the queue's lock. */
const DEFAULT_LOCK_MS = 30_000;
function workerSettings(options) {
    const { name, limiter, concurrency = 1, lockDuration = DEFAULT_LOCK_MS, maxStalledCount = 1 } = options;
    if (options.metrics)
        (0, unsupported_js_1.warnOfMetrics)();
    if (maxStalledCount > stored.STALLS_MAX) {
        (0, warn_js_1.warnOnce)("OTTLA_STALLS", `whatever maxStalledCount says, a job can fail after ${stored.STALLS_MAX} stalls`);
    }
    const rate = limiter ? (0, limiter_js_1.encodeLimiter)(limiter) : undefined;
    // Workers of the same name would be listed as one.
    const uniqueName = name ? `${name}#${randomHex(4)}` : `${(0, node_os_1.hostname)()}-${process.pid}-${randomHex(2)}`;
    return {
        name,
        listedName: (0, limiter_js_1.nameWithLimiter)(uniqueName, rate),
        concurrency: Math.ceil(concurrency),
        lockDuration,
        maxStalledCount,
        removeOnComplete: stored.keepOf(options.removeOnComplete),
        removeOnFail: stored.keepOf(options.removeOnFail),
        setUp: { rate, lock_ms: lockOf(lockDuration) },
    };
}
/** The option `name` of a listed worker, if it has one. */
function workerNameOf(listedName) {
    return /^(.+)#[\da-f]{8}(?: |$)/.exec(listedName)?.[1];
}
function encodeJob(json, jobId, queue) {
    if ("repeat" in json.opts && json.opts.repeat)
        throw (0, unsupported_js_1.unsupported)('the job option "repeat"', "use `upsertJobScheduler`");
    const opts = checkJobOptions(json.opts, queue);
    const label = { opts, timestamp: json.timestamp, id: jobId || undefined };
    const job = stored.encodeJob(json.name ?? "", JSON.parse(json.data ?? "{}"), label);
    // A delay counts from the job's own timestamp.
    if (job.delay_ms && opts.timestamp)
        return { ...job, delay_ms: undefined, at: Math.ceil(opts.timestamp + job.delay_ms) };
    return job;
}
/** Throws for the options that would change what becomes of a job. The others are stored, as BullMQ does on Redis. */
function checkJobOptions(options, { orderByKey }) {
    if (options.parent)
        throw (0, unsupported_js_1.unsupported)('the job option "parent"', unsupported_js_1.FLOWS);
    if (options.lifo)
        throw (0, unsupported_js_1.unsupported)('the job option "lifo"', "jobs are delivered from the oldest");
    const opts = { attempts: 0, ...without(options, [undefined, null]) };
    (0, check_js_1.integer)("attempts", opts.attempts, 0, stored.ATTEMPTS_MAX);
    (0, check_js_1.integer)("priority", opts.priority ?? 0, 0, stored.PRIORITY_MAX);
    if (opts.priority && orderByKey)
        throw (0, unsupported_js_1.unsupported)("priority with orderByKey", "an ordered queue ignores priorities");
    // BullMQ Pro has limits and priorities within a group.
    (0, check_js_1.optional)(opts.group, (group) => (0, check_js_1.checkOptions)("group", group, ["id"]));
    checkDeduplication(opts);
    return opts;
}
function checkDeduplication({ jobId, deduplication }) {
    if (!deduplication)
        return;
    if (jobId)
        throw (0, unsupported_js_1.unsupported)("a job with both jobId and deduplication", "a job has one id");
    const { id, ttl, ...modes } = without(deduplication, [undefined, null, false]);
    const [mode] = Object.keys(modes);
    if (mode)
        throw (0, unsupported_js_1.unsupported)(`the deduplication option "${mode}"`, unsupported_js_1.REPLACE);
    (0, check_js_1.text)("deduplication.id", id);
    (0, check_js_1.integer)("deduplication.ttl", ttl ?? 0, 0);
}
/** The lock is renewed while a job runs, so one of another length only changes how soon a crash is noticed. */
function lockOf(duration) {
    if (duration >= LOCK_MS_MIN)
        return duration === DEFAULT_LOCK_MS ? undefined : Math.min(Math.ceil(duration), LOCK_MS_MAX);
    (0, warn_js_1.warnOnce)("OTTLA_LOCK", `a lockDuration below ${LOCK_MS_MIN} ms has no effect: a job stalls when the queue's lock ends`);
    return undefined;
}
function randomHex(bytes) {
    return (0, node_crypto_1.randomBytes)(bytes).toString("hex");
}
function without(options, values) {
    return Object.fromEntries(Object.entries(options).filter(([, value]) => !values.includes(value)));
}
