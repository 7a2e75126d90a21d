"use strict";
// The methods of `Queue` that only read.
Object.defineProperty(exports, "__esModule", { value: true });
exports.QueueGetters = void 0;
const base_js_1 = require("./base.js");
const job_js_1 = require("./job.js");
const listing_js_1 = require("./listing.js");
const store_js_1 = require("./store.js");
class QueueGetters extends base_js_1.QueueBase {
    store;
    constructor(name, options) {
        super(name, options, ["progress"]);
        this.store = new store_js_1.Store(name, options);
    }
    async getJob(jobId) {
        const status = await this.store.find(String(jobId));
        return status && (0, job_js_1.jobOfStatus)(this.store, status);
    }
    async getJobState(jobId) {
        return (0, job_js_1.stateOf)(await this.store.find(String(jobId)));
    }
    /** The id of the job that keeps others with this `deduplication.id` from being added. */
    getDeduplicationJobId(id) {
        return this.store.deduplicating(id);
    }
    /** The jobs that are waiting, prioritized or delayed. */
    async count() {
        const { waiting, delayed, retrying } = await new listing_js_1.Listing(this.store).queue();
        return waiting + delayed + retrying;
    }
    /** By default of all types. */
    async getJobCounts(...types) {
        const listing = new listing_js_1.Listing(this.store);
        const counts = (types.length > 0 ? types : listing_js_1.STATES).map(async (type) => [type, await listing.count(type)]);
        return Object.fromEntries(await Promise.all(counts));
    }
    async getJobCountByTypes(...types) {
        return Object.values(await this.getJobCounts(...types)).reduce((sum, count) => sum + count, 0);
    }
    getWaitingCount() {
        return this.getJobCountByTypes("waiting");
    }
    getPrioritizedCount() {
        return this.getJobCountByTypes("prioritized");
    }
    getDelayedCount() {
        return this.getJobCountByTypes("delayed");
    }
    getActiveCount() {
        return this.getJobCountByTypes("active");
    }
    getCompletedCount() {
        return this.getJobCountByTypes("completed");
    }
    getFailedCount() {
        return this.getJobCountByTypes("failed");
    }
    async getCountsPerPriority(priorities) {
        const counts = await new listing_js_1.Listing(this.store).countPerPriority(priorities);
        return Object.fromEntries(priorities.map((priority, index) => [priority, counts[index] ?? 0]));
    }
    /** Of each type the jobs from the index `start` to `end`, which is included, and from the newest unless `asc`. */
    async getJobs(types = [], start = 0, end = -1, asc = false) {
        const listing = new listing_js_1.Listing(this.store);
        const chosen = new Set([types].flat().map((type) => (type === "wait" ? "waiting" : type)));
        const jobs = new Map();
        for (const type of chosen.size > 0 ? chosen : listing_js_1.STATES) {
            for (const status of await (0, listing_js_1.readAll)(await listing.range(type, start, end, asc))) {
                jobs.set(status.id, (0, job_js_1.jobOfStatus)(this.store, status));
            }
        }
        return [...jobs.values()];
    }
    getWaiting(start = 0, end = -1) {
        return this.getJobs("waiting", start, end, true);
    }
    getPrioritized(start = 0, end = -1) {
        return this.getJobs("prioritized", start, end, true);
    }
    getDelayed(start = 0, end = -1) {
        return this.getJobs("delayed", start, end, true);
    }
    getActive(start = 0, end = -1) {
        return this.getJobs("active", start, end, true);
    }
    getCompleted(start = 0, end = -1) {
        return this.getJobs("completed", start, end, false);
    }
    getFailed(start = 0, end = -1) {
        return this.getJobs("failed", start, end, false);
    }
    /** The workers that have made a request in the last 90 s. */
    async getWorkers() {
        const { http_workers = [] } = await new listing_js_1.Listing(this.store).queue();
        return http_workers.map(({ name, host }) => ({ name: this.name, rawname: name ?? "", addr: host }));
    }
    async getWorkersCount() {
        return (await this.getWorkers()).length;
    }
    isPaused() {
        return new listing_js_1.Listing(this.store).isPaused();
    }
    async getGlobalConcurrency() {
        return (await new listing_js_1.Listing(this.store).settings()).concurrency_max || null;
    }
    async getGlobalRateLimit() {
        const settings = await new listing_js_1.Listing(this.store).settings();
        return settings.rate_max ? { max: settings.rate_max, duration: settings.rate_window_ms ?? 1000 } : null;
    }
}
exports.QueueGetters = QueueGetters;
