"use strict";
// The changes to many jobs of a queue at once.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Bulk = void 0;
const finished_js_1 = require("./finished.js");
const job_js_1 = require("./job.js");
const listing_js_1 = require("./listing.js");
const options_js_1 = require("./options.js");
const retry_js_1 = require("./retry.js");
const schedulers_js_1 = require("./schedulers.js");
const store_js_1 = require("./store.js");
const unsupported_js_1 = require("./unsupported.js");
const RETRIED_AT_A_TIME = 100;
class Bulk {
    #store;
    constructor(store) {
        this.#store = store;
    }
    /** Removes the waiting and the prioritized jobs, and with `delayed` those too. A scheduler keeps its next job. */
    async drain(delayed) {
        if (!(await this.#wouldDrainScheduled(delayed))) {
            await this.#store.api.call("POST", "/drain", JSON.stringify({ delayed }));
            return;
        }
        const listing = new listing_js_1.Listing(this.#store);
        const jobs = [];
        const isScheduled = this.#scheduledTest();
        for await (const job of listing.backlog("waiting")) {
            const status = job.record?.truncated ? await job.read() : job;
            if (status && !(await isScheduled(status)))
                jobs.push({ partition: job.partition, offset: job.offset });
        }
        const later = delayed ? await this.#unscheduled(await (0, listing_js_1.readAll)(await listing.all("delayed"))) : [];
        await (0, store_js_1.inBatches)([...jobs, ...later], (job) => this.#store.cancel(job));
    }
    /** Removes up to `limit` jobs (0 for all) from `before` or earlier, and resolves with their ids. */
    async clean(type, before, limit) {
        if (type === "active")
            throw (0, unsupported_js_1.unsupported)('clean of "active" jobs', "a job belongs to its worker");
        const store = this.#store;
        const listing = new listing_js_1.Listing(store);
        const items = await listing.all(type);
        const isFinished = type === "completed" || type === "failed";
        const isOld = (status) => (0, job_js_1.jobOfStatus)(status).timestamp <= before;
        const old = isFinished
            ? await (0, listing_js_1.readAll)(items.filter(({ finishedOn = 0 }) => finishedOn <= before).slice(0, limit || undefined))
            : await this.#unscheduled((await (0, listing_js_1.readAll)(items)).filter(isOld));
        // The jobs that a rule has dropped would be the latest again.
        const hasHidden = type === "completed" && old.length > 0;
        const dropped = hasHidden ? [...(await listing.finished()).dropped.completed.values()] : [];
        const hidden = await (0, listing_js_1.readAll)(dropped.map((place) => ({ ...place, read: () => store.at(place) })));
        await store.removeAll(hidden);
        const chosen = old.slice(0, limit || undefined);
        const removed = await (isFinished ? store.removeAll(chosen) : (0, store_js_1.inBatches)(chosen, (status) => store.cancel(status)));
        return chosen.filter((_, index) => removed[index]).map((status) => (0, store_js_1.idOf)(status, status.record));
    }
    /** Deletes the queue. Resolves with false if a job is active, unless `force`. */
    async obliterate(force) {
        const { topic, shareGroup } = this.#store.api;
        if (shareGroup) {
            const remedy = `\`ottla queue delete ${topic} --group ${shareGroup}\` spares what other queues use`;
            throw (0, unsupported_js_1.unsupported)("obliterate with a shareGroup", `the queue is only paused; ${remedy}`);
        }
        const queue = await new listing_js_1.Listing(this.#store).queue();
        if (queue.active > 0 && !force)
            return false;
        await this.#store.delete(queue);
        return true;
    }
    /** Retries the jobs that have reached `state` until `timestamp`. */
    async retry(state, timestamp) {
        const items = (await new listing_js_1.Listing(this.#store).all(state)).filter(({ finishedOn = 0 }) => finishedOn <= timestamp);
        for (let start = 0; start < items.length; start += RETRIED_AT_A_TIME) {
            const jobs = await (0, listing_js_1.readAll)(items.slice(start, start + RETRIED_AT_A_TIME));
            await (0, retry_js_1.retry)(this.#store, jobs.filter((job) => (0, finished_js_1.finishedState)(job) === state));
        }
    }
    async promote() {
        await (0, store_js_1.inBatches)(await new listing_js_1.Listing(this.#store).all("delayed"), (job) => this.#store.promote(job));
    }
    /** A node's drain spares no job. */
    async #wouldDrainScheduled(delayed) {
        const schedulers = await new schedulers_js_1.Schedulers(this.#store).list();
        const latest = await (0, store_js_1.inBatches)(schedulers, ({ key }) => this.#store.search((0, schedulers_js_1.jobKey)(key)));
        return latest.some((job) => job?.state === "waiting" || (delayed && job?.state === "delayed"));
    }
    async #unscheduled(jobs) {
        const scheduled = await Promise.all(jobs.map(this.#scheduledTest()));
        return jobs.filter((_, index) => !scheduled[index]);
    }
    /** Returns a test for the next job of an existing scheduler. It reads the schedulers at most once. */
    #scheduledTest() {
        let keys;
        return async ({ record, attempts }) => {
            const { repeat, past } = (0, options_js_1.labelOf)(record?.headers) ?? {};
            if (!repeat || past || attempts)
                return false;
            keys ??= new schedulers_js_1.Schedulers(this.#store).list().then((all) => new Set(all.map(({ key }) => key)));
            return (await keys).has(repeat.key);
        };
    }
}
exports.Bulk = Bulk;
