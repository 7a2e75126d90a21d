"use strict";
// The whole backend. This layer has the operations of workers: they get jobs, update them and end them.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Backend = void 0;
const errors_js_1 = require("../errors.js");
const held_job_js_1 = require("../store/held-job.js");
const notes_js_1 = require("../store/notes.js");
const unsupported_js_1 = require("../store/unsupported.js");
const jobs_js_1 = require("./jobs.js");
const json_js_1 = require("./json.js");
/** A time in the past. It makes the worker start a job at once, and not after it has filled all its slots. */
const AT_ONCE = 1;
/** The tokens that a worker gives its processor, unlike those that an application gives `getNextJob`. */
const PROCESSOR_TOKEN = /^[\da-f-]{36}:\d+$/;
/** With it BullMQ moves a job whoever has its lock. */
const ANY_TOKEN = "0";
class Backend extends jobs_js_1.Jobs {
    /** The jobs that this worker has got after a stall, and has yet to report. */
    #stalled = new Set();
    async moveToActive(token) {
        const { intake } = this.#worker();
        intake.settle(token);
        for (;;) {
            const supply = this.limitLeft() > 0 ? "none" : await intake.demand();
            // A worker that pauses or closes drops this error. An empty result would make it emit `drained`.
            if (supply === "interrupted")
                throw new Error("the worker has stopped taking jobs");
            const next = await this.#fetch(token, supply === "none");
            if (next)
                return next[0] ? [next[0], next[1], 0, AT_ONCE] : next;
        }
    }
    async waitForJob(seconds) {
        const supply = await this.#worker().intake.demand(seconds * 1000);
        // The score is the time at which the worker asks for the job.
        return supply === "interrupted" ? { member: "", score: Infinity } : null;
    }
    async disconnectBlocking() {
        this.worker?.intake.interrupt();
    }
    /** The next demand begins a take. */
    async reconnectBlocking() { }
    async moveToCompleted({ id = "" }, result, _keep, token, fetchNext) {
        const lease = this.#lease(id, token) ?? (await this.#refuse(id, token, "moveToFinished"));
        const { verdict, finishedOn } = lease.held.completion(result, this.worker?.settings.removeOnComplete);
        return { result: await this.#end(lease, verdict, fetchNext, "moveToFinished"), finishedOn };
    }
    async moveToFailed({ id = "" }, failedReason, _keep, token, fetchNext, fields = {}) {
        const lease = this.#lease(id, token) ?? (await this.#refuse(id, token, "moveToFinished"));
        const { verdict, finishedOn } = this.#failure(lease, { ...fields, failedReason }, -1);
        return { result: await this.#end(lease, verdict, fetchNext, "moveToFinished"), finishedOn };
    }
    async retryJob(jobId, _lifo, token = ANY_TOKEN, options = {}) {
        const lease = this.#lease(jobId, token) ?? (await this.#refuse(jobId, token, "retryJob"));
        await this.#end(lease, this.#failure(lease, options.fieldsToUpdate, 0).verdict, false, "retryJob");
    }
    /** BullMQ calls it for the backoff of a failed attempt, and with `skipAttempt` for `job.moveToDelayed`. */
    async moveToDelayed(jobId, now, delay, token = ANY_TOKEN, options = {}) {
        const lease = this.#lease(jobId, token) ?? (await this.#refuse(jobId, token, "moveToDelayed"));
        if (!options.skipAttempt) {
            const { verdict } = this.#failure(lease, options.fieldsToUpdate, Math.max(0, delay));
            const next = await this.#end(lease, verdict, options.fetchNext ?? false, "moveToDelayed");
            return next?.[0] || next?.[2] ? next : [];
        }
        return this.#putOff(lease, (0, held_job_js_1.checkPutOff)(now + delay), "moveToDelayed");
    }
    async moveJobFromActiveToWait(jobId, token = ANY_TOKEN) {
        const lease = this.#lease(jobId, token) ?? (await this.#refuse(jobId, token, "moveJobFromActiveToWait"));
        await this.#putOff(lease, 0, "moveJobFromActiveToWait");
        return this.limitLeft();
    }
    /** The queue's leader ends the locks, so this only reports. */
    async moveStalledJobsToWait() {
        const ids = [...this.#stalled];
        this.#stalled.clear();
        return ids;
    }
    async extendLock(jobId, token, duration) {
        return Number(this.#lease(jobId, token)?.extend(duration) ?? false);
    }
    async extendLocks(jobIds, tokens, duration) {
        return jobIds.filter((jobId, index) => !this.#lease(jobId, tokens[index] ?? "")?.extend(duration));
    }
    async updateProgress(jobId, progress) {
        const lease = this.#notedLease(jobId) ?? (await this.#refuseNote(jobId, "updateProgress"));
        await lease.held.updateProgress(progress);
    }
    async updateData({ id = "" }, data) {
        const lease = this.#notedLease(id) ?? (await this.#refuseNote(id, "updateData"));
        await lease.held.updateData(data);
    }
    async readEvents() {
        if (!this.events)
            throw (0, unsupported_js_1.unsupported)("readEvents outside QueueEvents", "create one");
        return [[this.toKey("events"), await this.events.read()]];
    }
    #worker() {
        if (!this.worker)
            throw (0, unsupported_js_1.unsupported)("taking jobs outside a Worker", "create one");
        return this.worker;
    }
    /** Resolves with nothing if the queue may have a job that was not taken yet. */
    async #fetch(token, isEmpty) {
        const { intake, settings } = this.#worker();
        const limitMs = this.limitLeft();
        const held = limitMs > 0 ? undefined : (await intake.fetch(token))?.held;
        if (!held)
            return isEmpty || limitMs > 0 ? [null, null, limitMs, 0] : undefined;
        const json = (0, json_js_1.jsonOf)(held.job);
        if (held.hasStalled && !this.owner.options.skipStalledCheck)
            this.#stalled.add(json.id);
        if (held.hasStalledBeyond(settings.maxStalledCount))
            json.deferredFailure = notes_js_1.STALLED;
        return [json, json.id, 0, 0];
    }
    /** Resolves once the verdict is on disk. The demand comes first, so that the same request takes the next job. */
    async #end(lease, verdict, fetchNext, command) {
        const supply = fetchNext ? this.worker?.intake.demand() : undefined;
        try {
            await lease.end(verdict);
        }
        catch (error) {
            throw (0, errors_js_1.hasStatus)(error.cause, 409) ? (0, json_js_1.missingLock)(lease.jobId, command) : error;
        }
        if (!supply || (await supply) === "interrupted")
            return undefined;
        return this.#fetch(lease.token ?? ANY_TOKEN, (await supply) === "none");
    }
    /** A processor may still update a job that it has put off. */
    async #putOff(lease, until, command) {
        if (PROCESSOR_TOKEN.test(lease.token ?? ""))
            lease.postpone(until);
        else
            await this.#end(lease, lease.held.postponement(until), false, command);
    }
    #failure({ held }, { failedReason, stacktrace } = {}, pause) {
        const cause = { failedReason: String(failedReason ?? ""), stacktrace: JSON.parse(stacktrace ?? "[]") };
        return held.failure(cause, pause, this.worker?.settings.removeOnFail);
    }
    #leases(jobId) {
        return this.owner.local.leases(this.store.api.topic, jobId).filter(({ token }) => token !== undefined);
    }
    #lease(jobId, token = ANY_TOKEN) {
        return this.#leases(jobId).find((lease) => lease.isOpen && (token === ANY_TOKEN || token === lease.token));
    }
    #notedLease(jobId) {
        return this.#leases(jobId).find((lease) => lease.takesNotes);
    }
    /** Throws BullMQ's error for a job that `token` does not hold. */
    async #refuse(jobId, token, command) {
        if (this.#lease(jobId))
            throw (0, json_js_1.lockMismatch)(jobId, command);
        const { state } = await this.existing(jobId, command);
        throw state !== "active" && (token ?? ANY_TOKEN) === ANY_TOKEN
            ? (0, json_js_1.notInState)(jobId, "active", command)
            : (0, json_js_1.missingLock)(jobId, command);
    }
    async #refuseNote(jobId, method) {
        await this.existing(jobId, method);
        throw (0, unsupported_js_1.unsupported)(`${method} outside the job's processor`, "only the process that holds a job changes it");
    }
}
exports.Backend = Backend;
