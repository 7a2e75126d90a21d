"use strict";
// `Queue`: adds, changes and removes jobs. `getters.ts` has the methods that read.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Queue = void 0;
const check_js_1 = require("../check.js");
const work_loop_js_1 = require("../work-loop.js");
const base_js_1 = require("./base.js");
const bulk_js_1 = require("./bulk.js");
const getters_js_1 = require("./getters.js");
const job_js_1 = require("./job.js");
const limiter_js_1 = require("./limiter.js");
const listing_js_1 = require("./listing.js");
const options_js_1 = require("./options.js");
const schedulers_js_1 = require("./schedulers.js");
const unsupported_js_1 = require("./unsupported.js");
/** `@nestjs/bullmq` passes its own options on. */
const NEST_OPTIONS = ["name", "configKey", "processors", "forceDisconnectOnShutdown", "extraOptions"];
class Queue extends getters_js_1.QueueGetters {
    opts;
    jobsOpts;
    #schedulers = new schedulers_js_1.Schedulers(this.store);
    #bulk = new bulk_js_1.Bulk(this.store);
    constructor(name, options = {}) {
        super(name, options);
        (0, unsupported_js_1.checkKnown)("queue", options, [...base_js_1.BASE_OPTIONS, "defaultJobOptions", "skipMetasUpdate", "streams", ...NEST_OPTIONS]);
        this.opts = { ...options, prefix: this.store.prefix };
        this.jobsOpts = options.defaultJobOptions ?? {};
        // Invalid defaults fail here, and not at the first job.
        (0, options_js_1.normalize)(this.jobsOpts);
    }
    get defaultJobOptions() {
        return { ...this.jobsOpts };
    }
    /** Resolves once the queue exists. Every other call waits for that too. */
    waitUntilReady() {
        return this.store.api.ready();
    }
    /** Resolves once the job is on disk. A failover may add it twice, unless it has a `jobId`. */
    async add(name, data, opts) {
        const [job] = await this.addBulk([{ name, data, opts }]);
        this.#emit("waiting", job);
        return job;
    }
    /** Adds the jobs in order. If it rejects, some may have been added. */
    async addBulk(jobs) {
        const contents = jobs.map(({ name, data, opts: given }) => {
            const opts = (0, options_js_1.normalize)(this.jobsOpts, given);
            if (opts.group && !this.opts.orderByKey)
                throw (0, unsupported_js_1.unsupported)('the job option "group"', "give the queue `orderByKey`");
            if (opts.priority && this.opts.orderByKey)
                throw (0, unsupported_js_1.unsupported)("priority with orderByKey", "the order outranks it");
            return { name, data, label: { opts, timestamp: opts.timestamp ?? Date.now(), id: opts.jobId } };
        });
        const ids = await this.store.add(contents.map(({ name, data, label }) => (0, options_js_1.encodeJob)(name, data, label)));
        return contents.map((content, index) => new job_js_1.Job(this.store, ids[index], content));
    }
    /** Resolves with 0 if the job is active, and otherwise with 1. */
    async remove(jobId, options = {}) {
        (0, unsupported_js_1.checkKnown)("remove", options, ["removeChildren"]);
        const status = await this.store.find(String(jobId));
        if (status && !(await this.store.remove(status)))
            return 0;
        this.#emit("removed", jobId);
        return 1;
    }
    /** Removes the waiting and the prioritized jobs, and with `delayed` those too. A scheduler keeps its next job. */
    drain(delayed = false) {
        return this.#bulk.drain(delayed);
    }
    /** Removes up to `limit` jobs (0 for all) that are older than `grace` milliseconds, and resolves with their ids. */
    async clean(grace, limit, type = "completed") {
        const ids = await this.#bulk.clean(type, Date.now() - grace, limit);
        this.#emit("cleaned", ids, type);
        return ids;
    }
    /** Deletes the queue with its topic, its dead letters and its schedulers. Rejects if a job is active, unless `force`. */
    async obliterate(options = {}) {
        (0, unsupported_js_1.checkKnown)("obliterate", options, ["force", "count"]);
        if (await this.#bulk.obliterate(options.force ?? false))
            return;
        await this.pause();
        throw new Error("Cannot obliterate queue with active jobs");
    }
    /** Retries the jobs that have reached `state` until `timestamp`. `count` only sizes BullMQ's batches. */
    async retryJobs(options = {}) {
        (0, unsupported_js_1.checkKnown)("retryJobs", options, ["state", "timestamp", "count"]);
        await this.#bulk.retry(options.state ?? "failed", options.timestamp ?? Infinity);
    }
    async promoteJobs(options = {}) {
        (0, unsupported_js_1.checkKnown)("promoteJobs", options, ["count"]);
        await this.#bulk.promote();
    }
    async pause() {
        await this.store.api.call("POST", "/pause");
        this.#emit("paused");
    }
    async resume() {
        await this.store.api.call("POST", "/resume");
        this.#emit("resumed");
    }
    /** Limits the jobs that all workers together run. */
    async setGlobalConcurrency(concurrency) {
        await this.store.setConcurrency((0, check_js_1.integer)("concurrency", concurrency, 1));
    }
    async removeGlobalConcurrency() {
        await this.store.setConcurrency(0);
    }
    /** Replaces the queue's rate, also that of a worker's `limiter`. */
    async setGlobalRateLimit(max, duration) {
        await this.store.api.configure({ rate: (0, work_loop_js_1.encodeLimiter)({ max, duration }) });
    }
    /** The `limiter` of the queue's workers applies again, if they have one. */
    async removeGlobalRateLimit() {
        const rate = (0, limiter_js_1.listedLimiter)(await new listing_js_1.Listing(this.store).queue()) ?? { max: 0 };
        await this.store.api.configure({ rate });
    }
    /** Creates or replaces a scheduler, and resolves with its next job. */
    async upsertJobScheduler(id, repeat, template = {}) {
        if (repeat.every && { ...this.jobsOpts, ...template.opts }.priority) {
            throw (0, unsupported_js_1.unsupported)("a scheduler with both every and priority", "use a pattern");
        }
        return (await this.#schedulers.upsert(id, repeat, template, this.jobsOpts));
    }
    /** Resolves with false if there was none. */
    removeJobScheduler(id) {
        return this.#schedulers.remove(id);
    }
    getJobScheduler(id) {
        return this.#schedulers.get(id);
    }
    /** In the order of their next jobs, from the latest unless `asc`. */
    async getJobSchedulers(start = 0, end = -1, asc = false) {
        const all = await this.#schedulers.list();
        return (asc ? all : all.reverse()).slice(start, end === -1 ? undefined : end + 1);
    }
    async getJobSchedulersCount() {
        return (await this.#schedulers.list()).length;
    }
    /** Waits for the jobs that are being added, and closes the connections. */
    close() {
        this.closing ??= this.store.close();
        return this.closing;
    }
    #emit(event, ...values) {
        this.emit(event, ...values);
    }
}
exports.Queue = Queue;
(0, unsupported_js_1.refuse)(Queue.prototype, "Queue", unsupported_js_1.QUEUE_MEMBERS);
