"use strict";
// `Job`: one job as it was when it was added, fetched or delivered.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Job = exports.deliveries = void 0;
exports.stateOf = stateOf;
exports.priorityOf = priorityOf;
exports.jobOfRecord = jobOfRecord;
exports.dataOf = dataOf;
exports.jobOfStatus = jobOfStatus;
exports.restore = restore;
const job_js_1 = require("../job.js");
const job_options_js_1 = require("../job-options.js");
const changes_js_1 = require("./changes.js");
const finished_js_1 = require("./finished.js");
const notes_js_1 = require("./notes.js");
const options_js_1 = require("./options.js");
const retry_js_1 = require("./retry.js");
const store_js_1 = require("./store.js");
const unsupported_js_1 = require("./unsupported.js");
/** The seconds that one request waits for the end of a job. */
const WAIT_MAX = 15;
/** The jobs whose processors are running. */
exports.deliveries = new WeakMap();
class Job {
    id;
    name;
    data;
    opts;
    timestamp;
    delay;
    priority;
    progress;
    /** The attempts that have ended: 0 during the first. */
    attemptsMade = 0;
    attemptsStarted = 0;
    stalledCounter = 0;
    /** Throws if the result was too long to be stored. */
    returnvalue = null;
    stacktrace = [];
    processedOn;
    processedBy;
    finishedOn;
    deduplicationId;
    /** The id of the scheduler that has added it. */
    repeatJobKey;
    token;
    #store;
    /** Present if the job is from the list of failed ones, which may have it when its queue has forgotten it. */
    #dead;
    /** Jobs come from a `Queue` or a `Worker`. */
    constructor(store, id, content, dead) {
        if (!content?.label)
            throw (0, unsupported_js_1.unsupported)("new Job", "use `queue.add`");
        const { opts, timestamp = 0, repeat, progress } = content.label;
        this.#store = store;
        this.#dead = dead;
        this.id = id;
        this.name = content.name;
        this.data = content.data;
        this.opts = opts;
        this.timestamp = timestamp;
        this.delay = opts.delay ?? 0;
        this.progress = (progress ?? 0);
        this.priority = opts.priority ?? 0;
        this.deduplicationId = opts.deduplication?.id;
        this.repeatJobKey = repeat?.key;
    }
    get queueName() {
        return this.#store.name;
    }
    get prefix() {
        return this.#store.prefix;
    }
    get queueQualifiedName() {
        return `${this.prefix}:${this.queueName}`;
    }
    /** A result that was too long to be stored leaves `returnvalueTooLong`, so that one job does not fail a whole list. */
    toJSON() {
        const fields = { ...this };
        return "returnvalue" in fields ? fields : { ...fields, returnvalueTooLong: true };
    }
    async getState() {
        return stateOf(await this.#find());
    }
    async isCompleted() {
        return (await this.getState()) === "completed";
    }
    async isFailed() {
        return (await this.getState()) === "failed";
    }
    async isDelayed() {
        return (await this.getState()) === "delayed";
    }
    async isActive() {
        return (await this.getState()) === "active";
    }
    async isWaiting() {
        return (await this.getState()) === "waiting";
    }
    async isWaitingChildren() {
        return false;
    }
    /** Only for the job's processor. Resolves once the progress is stored. */
    async updateProgress(progress) {
        const delivery = this.#delivery("updateProgress");
        this.progress = progress;
        await delivery.updateProgress(progress);
    }
    /** Jobs have no logs, so this only warns. */
    async log(_line) {
        (0, unsupported_js_1.warnOfLogs)();
        return 0;
    }
    /** Only for the job's processor. Its later attempts get the new data. */
    async updateData(data) {
        await this.#delivery("updateData").updateData(data);
        this.data = data;
    }
    /** Only for the job's processor, which then throws a `DelayedError`. The job moves when the processor ends. */
    async moveToDelayed(timestamp, _token) {
        this.#delivery("moveToDelayed").putOff(timestamp);
    }
    /** The same without a delay, and with a `WaitingError`. */
    async moveToWait(_token) {
        this.#delivery("moveToWait").putOff(0);
        return 0;
    }
    async promote() {
        const status = await this.#existing("promote");
        if (stateOf(status) !== "delayed" || !(await this.#store.promote(status)))
            throw this.#notIn("delayed", "promote");
        this.delay = 0;
    }
    /** Rejects if the job is active. */
    async remove() {
        const status = await this.#find();
        if (status && !(await this.#store.remove(status))) {
            throw new Error(`Job ${this.id} could not be removed because it is locked by another worker`);
        }
    }
    /** Makes a finished job wait again. Its attempts count on, unless they are reset. */
    async retry(state = "failed", options = {}) {
        (0, unsupported_js_1.checkKnown)("retry", options, ["resetAttemptsMade", "resetAttemptsStarted"]);
        const status = await this.#existing("retry");
        if ((0, finished_js_1.finishedState)(status) !== state)
            throw this.#notIn(state, "reprocessJob");
        await (0, retry_js_1.retry)(this.#store, [status], options);
        const past = (0, retry_js_1.pastAfterRetry)(status, options);
        const { attemptsMade, attemptsStarted } = past;
        Object.assign(this, { attemptsMade, attemptsStarted, failedReason: null, finishedOn: null, processedOn: null });
        (0, notes_js_1.setReturnvalue)(this, this.id, past);
    }
    /** Resolves with the job's result, or rejects with its reason, or after `ttl` milliseconds. */
    async waitUntilFinished(queueEvents, ttl) {
        const deadline = performance.now() + (ttl || Infinity);
        for (let status = await this.#store.locate(this.id);;) {
            if (status?.state === "cancelled")
                status = await this.#store.locate(this.id);
            const state = status && (0, finished_js_1.finishedState)(status);
            if (status && state === "failed")
                throw new Error((0, notes_js_1.endingOf)(status).failedReason);
            if (status && state === "completed")
                return jobOfStatus(this.#store, status).returnvalue;
            if (!status || stateOf(status) === "unknown")
                throw this.#missing("waitUntilFinished");
            if (queueEvents.closing)
                throw new Error("Queue is closing");
            const left = Math.ceil(deadline - performance.now());
            if (left <= 0) {
                const late = `no finish notification arrived after ${ttl}ms (id=${this.id})`;
                throw new Error(`Job wait ${this.name} timed out before finishing, ${late}`);
            }
            status = await this.#store.at(status, Math.min(left / 1000, WAIT_MAX));
        }
    }
    async #find() {
        if (!this.#dead)
            return this.#store.find(this.id);
        const { state = "finished" } = (await this.#store.at(this.#dead)) ?? {};
        return state === "dead" || state === "finished" ? this.#dead : this.#store.find(this.id);
    }
    async #existing(method) {
        const status = await this.#find();
        if (!status)
            throw this.#missing(method);
        return status;
    }
    #delivery(method) {
        const delivery = exports.deliveries.get(this);
        if (!delivery)
            throw (0, unsupported_js_1.unsupported)(`${method} outside the job's processor`, "only the holder of a job changes it");
        return delivery;
    }
    #missing(method) {
        return new Error(`Missing key for job ${this.id}. ${method}`);
    }
    #notIn(state, method) {
        return new Error(`Job ${this.id} is not in the ${state} state. ${method}`);
    }
}
exports.Job = Job;
(0, unsupported_js_1.refuse)(Job.prototype, "Job", unsupported_js_1.JOB_MEMBERS);
(0, unsupported_js_1.refuse)(Job, "Job", unsupported_js_1.JOB_STATICS);
function stateOf(status) {
    switch (status?.state) {
        case "waiting":
            return priorityOf(status) > 0 ? "prioritized" : "waiting";
        case "delayed":
        case "retrying":
            return "delayed";
        case "active":
            return "active";
        case "cancelled":
            return "unknown";
        default:
            return (status && (0, finished_js_1.finishedState)(status)) ?? "unknown";
    }
}
function priorityOf({ record }) {
    return Number((0, job_options_js_1.headerValue)(record?.headers ?? [], "ottla-priority") ?? 0);
}
/** The job in `record`. Without one, because retention has deleted it, the job has neither name nor data. */
function jobOfRecord(store, place, record, dead) {
    const headers = record?.headers ?? [];
    const label = (0, options_js_1.labelOf)(headers) ?? foreignLabel(record);
    label.timestamp ??= record?.timestamp;
    const content = {
        name: (0, job_options_js_1.headerValue)(headers, "name") ?? (0, job_options_js_1.headerValue)(headers, "ottla-schedule") ?? "",
        data: dataOf(record),
        label,
    };
    return new Job(store, label.id ?? (0, store_js_1.idOf)(place, record), content, dead);
}
/** The options of another kind of producer's job. */
function foreignLabel(record) {
    const { attempts = 0, backoff, delay } = (0, job_options_js_1.decodeHeaders)(record?.headers ?? []).opts;
    return { opts: { attempts, backoff, delay, priority: priorityOf({ record }) } };
}
function dataOf(record) {
    return record?.value_base64 ? Buffer.from(record.value_base64, "base64") : (0, job_js_1.parseOrKeep)(record?.value);
}
function jobOfStatus(store, status) {
    const job = jobOfRecord(store, status, status.record, status.diedOn === undefined ? undefined : status);
    const [past, interim] = [pastOf(status), (0, notes_js_1.interimOf)(status)];
    restore(job, past, interim);
    const latest = (interim.attemptsStarted ?? 0) > past.attemptsStarted ? interim : past;
    if (stateOf(status) === "delayed")
        job.delay = latest.delay ?? job.delay;
    job.finishedOn ??= status.diedOn;
    if (status.state === "active")
        job.attemptsStarted = Math.max(job.attemptsStarted, job.attemptsMade + 1);
    return job;
}
/** Gives `job` what its workers have stored. */
function restore(job, ending, interim) {
    const { attemptsMade, stalledCounter, failedReason, stacktrace = [], processedOn, processedBy, finishedOn } = ending;
    Object.assign(job, { attemptsMade, stalledCounter, failedReason, stacktrace, processedOn, processedBy, finishedOn });
    job.attemptsStarted = Math.max(ending.attemptsStarted, interim.attemptsStarted ?? 0);
    job.progress = (interim.progress ?? job.progress);
    if (interim.changes)
        job.data = (0, changes_js_1.applyChanges)(job.data, interim.changes);
    if (job.attemptsStarted > 0)
        job.delay = 0;
    (0, notes_js_1.setReturnvalue)(job, job.id, ending);
}
/** The latest ending of a job, which may be that of the record which it replaces. */
function pastOf(status) {
    const past = (0, options_js_1.labelOf)(status.record?.headers)?.past;
    return past && !status.reason && !status.result && !(0, finished_js_1.finishedState)(status) ? past : (0, notes_js_1.endingOf)(status);
}
