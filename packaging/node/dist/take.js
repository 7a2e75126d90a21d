"use strict";
// The one request of a worker: it acknowledges or renews jobs, and then takes others.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Taker = exports.JOBS_MAX = void 0;
const errors_js_1 = require("./errors.js");
/** The most jobs that a node hands out with one take. */
exports.JOBS_MAX = 100;
/** The longest wait of a long poll. */
const POLL_MS = 15_000;
class Taker {
    cluster;
    #api;
    #name;
    constructor(api, name) {
        this.cluster = api.cluster;
        this.#api = api;
        this.#name = name;
    }
    /** Sends the request to `endpoint` once. */
    async take(endpoint, { acknowledge, max, id, wait }) {
        // Destroyed agents would still open connections.
        if (this.cluster.isClosed)
            throw (0, errors_js_1.rejection)(410, "the worker is closed");
        const waitMs = wait && Math.min(wait.ms, POLL_MS);
        const query = { max, wait: waitMs && waitMs / 1000, id, worker: this.#name };
        const response = await endpoint.send({
            method: "POST",
            path: this.#api.path("/take", query),
            body: acknowledge.length > 0 ? JSON.stringify({ acknowledge }) : undefined,
            waitMs,
            signal: wait?.signal,
        });
        return {
            jobs: response.jobs,
            errors: acknowledge.map((_, index) => errorOf(response.acknowledged?.[index] ?? { status: 502 })),
            failure: errorOf(response.take_failure ?? { status: 200 }),
        };
    }
    /** Sends acknowledgements by themselves. Resolves with the error of each. */
    async acknowledge(acknowledge) {
        const endpoint = this.cluster.current;
        const errors = await this.take(endpoint, { acknowledge, max: 0 }).then((taken) => taken.errors, (error) => acknowledge.map(() => error));
        if (errors.some((error) => error?.retriable))
            this.cluster.leave(endpoint);
        return errors;
    }
}
exports.Taker = Taker;
function errorOf({ status, error }) {
    return status === 200 ? undefined : (0, errors_js_1.rejection)(status, error?.message ?? `status ${status}`);
}
