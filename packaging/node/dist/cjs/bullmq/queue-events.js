"use strict";
// `QueueEvents`: follows the changes of a queue's jobs, whichever worker makes them.
Object.defineProperty(exports, "__esModule", { value: true });
exports.QueueEvents = void 0;
const cluster_js_1 = require("../cluster.js");
const errors_js_1 = require("../errors.js");
const reporter_js_1 = require("../reporter.js");
const base_js_1 = require("./base.js");
const feed_js_1 = require("./feed.js");
const notes_js_1 = require("./notes.js");
const store_js_1 = require("./store.js");
const unsupported_js_1 = require("./unsupported.js");
/** The seconds that one request waits for a change. */
const WAIT = 15;
class QueueEvents extends base_js_1.QueueBase {
    opts;
    #store;
    #reporter;
    #feed;
    #running;
    #events = 0;
    constructor(name, options = {}) {
        super(name, options, feed_js_1.MISSING_EVENTS);
        (0, unsupported_js_1.checkKnown)("QueueEvents", options, [...base_js_1.BASE_OPTIONS, "autorun", "blockingTimeout"]);
        this.opts = options;
        this.#store = new store_js_1.Store(name, options);
        this.#feed = new feed_js_1.Feed(this.#store);
        this.#reporter = new reporter_js_1.Reporter(this, `events of ${name}`);
        if (options.autorun ?? true)
            void this.run();
    }
    /** Node's own declaration accepts any name, so a missing event would compile. */
    on(event, listener) {
        return super.on(event, listener);
    }
    /** Resolves once it would miss no later event. */
    async waitUntilReady() {
        await (this.#running ? this.#feed.start() : this.#store.api.ready());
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
    async #follow() {
        const { api } = this.#store;
        for (let failures = 0; !this.closing;) {
            try {
                for (const event of await this.#feed.next(WAIT))
                    this.#onEvent(event);
                failures = 0;
            }
            catch (error) {
                if (!this.closing)
                    this.#reporter.report((0, errors_js_1.toError)(error));
                await api.cluster.pause((0, cluster_js_1.pauseMs)(++failures));
            }
        }
    }
    #onEvent({ name, fields, ending }) {
        if (name === "completed")
            (0, notes_js_1.setReturnvalue)(fields, fields.jobId, ending);
        this.#emit(name, fields);
    }
    #emit(name, event) {
        const id = `${Date.now()}-${this.#events++}`;
        this.#reporter.notify(name, event, id);
        this.#reporter.notify(`${name}:${event.jobId}`, event, id);
    }
}
exports.QueueEvents = QueueEvents;
