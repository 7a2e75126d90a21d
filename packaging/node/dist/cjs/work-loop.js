"use strict";
// Starts, pauses and closes a worker of either entry point, and emits its events. `exchange.ts` has its requests.
Object.defineProperty(exports, "__esModule", { value: true });
exports.WorkLoop = exports.SET_UP_PAUSE_MS = void 0;
exports.encodeLimiter = encodeLimiter;
const node_events_1 = require("node:events");
const check_js_1 = require("./check.js");
const errors_js_1 = require("./errors.js");
const exchange_js_1 = require("./exchange.js");
const reporter_js_1 = require("./reporter.js");
const take_js_1 = require("./take.js");
exports.SET_UP_PAUSE_MS = 1000;
class WorkLoop {
    #api;
    #exchange;
    #reporter;
    #concurrency = 1;
    #phase = "new";
    /** Present while the worker is paused. `resume` aborts it. */
    #pause;
    #closing;
    #isDrained = false;
    #ended = Promise.withResolvers();
    constructor(api, worker, { run, name, recreates }) {
        this.#api = api;
        this.#reporter = new reporter_js_1.Reporter(worker, `worker of ${api.topic}`);
        this.#exchange = new exchange_js_1.Exchange(new take_js_1.Taker(api, name), {
            slots: () => (this.#phase === "running" && !this.#pause ? this.#concurrency : 0),
            run,
            onTaking: (mayWait) => (mayWait && this.#isDrained ? take_js_1.POLL_MS : 0),
            onTaken: (count) => this.#onTaken(count),
            onError: (error) => (recreates && (0, errors_js_1.hasStatus)(error, 404) ? this.#recreate() : this.report(error)),
        });
    }
    get concurrency() {
        return this.#concurrency;
    }
    set concurrency(concurrency) {
        this.#concurrency = (0, check_js_1.integer)("concurrency", concurrency, 1);
        this.#exchange.wake();
    }
    get isRunning() {
        return this.#phase === "starting" || this.#phase === "running";
    }
    get isPaused() {
        return this.#pause !== undefined;
    }
    /** Resolves when the worker is closed. */
    async run() {
        if (this.#phase !== "new")
            throw new Error(`the worker is ${this.#phase} already`);
        this.#phase = "starting";
        void this.#start();
        // A paused worker has no request in flight that would keep the process alive.
        const keepAlive = setInterval(() => { }, 2 ** 30);
        await this.#ended.promise;
        clearInterval(keepAlive);
    }
    async pause(doNotWaitActive) {
        this.#pause ??= new AbortController();
        this.#exchange.wake();
        // A worker that has resumed meanwhile may never be idle.
        if (!doNotWaitActive)
            await Promise.race([this.#exchange.idle(), (0, node_events_1.once)(this.#pause.signal, "abort")]);
    }
    resume() {
        this.#pause?.abort();
        this.#pause = undefined;
        this.#exchange.wake();
    }
    close(force) {
        if (force)
            this.#exchange.stop();
        this.#closing ??= this.#close();
        return this.#closing;
    }
    notify(event, ...values) {
        this.#reporter.notify(event, ...values);
    }
    report(error) {
        if (this.#phase !== "closed")
            this.#reporter.report(error);
    }
    async #start() {
        while (this.#phase === "starting") {
            try {
                await this.#api.ready();
                if (this.#phase !== "starting")
                    return;
                this.#phase = "running";
                this.#exchange.wake();
                this.notify("ready");
            }
            catch (error) {
                this.report((0, errors_js_1.toError)(error));
                await this.#api.cluster.pause(exports.SET_UP_PAUSE_MS);
            }
        }
    }
    #onTaken(count) {
        if (count === undefined)
            return;
        if (count === 0 && !this.#isDrained)
            this.notify("drained");
        this.#isDrained = count === 0;
    }
    #recreate() {
        if (!this.isRunning)
            return;
        this.#api.forget();
        this.#api.ready().catch((error) => this.report(error));
    }
    async #close() {
        this.#phase = "closing";
        await this.#exchange.idle();
        this.#phase = "closed";
        this.#api.cluster.close();
        this.notify("closed");
        this.#ended.resolve();
    }
}
exports.WorkLoop = WorkLoop;
function encodeLimiter(limiter) {
    (0, check_js_1.checkOptions)("limiter", limiter, ["max", "duration"]);
    return {
        max: (0, check_js_1.integer)("limiter.max", limiter.max, 1, 2 ** 31 - 1),
        window_ms: (0, check_js_1.integer)("limiter.duration", limiter.duration, 1, 86_400_000),
    };
}
