"use strict";
// The completed and the failed jobs that a queue remembers, without those that `removeOnComplete` and `removeOnFail` drop.
//
// A worker only notes its rule in a job's ending, because a request to remove each job would cost more than the job.
// Readers apply the rules, in the order in which the jobs have ended. Nodes apply `removeOnFail` themselves.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Finished = void 0;
exports.finishedState = finishedState;
const notes_js_1 = require("./notes.js");
const PAGE_JOBS = 1000;
/** A job that `removeOnFail` has removed as it failed is cancelled for a node, but has its failure to report. */
function finishedState(status) {
    const { state } = status;
    if (state === "completed")
        return state;
    if (state === "cancelled" && status.reason && !status.result && (0, notes_js_1.endingOf)(status).keep?.count === 0)
        return "failed";
    return state === "dead" || state === "dying" ? "failed" : undefined;
}
class Finished {
    /** By the node's id of each job, from the one that has ended first. */
    kept = { completed: new Map(), failed: new Map() };
    /** Those that a rule has dropped. A node still has them. */
    dropped = { completed: new Map(), failed: new Map() };
    #api;
    #cursor = "0:0";
    #updating = Promise.resolve();
    constructor(api) {
        this.#api = api;
    }
    /** Reads the changes since the last call. */
    async update() {
        const updating = this.#updating.then(() => this.#read());
        this.#updating = updating.catch(() => { });
        await updating;
        return this;
    }
    async #read() {
        for (let isAtEnd = false; !isAtEnd;) {
            const query = { cursor: this.#cursor, limit: PAGE_JOBS };
            const { items, cursor } = await this.#api.call("GET", "/changes", undefined, query);
            for (const status of items)
                this.#apply(status);
            this.#cursor = cursor;
            isAtEnd = items.length < PAGE_JOBS;
        }
    }
    #apply(status) {
        const { id, partition, offset } = status;
        for (const jobs of [...Object.values(this.kept), ...Object.values(this.dropped)])
            jobs.delete(id);
        const state = finishedState(status);
        if (!state)
            return;
        const { finishedOn = 0, keep: { count = Infinity, age = Infinity } = {} } = (0, notes_js_1.endingOf)(status);
        const entry = { partition, offset, finishedOn };
        const [kept, dropped] = [this.kept[state], this.dropped[state]];
        if (count === 0)
            return void dropped.set(id, entry);
        kept.set(id, entry);
        for (const [oldestId, oldest] of kept) {
            if (kept.size <= count && oldest.finishedOn > finishedOn - age * 1000)
                break;
            kept.delete(oldestId);
            dropped.set(oldestId, oldest);
        }
    }
}
exports.Finished = Finished;
