"use strict";
// `Worker`: runs a function for each job, and emits events. `attempt.ts` decides what becomes of a job.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Worker = void 0;
const node_crypto_1 = require("node:crypto");
const check_js_1 = require("../check.js");
const take_js_1 = require("../take.js");
const work_loop_js_1 = require("../work-loop.js");
const attempt_js_1 = require("./attempt.js");
const base_js_1 = require("./base.js");
const errors_js_1 = require("./errors.js");
const limiter_js_1 = require("./limiter.js");
const options_js_1 = require("./options.js");
const store_js_1 = require("./store.js");
const unsupported_js_1 = require("./unsupported.js");
const KNOWN = [
    ...base_js_1.BASE_OPTIONS,
    ...["name", "autorun", "concurrency", "limiter", "lockDuration", "maxStalledCount"],
    ...["removeOnComplete", "removeOnFail", "settings", "stalledInterval", "drainDelay", "metrics"],
];
class Worker extends base_js_1.QueueBase {
    id = (0, node_crypto_1.randomUUID)();
    opts;
    #store;
    #loop;
    /** The signals of the running jobs. */
    #running = new Map();
    static RateLimitError() {
        return new errors_js_1.RateLimitError();
    }
    constructor(name, processor, options = {}) {
        super(name, options, ["lockRenewalFailed", "locksRenewed"]);
        (0, unsupported_js_1.checkKnown)("worker", options, KNOWN);
        (0, unsupported_js_1.checkKnown)("settings", options.settings ?? {}, ["backoffStrategy"]);
        if (options.metrics)
            (0, unsupported_js_1.warnOfMetrics)();
        if (typeof processor !== "function") {
            throw (0, unsupported_js_1.unsupported)("a processor that is no function", "there are no sandboxed processors and no getNextJob");
        }
        this.opts = { ...options, concurrency: options.concurrency ?? 1, autorun: options.autorun ?? true };
        const rate = (0, check_js_1.optional)(options.limiter, work_loop_js_1.encodeLimiter);
        this.#store = new store_js_1.Store(name, options, {
            rate,
            lock_ms: (0, check_js_1.optional)(options.lockDuration, (duration) => (0, check_js_1.integer)("lockDuration", duration, 15_000, 3_600_000)),
        });
        const context = {
            store: this.#store,
            name: (0, check_js_1.optional)(options.name, (given) => (0, check_js_1.text)("name", given)),
            maxStalledCount: (0, check_js_1.integer)("maxStalledCount", options.maxStalledCount ?? 1, 0, options_js_1.STALLS_MAX),
            backoffStrategy: options.settings?.backoffStrategy,
            removeOnComplete: (0, options_js_1.keepOf)("removeOnComplete", options.removeOnComplete),
            removeOnFail: (0, options_js_1.keepOf)("removeOnFail", options.removeOnFail),
            process: (job, token) => this.#process(processor, job, token),
            notify: (event, ...values) => this.#loop.notify(event, ...values),
            report: (error) => this.#loop.report(error),
        };
        // Workers of the same name would be listed as one.
        const listedName = context.name ? `${context.name}#${this.id.slice(0, 8)}` : (0, take_js_1.defaultWorkerName)();
        this.#loop = new work_loop_js_1.WorkLoop(this.#store.api, this, {
            run: (taken) => new attempt_js_1.Attempt(context, taken).run(),
            name: (0, limiter_js_1.nameWithLimiter)(listedName, rate),
            recreates: true,
        });
        this.concurrency = options.concurrency ?? 1;
        if (this.opts.autorun)
            void this.run();
    }
    get concurrency() {
        return this.#loop.concurrency;
    }
    set concurrency(concurrency) {
        this.#loop.concurrency = concurrency;
    }
    waitUntilReady() {
        return this.#store.api.ready();
    }
    /** Starts a worker that has `autorun: false`. Resolves when it is closed. */
    run() {
        return this.#loop.run();
    }
    isRunning() {
        return this.#loop.isRunning && !this.#loop.isPaused;
    }
    async pause(doNotWaitActive = false) {
        if (this.#loop.isPaused)
            return;
        await this.#loop.pause(doNotWaitActive);
        this.#loop.notify("paused");
    }
    async resume() {
        if (!this.#loop.isPaused)
            return;
        this.#loop.resume();
        this.#loop.notify("resumed");
    }
    isPaused() {
        return this.#loop.isPaused;
    }
    /** Aborts the signal of a running job. Returns false if this worker does not run it. */
    cancelJob(jobId, reason) {
        const controller = [...this.#running].find(([job]) => job.id === jobId)?.[1];
        controller?.abort(reason);
        return controller !== undefined;
    }
    cancelAllJobs(reason) {
        for (const controller of this.#running.values())
            controller.abort(reason);
    }
    /** Waits until the running jobs are acknowledged. With `force` they stall. */
    close(force = false) {
        const isFirst = !this.closing;
        this.closing = this.#loop.close(force);
        if (isFirst)
            this.#loop.notify("closing", "closing queue");
        return this.closing;
    }
    async #process(processor, job, token) {
        const controller = new AbortController();
        this.#running.set(job, controller);
        try {
            return await processor(job, token, controller.signal);
        }
        finally {
            this.#running.delete(job);
        }
    }
}
exports.Worker = Worker;
(0, unsupported_js_1.refuse)(Worker.prototype, "Worker", unsupported_js_1.WORKER_MEMBERS);
