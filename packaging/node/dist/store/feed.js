"use strict";
// Follows the changes of a queue's jobs, and turns them into BullMQ's events.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Feed = exports.MISSING_EVENTS = void 0;
const finished_js_1 = require("./finished.js");
const notes_js_1 = require("./notes.js");
const store_js_1 = require("./store.js");
/** The jobs whose last events are remembered, so that a further change of one does not repeat them. */
const SEEN_MAX = 20_000;
/** A queue keeps no trace of these. */
exports.MISSING_EVENTS = [
    ...["active", "added", "cleaned", "debounced", "deduplicated", "delayed", "drained", "duplicated"],
    ...["paused", "removed", "resumed", "stalled", "waiting", "waiting-children"],
];
class Feed {
    #store;
    #seen = new Map();
    /** The failures until this time are not news: they precede the feed, or have left `#seen`. */
    #horizon = Date.now();
    #cursor;
    /** It begins at the present, or with `replays` at the oldest change that the queue remembers. */
    constructor(store, replays = false) {
        this.#store = store;
        this.#cursor = replays ? Promise.resolve("0:0") : undefined;
    }
    /** Resolves once it would miss no later event. */
    start() {
        this.#cursor ??= this.#store.api.call("GET", "/changes").then(({ cursor }) => cursor, (error) => {
            this.#cursor = undefined;
            throw error;
        });
        return this.#cursor;
    }
    /** The next events, after waiting up to `wait` seconds for a change. A failure loses none. */
    async next(wait) {
        const query = { cursor: await this.start(), limit: 1000, wait };
        const { items, cursor } = await this.#store.api.call("GET", "/changes", undefined, query);
        const jobIds = [];
        for (const status of items)
            jobIds.push(await this.#jobIdOf(status));
        this.#cursor = Promise.resolve(cursor);
        return items.flatMap((status, index) => this.#eventsOf(status, jobIds[index]));
    }
    /** Other kinds of workers do not note the id. A change without an event needs none. */
    async #jobIdOf(status) {
        const noted = (0, notes_js_1.endingOf)(status).jobId ?? (0, notes_js_1.interimOf)(status).jobId;
        if (noted !== undefined || !(status.progress || (0, finished_js_1.finishedState)(status)))
            return noted ?? "";
        return (0, store_js_1.idOf)(status, (await this.#store.at(status))?.record ?? null);
    }
    #eventsOf(status, jobId) {
        const [ending, interim] = [(0, notes_js_1.endingOf)(status), (0, notes_js_1.interimOf)(status)];
        const state = (0, finished_js_1.finishedState)(status) ?? (this.#isDroppedFailure(status, ending) ? "failed" : undefined);
        const now = { report: interim.reports ?? status.progress, end: state && `${state} ${ending.finishedOn}` };
        const before = this.#seen.get(status.id);
        const hasProgress = interim.progress !== undefined && now.report !== before?.report;
        const hasEnded = now.end !== undefined && now.end !== before?.end && !ending.isSkipped;
        if (!hasProgress && !hasEnded)
            return [];
        this.#seen.delete(status.id);
        // A completed job changes no more.
        if (status.state !== "completed")
            this.#seen.set(status.id, { ...now, time: ending.finishedOn ?? 0 });
        if (this.#seen.size > SEEN_MAX)
            this.#forgetOldest();
        const events = [];
        const add = (name, fields) => events.push({ name, fields: { jobId, ...fields }, ending });
        if (hasProgress)
            add("progress", { data: interim.progress });
        if (hasEnded && state === "completed")
            add("completed", { prev: "active" });
        if (hasEnded && state === "failed") {
            add("failed", { failedReason: ending.failedReason, prev: "active" });
            if (ending.isExhausted)
                add("retries-exhausted", { attemptsMade: String(ending.attemptsMade) });
        }
        return events;
    }
    /** Later failures may make `removeOnFail` remove a job before the feed has seen it dead. */
    #isDroppedFailure({ state, result }, { keep, finishedOn = 0 }) {
        return state === "cancelled" && !result && keep !== undefined && finishedOn > this.#horizon;
    }
    #forgetOldest() {
        const [oldest] = this.#seen;
        if (!oldest)
            return;
        this.#seen.delete(oldest[0]);
        this.#horizon = Math.max(this.#horizon, oldest[1].time);
    }
}
exports.Feed = Feed;
