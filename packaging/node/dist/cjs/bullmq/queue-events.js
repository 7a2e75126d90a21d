"use strict";
// `QueueEvents`: follows the changes of a queue's jobs, whichever worker makes them.
Object.defineProperty(exports, "__esModule", { value: true });
exports.QueueEvents = void 0;
const cluster_js_1 = require("../cluster.js");
const errors_js_1 = require("../errors.js");
const reporter_js_1 = require("../reporter.js");
const base_js_1 = require("./base.js");
const finished_js_1 = require("./finished.js");
const notes_js_1 = require("./notes.js");
const store_js_1 = require("./store.js");
const unsupported_js_1 = require("./unsupported.js");
/** The seconds that one request waits for a change. */
const WAIT = 15;
/** The jobs whose last events are remembered, so that a further change of one does not repeat them. */
const SEEN_MAX = 20_000;
/** A queue keeps no trace of these. */
const MISSING = [
    ...["active", "added", "cleaned", "debounced", "deduplicated", "delayed", "drained", "duplicated"],
    ...["paused", "removed", "resumed", "stalled", "waiting", "waiting-children"],
];
class QueueEvents extends base_js_1.QueueBase {
    opts;
    #store;
    #reporter;
    #seen = new Map();
    #start;
    #running;
    #events = 0;
    constructor(name, options = {}) {
        super(name, options, MISSING);
        (0, unsupported_js_1.checkKnown)("QueueEvents", options, [...base_js_1.BASE_OPTIONS, "autorun", "blockingTimeout"]);
        this.opts = options;
        this.#store = new store_js_1.Store(name, options);
        this.#reporter = new reporter_js_1.Reporter(this, `events of ${name}`);
        if (options.autorun ?? true)
            void this.run();
    }
    /** Resolves once it would miss no later event. */
    async waitUntilReady() {
        await (this.#running ? this.#firstCursor() : this.#store.api.ready());
    }
    /** Starts one that has `autorun: false`. Resolves when it is closed. */
    async run() {
        if (this.#running)
            throw new Error("Queue Events is already running.");
        this.#running = this.#follow();
        await this.#running;
    }
    close() {
        this.closing ??= this.#store.close().then(() => this.#running);
        return this.closing;
    }
    #firstCursor() {
        this.#start ??= this.#store.api.call("GET", "/changes").then(({ cursor }) => cursor, (error) => {
            this.#start = undefined;
            throw error;
        });
        return this.#start;
    }
    async #follow() {
        const { api } = this.#store;
        let cursor;
        for (let failures = 0; !this.closing;) {
            try {
                cursor ??= await this.#firstCursor();
                const changes = await api.call("GET", "/changes", undefined, { cursor, limit: 1000, wait: WAIT });
                for (const status of changes.items)
                    await this.#onChange(status);
                cursor = changes.cursor;
                failures = 0;
            }
            catch (error) {
                if (!this.closing)
                    this.#reporter.report((0, errors_js_1.toError)(error));
                await api.cluster.pause((0, cluster_js_1.pauseMs)(++failures));
            }
        }
    }
    async #onChange(status) {
        const [state, ending, interim] = [(0, finished_js_1.finishedState)(status), (0, notes_js_1.endingOf)(status), (0, notes_js_1.interimOf)(status)];
        const now = { report: interim.reports ?? status.progress, end: state && `${state} ${ending.finishedOn}` };
        const before = this.#seen.get(status.id);
        const hasProgress = interim.progress !== undefined && now.report !== before?.report;
        const hasEnded = now.end !== undefined && now.end !== before?.end && !ending.isSkipped;
        if (!hasProgress && !hasEnded)
            return;
        // Other kinds of workers do not note the id.
        const jobId = ending.jobId ?? interim.jobId ?? (0, store_js_1.idOf)(status, (await this.#store.at(status))?.record ?? null);
        this.#seen.delete(status.id);
        // A completed job changes no more.
        if (state !== "completed")
            this.#seen.set(status.id, now);
        if (this.#seen.size > SEEN_MAX)
            this.#seen.delete(this.#seen.keys().next().value);
        if (hasProgress)
            this.#emit("progress", { jobId, data: interim.progress });
        if (hasEnded && state === "completed") {
            const event = { jobId, prev: "active" };
            (0, notes_js_1.setReturnvalue)(event, jobId, ending);
            this.#emit("completed", event);
        }
        else if (hasEnded) {
            this.#emit("failed", { jobId, failedReason: ending.failedReason, prev: "active" });
            if (ending.isExhausted)
                this.#emit("retries-exhausted", { jobId, attemptsMade: String(ending.attemptsMade) });
        }
    }
    #emit(name, event) {
        const id = `${Date.now()}-${this.#events++}`;
        this.#reporter.notify(name, event, id);
        this.#reporter.notify(`${name}:${event.jobId}`, event, id);
    }
}
exports.QueueEvents = QueueEvents;
