"use strict";
// The events of a queue as the entries of a Redis stream, which is how `QueueEvents` reads them.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Events = void 0;
const errors_js_1 = require("../errors.js");
const feed_js_1 = require("../store/feed.js");
const unsupported_js_1 = require("../store/unsupported.js");
const warn_js_1 = require("../warn.js");
const json_js_1 = require("./json.js");
/** The seconds that one request waits for a change. BullMQ only repeats its call after a timeout. */
const WAIT = 15;
const MISSING_PAUSE_MS = 100;
class Events {
    #store;
    #feed;
    #hasBegun = false;
    #count = 0;
    constructor(store, emitter, lastEventId = "$") {
        const replays = lastEventId === "0" || lastEventId === "0-0";
        if (!replays && lastEventId !== "$")
            throw (0, unsupported_js_1.unsupported)(`the lastEventId "${lastEventId}"`, 'use "$" or "0-0"');
        this.#store = store;
        this.#feed = new feed_js_1.Feed(store, replays);
        const hint = "it emits only completed, failed, retries-exhausted and progress";
        if (!emitter)
            (0, warn_js_1.warnOnce)("OTTLA_EVENTS", `QueueEvents lacks events on Ottla: ${hint}`);
        // Such a listener would wait for ever. BullMQ catches the error, and emits it.
        emitter?.on("newListener", (event) => {
            if (feed_js_1.MISSING_EVENTS.includes(String(event).split(":")[0] ?? ""))
                throw (0, unsupported_js_1.unsupported)(`the event "${event}" of QueueEvents`, hint);
        });
    }
    begin() {
        this.#hasBegun = true;
    }
    /** Resolves once a `QueueEvents` that runs would miss no later event. */
    async ready() {
        if (this.#hasBegun)
            await this.#feed.start();
    }
    async read() {
        try {
            return (await this.#feed.next(WAIT)).flatMap((event) => this.#entriesOf(event));
        }
        catch (error) {
            const { cluster } = this.#store.api;
            if (!cluster.isClosed && !(0, errors_js_1.hasStatus)(error, 404))
                throw error;
            // The queue is being obliterated, and the next read creates it again.
            await cluster.pause(MISSING_PAUSE_MS);
            return [];
        }
    }
    #entriesOf({ name, fields, ending }) {
        if (name === "progress")
            return [this.#entry(name, { ...fields, data: JSON.stringify(fields.data) })];
        if (name !== "completed")
            return [this.#entry(name, fields)];
        // Only `waitUntilFinished` listens to the failure of one job. It must not resolve with a wrong result.
        const refusal = ending.isTooLong ? [this.#entry(`failed:${fields.jobId}`, { failedReason: json_js_1.TOO_LONG })] : [];
        return [...refusal, this.#entry(name, { ...fields, returnvalue: (0, json_js_1.returnvalueOf)(ending) })];
    }
    #entry(event, fields) {
        return [`${Date.now()}-${this.#count++}`, Object.entries({ event, ...fields }).flat()];
    }
}
exports.Events = Events;
