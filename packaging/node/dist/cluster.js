"use strict";
// The choice of a node, and retries at the others.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Cluster = void 0;
exports.pauseMs = pauseMs;
const node_events_1 = require("node:events");
const promises_1 = require("node:timers/promises");
const connection_js_1 = require("./connection.js");
const endpoint_js_1 = require("./endpoint.js");
const errors_js_1 = require("./errors.js");
/** The time for retries while no node has ever responded. The address is probably wrong then. */
const FIRST_CONTACT_MS = 5000;
const PAUSE_MS_MIN = 25;
const PAUSE_MS_MAX = 2000;
/** The pause after so many failures in a row. Its random part spreads the clients of a failed node. */
function pauseMs(failures) {
    return Math.min(PAUSE_MS_MIN * 2 ** failures, PAUSE_MS_MAX) * (1 - Math.random() / 2);
}
class Cluster {
    #endpoints;
    #retryMs;
    #closed = new AbortController();
    #turn = 0;
    constructor(options) {
        const connection = (0, connection_js_1.parseConnection)(options);
        this.#endpoints = connection.urls.map((url) => new endpoint_js_1.Endpoint(url, connection));
        this.#retryMs = connection.retryMs;
        // Any number of calls may pause at once.
        (0, node_events_1.setMaxListeners)(0, this.#closed.signal);
    }
    /** The node for the next request. */
    get current() {
        return this.#endpoints[this.#turn % this.#endpoints.length];
    }
    get size() {
        return this.#endpoints.length;
    }
    get isClosed() {
        return this.#closed.signal.aborted;
    }
    /** Turns to the next node, unless another failed request has done so already. */
    leave(failed) {
        if (failed === this.current)
            this.#turn++;
    }
    /** Sends `request` to one node after the other, until one accepts or rejects it, or `retryTimeout` is over. */
    async send(request) {
        const began = performance.now();
        for (let failures = 1;; failures++) {
            this.#closed.signal.throwIfAborted();
            const endpoint = this.current;
            try {
                return await endpoint.send(request);
            }
            catch (error) {
                if (!(0, errors_js_1.isRetriable)(error))
                    throw error;
                this.leave(endpoint);
                if (failures >= this.#endpoints.length && performance.now() - began >= this.#patienceMs())
                    throw error;
            }
            await this.pause(pauseMs(failures));
        }
    }
    /** Waits for so long, or until `close`. */
    async pause(ms) {
        await (0, promises_1.setTimeout)(ms, undefined, { signal: this.#closed.signal }).catch(() => { });
    }
    /** Fails all requests, also later ones. */
    close() {
        this.#closed.abort(new Error("the queue or worker is closed"));
        for (const endpoint of this.#endpoints)
            endpoint.close();
    }
    #patienceMs() {
        const isKnown = this.#endpoints.some((endpoint) => endpoint.hasResponded);
        return isKnown ? this.#retryMs : Math.min(this.#retryMs, FIRST_CONTACT_MS);
    }
}
exports.Cluster = Cluster;
