"use strict";
// Adds jobs with one request at a time, which keeps the order of the calls. Calls that wait share the next request.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Adder = void 0;
const promises_1 = require("node:timers/promises");
const errors_js_1 = require("./errors.js");
const REQUEST_JOBS_MAX = 1000;
/** The characters of JSON in a request of several jobs. A job that may be too large for its topic thus goes alone. */
const REQUEST_LENGTH_MAX = 256 * 1024;
/** The beginning of a node's message if it has stored a part of a request. */
const PARTLY_ADDED = /^only \d+ of /;
class Adder {
    #api;
    #waiting = [];
    #sending;
    constructor(api) {
        this.#api = api;
    }
    /** Resolves once all `jobs` are on disk. */
    async add(jobs) {
        const texts = jobs.map((job) => JSON.stringify(job));
        const parts = [...pack(texts, (text) => [text])].map((jobs) => new Promise((resolve, reject) => this.#waiting.push({ jobs, resolve, reject })));
        this.#sending ??= this.#sendAll();
        return (await Promise.all(parts)).flat();
    }
    /** Resolves once every call so far has ended. */
    async flush() {
        await this.#sending;
    }
    async #sendAll() {
        do {
            // Callers that were just resolved add their next jobs meanwhile.
            await (0, promises_1.setImmediate)();
            const waiting = this.#waiting;
            this.#waiting = [];
            await this.#sendInOrder(waiting);
        } while (this.#waiting.length > 0);
        this.#sending = undefined;
    }
    async #sendInOrder(waiting) {
        try {
            for (const parts of pack(waiting, (part) => part.jobs))
                await this.#send(parts);
        }
        catch (error) {
            // The others would each wait as long for the same failure. Parts that are resolved stay so.
            for (const part of waiting)
                part.reject(error);
        }
    }
    /** Throws the errors that are not the fault of a job. */
    async #send(parts) {
        try {
            const body = `{"jobs":[${parts.flatMap((part) => part.jobs).join()}]}`;
            const { jobs } = await this.#api.call("POST", "/jobs", body);
            for (const part of parts)
                part.resolve(jobs.splice(0, part.jobs.length));
        }
        catch (error) {
            if (!(0, errors_js_1.hasStatus)(error, 400, 413))
                throw error;
            // One caller's invalid job must not fail those of the others.
            const isSeparable = parts.length > 1 && !PARTLY_ADDED.test(error.message);
            for (const part of parts) {
                if (isSeparable)
                    await this.#send([part]);
                else
                    part.reject(error);
            }
        }
    }
}
exports.Adder = Adder;
/** Splits `items` into runs whose jobs fit a request. */
function* pack(items, jobsOf) {
    let run = { items: [], jobs: 0, length: 0 };
    for (const item of items) {
        const jobs = jobsOf(item);
        const length = jobs.reduce((sum, job) => sum + job.length, 0);
        const isFull = run.jobs + jobs.length > REQUEST_JOBS_MAX || run.length + length > REQUEST_LENGTH_MAX;
        if (isFull && run.jobs > 0) {
            yield run.items;
            run = { items: [], jobs: 0, length: 0 };
        }
        run.items.push(item);
        run.jobs += jobs.length;
        run.length += length;
    }
    if (run.jobs > 0)
        yield run.items;
}
