// `Worker`: runs a function for each job, and emits events. `work-loop.ts` starts and stops it.
import { EventEmitter } from "node:events";
import { checkOptions, optional } from "./check.js";
import { toError, UnrecoverableError } from "./errors.js";
import { jobOfRecord } from "./job.js";
import { IGNORED_OPTIONS } from "./job-options.js";
import { BASE_OPTIONS, QueueApi } from "./queue-api.js";
import { encodeLimiter, WorkLoop } from "./work-loop.js";
/** A node keeps 4,096 bytes of a reason or a result, and marks one that was longer. */
const NOTE_LENGTH_MAX = 4097;
export class Worker extends EventEmitter {
    name;
    #processor;
    #api;
    #loop;
    constructor(name, processor, options = {}) {
        super();
        checkOptions("worker", options, [...BASE_OPTIONS, "concurrency", "autorun", "limiter", ...IGNORED_OPTIONS]);
        if (typeof processor !== "function") {
            throw new TypeError("the processor must be a function: ottla has no sandboxed processors and no manual fetching");
        }
        this.name = name;
        this.#processor = processor;
        this.#api = new QueueApi(name, options, { rate: optional(options.limiter, encodeLimiter) });
        this.#loop = new WorkLoop(this.#api, this, { run: (taken) => this.#attempt(taken) });
        this.concurrency = options.concurrency ?? 1;
        if (options.autorun ?? true)
            void this.run();
    }
    /** Node's own declaration accepts any name, so a wrong one would compile. */
    on(event, listener) {
        return super.on(event, listener);
    }
    get concurrency() {
        return this.#loop.concurrency;
    }
    set concurrency(concurrency) {
        this.#loop.concurrency = concurrency;
    }
    /** Resolves once the queue exists. */
    waitUntilReady() {
        return this.#api.ready();
    }
    /** Starts a worker that has `autorun: false`. Resolves when it is closed. */
    run() {
        return this.#loop.run();
    }
    isRunning() {
        return this.#loop.isRunning;
    }
    /** Takes no more jobs, and waits for those that it has, unless `doNotWaitActive`. Other workers continue. */
    pause(doNotWaitActive = false) {
        return this.#loop.pause(doNotWaitActive);
    }
    resume() {
        this.#loop.resume();
    }
    isPaused() {
        return this.#loop.isPaused;
    }
    /**
     * Takes no more jobs, waits until those that it has are acknowledged, and closes the connections. With `force`, also
     * in a second call, it waits for nothing: its jobs lose an attempt, and are delivered again when their locks end.
     */
    close(force = false) {
        return this.#loop.close(force);
    }
    async #attempt(taken) {
        const job = jobOfRecord(this.#api, taken.id, taken);
        job.attemptsMade = taken.attempt - 1;
        job.opts.attempts = taken.attempts_max;
        this.#loop.notify("active", job);
        try {
            return this.#success(job, await this.#processor(job));
        }
        catch (thrown) {
            return this.#failure(job, toError(thrown));
        }
    }
    #success(job, result) {
        const onConfirmed = () => {
            job.attemptsMade++;
            job.returnvalue = result;
            this.#loop.notify("completed", job, result);
        };
        try {
            return { verdict: { verdict: "accept", result: optional(JSON.stringify(result), toNote) }, onConfirmed };
        }
        catch (cause) {
            // The work is done, and must not be repeated for this.
            this.#loop.report(new Error(`the result of job ${job.id} is not stored: ${toError(cause).message}`, { cause }));
            return { verdict: { verdict: "accept" }, onConfirmed };
        }
    }
    #failure(job, error) {
        const reason = String(error.message || error.name);
        const onConfirmed = () => {
            job.attemptsMade++;
            job.failedReason = reason;
            this.#loop.notify("failed", job, error);
        };
        // The name also identifies the class of another copy of this package.
        const isFinal = error instanceof UnrecoverableError || error.name === "UnrecoverableError";
        return { verdict: { verdict: isFinal ? "reject" : "release", reason: toNote(reason) }, onConfirmed };
    }
}
function toNote(text) {
    return text.slice(0, NOTE_LENGTH_MAX).toWellFormed();
}
