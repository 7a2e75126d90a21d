"use strict";
// The operations that add, move and remove jobs which no worker holds.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Jobs = void 0;
const bulk_js_1 = require("../store/bulk.js");
const finished_js_1 = require("../store/finished.js");
const job_js_1 = require("../store/job.js");
const retry_js_1 = require("../store/retry.js");
const json_js_1 = require("./json.js");
const options_js_1 = require("./options.js");
const schedulers_js_1 = require("./schedulers.js");
/** The cursor with which an operation says that it is complete. */
const DONE = 0;
class Jobs extends schedulers_js_1.Scheduling {
    #bulk = new bulk_js_1.Bulk(this.store);
    async addJob(job, jobId) {
        const [id] = await this.store.add([(0, options_js_1.encodeJob)(job, jobId, this.owner.backendOptions)]);
        return id;
    }
    /** If it rejects, some may have been added. */
    async addJobs(entries, onAdded) {
        const ids = await this.store.add(entries.map(({ job, jobId }) => (0, options_js_1.encodeJob)(job, jobId, this.owner.backendOptions)));
        for (const [index, id] of ids.entries())
            onAdded?.(index, id);
        return ids;
    }
    async promote(jobId) {
        const status = await this.existing(jobId, "promote");
        if ((0, job_js_1.stateOf)(status) !== "delayed" || !(await this.store.promote(status)))
            throw (0, json_js_1.notInState)(jobId, "delayed", "promote");
    }
    async retryFinishedJob({ id = "" }, state, options = {}) {
        const status = await this.existing(id, "reprocessJob");
        if ((0, finished_js_1.finishedState)(status) !== state)
            throw (0, json_js_1.notInState)(id, state, "reprocessJob");
        await (0, retry_js_1.retry)(this.store, [status], options);
    }
    /** Resolves with 0 if the job is active. */
    async remove(jobId) {
        const status = await this.find(jobId);
        return Number(!status || (await this.store.remove(status)));
    }
    async retryFinishedJobs(state = "failed", _count, timestamp = Date.now()) {
        await this.#bulk.retry(state, timestamp);
        return DONE;
    }
    async promoteJobs() {
        await this.#bulk.promote();
        return DONE;
    }
    drain(delayed) {
        return this.#bulk.drain(delayed);
    }
    cleanJobsByState(state, timestamp, limit = 0) {
        return this.#bulk.clean(state, timestamp, limit);
    }
    async obliterate({ force }) {
        if (!(await this.#bulk.obliterate(force)))
            throw new Error("Cannot obliterate queue with active jobs");
        return DONE;
    }
}
exports.Jobs = Jobs;
