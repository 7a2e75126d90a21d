"use strict";
// The operations that read jobs and workers.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Getters = void 0;
const finished_js_1 = require("../store/finished.js");
const job_js_1 = require("../store/job.js");
const listing_js_1 = require("../store/listing.js");
const notes_js_1 = require("../store/notes.js");
const schedulers_js_1 = require("../store/schedulers.js");
const store_js_1 = require("../store/store.js");
const handover_js_1 = require("./handover.js");
const json_js_1 = require("./json.js");
const missing_js_1 = require("./missing.js");
const options_js_1 = require("./options.js");
/** The results of `isFinished`. */
const ENDS = { missing: -1, open: 0, completed: 1, failed: 2 };
class Getters extends missing_js_1.Missing {
    #listed = new handover_js_1.Handover();
    async getJobData(jobId) {
        const status = this.#listed.take(jobId) ?? (await this.find(jobId));
        return status && (0, json_js_1.jsonOf)((0, job_js_1.jobOfStatus)(status));
    }
    async getState(jobId) {
        return (0, job_js_1.stateOf)(await this.find(jobId));
    }
    async isJobInState(state, jobId) {
        return (await this.getState(jobId)) === (state === "wait" ? "waiting" : state);
    }
    /** Does not fail if the queue closes meanwhile: `waitUntilFinished` may have got its event first, and catches nothing. */
    async isFinished(jobId, withResult = false) {
        const end = await this.#endOf(jobId).catch((error) => {
            if (this.store.api.cluster.isClosed)
                return [0, ""];
            throw error;
        });
        return withResult ? end : end[0];
    }
    getDeduplicationJobId(id) {
        return this.store.deduplicating(id);
    }
    /** With `dueBefore`, only the delayed jobs that are due before that time count. */
    getCounts(types, dueBefore) {
        const listing = new listing_js_1.Listing(this.store);
        const count = async (type) => {
            if (type === "repeat")
                return (await new schedulers_js_1.Schedulers(this.store).list()).length;
            if (type !== "delayed" || dueBefore === undefined)
                return listing.count(type);
            return (await listing.all(type)).filter(({ until }) => (until ?? 0) < dueBefore).length;
        };
        return Promise.all(types.map(count));
    }
    getCountsPerPriority(priorities) {
        return new listing_js_1.Listing(this.store).countPerPriority(priorities);
    }
    async getRanges(types, start = 0, end = 1, asc = false) {
        const listing = new listing_js_1.Listing(this.store);
        const read = async (type) => (0, listing_js_1.readAll)(await listing.range(type, start, end, asc));
        const ranges = await Promise.all(types.map(read));
        // BullMQ reverses the ranges that are lists in Redis. It leaves out `paused` when it counts to them.
        const isList = types
            .filter((type) => type !== "paused")
            .map((type) => ["wait", "waiting", "active"].includes(type));
        return ranges.map((statuses, index) => {
            const ids = statuses.map((status) => this.#list(status));
            return (asc && isList[index] ? ids.reverse() : ids);
        });
    }
    /** The workers that have made a request in the last 90 s, as the lines of Redis' `CLIENT LIST`. */
    async getClientList() {
        const { http_workers = [] } = await new listing_js_1.Listing(this.store).queue();
        const lines = http_workers.map(({ name: listedName, host, seen_at }, index) => {
            const name = (0, options_js_1.workerNameOf)(listedName ?? "")?.replace(/\s/g, "_");
            const idle = Math.max(0, Math.floor((Date.now() - seen_at) / 1000));
            return `id=${index + 1} addr=${host} name=${this.clientName(name && `:w:${name}`)} idle=${idle}`;
        });
        return [lines.join("\n")];
    }
    #list(status) {
        const id = (0, store_js_1.idOf)(status, status.record);
        this.#listed.put(id, status);
        return id;
    }
    /** A job that `removeOnComplete` or `removeOnFail` hides still has its end here. */
    async #endOf(jobId) {
        const status = await this.store.locate(jobId);
        if (!status || ((0, job_js_1.stateOf)(status) === "unknown" && !(0, finished_js_1.finishedState)(status)))
            return [ENDS.missing, (0, json_js_1.missingJob)(jobId, "isFinished").message];
        const ending = (0, notes_js_1.endingOf)(status);
        switch ((0, finished_js_1.finishedState)(status)) {
            case "completed":
                return ending.isTooLong ? [ENDS.failed, json_js_1.TOO_LONG] : [ENDS.completed, (0, json_js_1.returnvalueOf)(ending)];
            case "failed":
                return [ENDS.failed, ending.failedReason ?? ""];
            case undefined:
                return [ENDS.open, ""];
        }
    }
}
exports.Getters = Getters;
