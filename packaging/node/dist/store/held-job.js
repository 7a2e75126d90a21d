"use strict";
// A job that a worker holds: recalls its past, stores its notes, and words the verdict on it.
Object.defineProperty(exports, "__esModule", { value: true });
exports.HeldJob = void 0;
exports.checkPutOff = checkPutOff;
const errors_js_1 = require("../errors.js");
const changes_js_1 = require("./changes.js");
const job_js_1 = require("./job.js");
const notes_js_1 = require("./notes.js");
const options_js_1 = require("./options.js");
const schedulers_js_1 = require("./schedulers.js");
const unsupported_js_1 = require("./unsupported.js");
const DELAY_MS_MAX = 30 * 24 * 3600 * 1000;
class HeldJob {
    job;
    taken;
    /** Missing if another kind of producer has added the job. The queue's attempts and backoff apply then. */
    label;
    /** True if the previous delivery has ended with its lock. */
    hasStalled = false;
    #store;
    #report;
    #interim = {};
    #noting = Promise.resolve();
    constructor(store, taken, report) {
        this.#store = store;
        this.#report = report;
        this.taken = taken;
        this.label = (0, options_js_1.labelOf)(taken.headers);
        this.job = (0, job_js_1.jobOfRecord)(taken, taken);
        if (!this.label)
            this.job.opts.attempts = taken.attempts_max;
    }
    /** Only a new stall counts against the limit, so that a job which has failed for its stalls can be retried. */
    hasStalledBeyond(maxStalledCount) {
        return this.hasStalled && this.job.stalledCounter > maxStalledCount;
    }
    /** Brings `job` up to date. Resolves with a verdict if it must not run now. Never rejects. */
    async begin(workerName) {
        try {
            if (this.label?.repeat && (await new schedulers_js_1.Schedulers(this.#store).isSurplus(this.taken, this.#report))) {
                return { verdict: "accept", result: (0, notes_js_1.encodeEnding)(this.#ending({ isSkipped: true, keep: { count: 0 } })) };
            }
            // A first delivery has no past, and so needs no request.
            this.#recall(this.taken.attempt > 1 ? await this.#store.at(this.taken) : undefined);
        }
        catch (error) {
            this.#report((0, errors_js_1.toError)(error));
            return { verdict: "defer", delay_ms: 1000 };
        }
        Object.assign(this.job, { processedOn: Date.now(), processedBy: workerName, delay: 0 });
        return undefined;
    }
    updateProgress(progress) {
        return this.#note({ progress }, "updateProgress");
    }
    updateData(data) {
        // The original is parsed again, because the processor may have changed `job.data` in place.
        const changes = (0, changes_js_1.changesBetween)((0, job_js_1.dataOf)(this.taken), JSON.parse(JSON.stringify(data) ?? "{}"));
        return this.#note({ changes }, "updateData");
    }
    /** Resolves once no note is on its way. A verdict must not overtake one. */
    noted() {
        return this.#noting;
    }
    /** Throws if `result` is not fit for JSON. The job's own rule outranks `workerKeep`. */
    completion(result, workerKeep) {
        const keep = (0, options_js_1.keepOf)(this.job.opts.removeOnComplete) ?? workerKeep;
        const end = { attemptsMade: this.job.attemptsMade + 1, finishedOn: Date.now(), returnvalue: result };
        const ending = this.#ending(end);
        ending.keep = keep;
        return { verdict: { verdict: "accept", result: (0, notes_js_1.encodeEnding)(ending) }, finishedOn: end.finishedOn };
    }
    /** The next attempt follows after `pause` milliseconds; -1 means none. */
    failure(cause, pause, workerKeep) {
        const { opts } = this.job;
        const failed = { ...cause, attemptsMade: this.job.attemptsMade + 1 };
        if (pause === -1 || this.taken.attempt >= this.taken.attempts_max) {
            const end = { ...failed, finishedOn: Date.now() };
            const keep = (0, options_js_1.keepOf)(opts.removeOnFail) ?? workerKeep;
            const isExhausted = end.attemptsMade >= (opts.attempts ?? 0) || undefined;
            const reason = (0, notes_js_1.encodeEnding)(this.#ending({ ...end, keep, isExhausted }));
            return { verdict: { verdict: "reject", reason, keep: encodeKeep(keep) }, finishedOn: end.finishedOn };
        }
        const delay = this.label && Math.min(Math.max(0, Math.round(pause) || 0), DELAY_MS_MAX);
        const reason = (0, notes_js_1.encodeEnding)(this.#ending({ ...failed, delay }));
        return { verdict: { verdict: "release", reason, delay_ms: this.#pause(delay) }, finishedOn: 0 };
    }
    /** The first time it is a release, after which the node's count of deliveries tells that the job has a past. */
    async postponement(until) {
        const delay = Math.max(0, Math.ceil(until - Date.now()));
        if (this.label && this.taken.attempt === 1) {
            return { verdict: "release", reason: (0, notes_js_1.encodeEnding)(this.#ending({ delay })), delay_ms: this.#pause(delay) };
        }
        await this.#note({ delay }, "moveToDelayed").catch(this.#report);
        return { verdict: "defer", delay_ms: this.#pause(delay) };
    }
    /** A job that comes again without any pause would pass those of a better priority. */
    #pause(ms) {
        return ms === 0 && this.job.priority > 0 ? 1 : ms;
    }
    async #note(change, method) {
        const { id: jobId, attemptsStarted } = this.job;
        const reports = (this.#interim.reports ?? 0) + ("progress" in change ? 1 : 0);
        const interim = { ...this.#interim, ...change, jobId, attemptsStarted, reports };
        const body = JSON.stringify({ progress: (0, notes_js_1.encodeInterim)(interim, method) });
        this.#interim = interim;
        // A processor need not wait for one report before the next, and the last must win.
        const path = `/api/v1/receipts/${this.taken.receipt}/renew`;
        const noting = this.#noting.then(() => this.#store.api.cluster.send({ method: "POST", path, body }));
        this.#noting = noting.catch(() => { });
        await noting;
    }
    #recall(status) {
        const { job, label } = this;
        const none = { attemptsMade: 0, attemptsStarted: 0, stalledCounter: 0, delivery: 0 };
        const past = status && (status.reason || !label) ? (0, notes_js_1.endingOf)(status) : (label?.past ?? none);
        this.#interim = status ? (0, notes_js_1.interimOf)(status) : {};
        (0, job_js_1.restore)(job, past, this.#interim);
        const stalls = Math.max(0, this.taken.attempt - 1 - past.delivery);
        job.stalledCounter += stalls;
        job.attemptsStarted = Math.max(job.attemptsStarted, past.attemptsStarted + stalls) + 1;
        this.hasStalled = stalls > 0;
    }
    #ending(change) {
        const { job } = this;
        // A person who looks at the job sees the beginning. Spreading these fields would be a busy worker's largest cost.
        const ending = {
            failedReason: job.failedReason,
            returnvalue: undefined,
            jobId: job.id,
            attemptsMade: job.attemptsMade,
            attemptsStarted: job.attemptsStarted,
            stalledCounter: job.stalledCounter,
            delivery: this.taken.attempt,
            processedOn: job.processedOn,
            processedBy: job.processedBy,
            stacktrace: job.stacktrace.length > 0 ? job.stacktrace : undefined,
        };
        return Object.assign(ending, change);
    }
}
exports.HeldJob = HeldJob;
function encodeKeep({ count = -1, age = -1 } = {}) {
    const whole = (value, max) => (value >= 0 && value <= max ? Math.floor(value) : undefined);
    const keep = { count: whole(count ?? -1, 2 ** 31 - 1), age_ms: whole((age ?? -1) * 1000, Number.MAX_SAFE_INTEGER) };
    return keep.count === undefined && keep.age_ms === undefined ? undefined : keep;
}
/** Returns `until`, or throws if a job cannot be put off for so long. */
function checkPutOff(until) {
    if (until - Date.now() <= DELAY_MS_MAX)
        return until;
    throw (0, unsupported_js_1.unsupported)(`moveToDelayed(${until})`, "a delay has up to 30 days");
}
