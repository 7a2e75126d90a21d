// Starts, pauses and closes a worker of either entry point, and emits its events. `exchange.ts` has its requests.
import { once } from "node:events";
import { checkOptions, integer } from "./check.js";
import { hasStatus, toError } from "./errors.js";
import { Exchange } from "./exchange.js";
import { Reporter } from "./reporter.js";
import { POLL_MS, Taker } from "./take.js";
export const SET_UP_PAUSE_MS = 1000;
export class WorkLoop {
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
        this.#reporter = new Reporter(worker, `worker of ${api.topic}`);
        this.#exchange = new Exchange(new Taker(api, name), {
            slots: () => (this.#phase === "running" && !this.#pause ? this.#concurrency : 0),
            run,
            onTaking: (mayWait) => (mayWait && this.#isDrained ? POLL_MS : 0),
            onTaken: (count) => this.#onTaken(count),
            onError: (error) => (recreates && hasStatus(error, 404) ? this.#recreate() : this.report(error)),
        });
    }
    get concurrency() {
        return this.#concurrency;
    }
    set concurrency(concurrency) {
        this.#concurrency = integer("concurrency", concurrency, 1);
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
            await Promise.race([this.#exchange.idle(), once(this.#pause.signal, "abort")]);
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
                this.report(toError(error));
                await this.#api.cluster.pause(SET_UP_PAUSE_MS);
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
export function encodeLimiter(limiter) {
    checkOptions("limiter", limiter, ["max", "duration"]);
    return {
        max: integer("limiter.max", limiter.max, 1, 2 ** 31 - 1),
        window_ms: integer("limiter.duration", limiter.duration, 1, 86_400_000),
    };
}
