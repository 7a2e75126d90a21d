"use strict";
// `Job`: one job as it was when it was added, fetched or delivered.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Job = void 0;
exports.jobOfRecord = jobOfRecord;
exports.jobOfStatus = jobOfStatus;
exports.parseOrKeep = parseOrKeep;
const errors_js_1 = require("./errors.js");
const job_options_js_1 = require("./job-options.js");
const STATES = new Map([
    ["waiting", "waiting"],
    ["delayed", "delayed"],
    ["retrying", "delayed"],
    ["active", "active"],
    ["completed", "completed"],
    ["dying", "failed"],
    ["dead", "failed"],
]);
class Job {
    /** `QUEUE:PARTITION:OFFSET`. It is missing in the rare case that a node has stored a new job and lost its offset. */
    id;
    queueName;
    name;
    /** A value that is not JSON is a string, or a `Buffer` if it is not text. */
    data;
    opts;
    /** The time at which it was added, in milliseconds since 1970. */
    timestamp;
    /** From `add`: true if the job repeats a `jobId`, and so never runs; `undefined` if the node could not tell. */
    duplicate;
    /** The attempts that have ended: 0 during the first. */
    attemptsMade = 0;
    /** The message of the last error. */
    failedReason;
    returnvalue;
    #api;
    /** Jobs come from a `Queue` or a `Worker`. */
    constructor(api, content) {
        this.#api = api;
        this.id = content.id;
        this.queueName = api.topic;
        this.name = content.name;
        this.data = content.data;
        this.opts = content.opts;
        this.timestamp = content.timestamp;
    }
    async getState() {
        const job = await (0, errors_js_1.unless)([404], this.#api.call("GET", this.#api.jobRoute(this.id)));
        return STATES.get(job?.state) ?? "unknown";
    }
    /** Makes a delayed job due now. Rejects if it is active or has ended. */
    async promote() {
        await this.#api.call("POST", `${this.#api.jobRoute(this.id)}/promote`);
    }
    /** Cancels a waiting or delayed job. Rejects if it is active or has ended. */
    async remove() {
        await this.#api.call("POST", `${this.#api.jobRoute(this.id)}/cancel`);
    }
}
exports.Job = Job;
/** The job in `record`. Without one, because retention has deleted it, the job has neither name nor data. */
function jobOfRecord(api, id, record) {
    const { name, opts } = (0, job_options_js_1.decodeHeaders)(record?.headers ?? [], record?.key);
    const data = record?.value_base64 ? Buffer.from(record.value_base64, "base64") : parseOrKeep(record?.value);
    return new Job(api, { id, name, data, opts, timestamp: record?.timestamp ?? 0 });
}
function jobOfStatus(api, status) {
    const job = jobOfRecord(api, status.id, status.record);
    job.attemptsMade = Math.max(0, (status.attempts ?? 0) - (status.state === "active" ? 1 : 0));
    job.failedReason = status.reason ?? undefined;
    job.returnvalue = parseOrKeep(status.result ?? undefined);
    return job;
}
/** Other producers and workers write what they like, and a long result is truncated. */
function parseOrKeep(value) {
    try {
        return typeof value === "string" ? JSON.parse(value) : value;
    }
    catch {
        return value;
    }
}
