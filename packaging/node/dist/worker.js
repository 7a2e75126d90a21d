// `Worker`: runs a function for each job, and emits events. `exchange.ts` has its requests.
import { EventEmitter, once } from "node:events";
import { checkOptions, integer, optional, wellFormed } from "./check.js";
import { toError, UnrecoverableError } from "./errors.js";
import { Exchange } from "./exchange.js";
import { jobOfRecord } from "./job.js";
import { IGNORED_OPTIONS } from "./job-options.js";
import { BASE_OPTIONS, QueueApi } from "./queue-api.js";
/** A node keeps 4,096 bytes of a reason or a result, and marks one that was longer. */
const NOTE_LENGTH_MAX = 4097;
const SET_UP_PAUSE_MS = 1000;
export class Worker extends EventEmitter {
    name;
    #processor;
    #api;
    #exchange;
    #concurrency = 1;
    #phase = "new";
    /** Present while the worker is paused. `resume` aborts it. */
    #pause;
    #closing;
    #endRun = () => { };
    #lastPrinted = "";
    constructor(name, processor, options = {}) {
        super();
        checkOptions("worker", options, [...BASE_OPTIONS, "concurrency", "autorun", "limiter", ...IGNORED_OPTIONS]);
        if (typeof processor !== "function") {
            throw new TypeError("the processor must be a function: ottla has no sandboxed processors and no manual fetching");
        }
        this.name = name;
        this.#processor = processor;
        this.#api = new QueueApi(name, options, optional(options.limiter, encodeLimiter));
        this.#exchange = new Exchange(this.#api, {
            slots: () => (this.#phase === "running" && !this.#pause ? this.#concurrency : 0),
            run: (taken) => this.#attempt(taken),
            onDrained: () => this.#notify("drained"),
            onError: (error) => this.#report(error),
        });
        this.concurrency = options.concurrency ?? 1;
        if (options.autorun ?? true)
            void this.run();
    }
    get concurrency() {
        return this.#concurrency;
    }
    set concurrency(concurrency) {
        this.#concurrency = integer("concurrency", concurrency, 1);
        this.#exchange.wake();
    }
    /** Resolves once the queue exists. */
    waitUntilReady() {
        return this.#api.ready();
    }
    /** Starts a worker that has `autorun: false`. Resolves when it is closed. */
    async run() {
        if (this.#phase !== "new")
            throw new Error(`the worker is ${this.#phase} already`);
        this.#phase = "starting";
        void this.#start();
        // A paused worker has no request in flight that would keep the process alive.
        const keepAlive = setInterval(() => { }, 2 ** 30);
        await new Promise((resolve) => {
            this.#endRun = resolve;
        });
        clearInterval(keepAlive);
    }
    isRunning() {
        return this.#phase === "starting" || this.#phase === "running";
    }
    /** Takes no more jobs, and waits for those that it has, unless `doNotWaitActive`. Other workers continue. */
    async pause(doNotWaitActive = false) {
        this.#pause ??= new AbortController();
        // A worker that has resumed meanwhile may never be idle.
        if (!doNotWaitActive)
            await Promise.race([this.#exchange.idle(), once(this.#pause.signal, "abort")]);
    }
    resume() {
        this.#pause?.abort();
        this.#pause = undefined;
        this.#exchange.wake();
    }
    isPaused() {
        return this.#pause !== undefined;
    }
    /**
     * Takes no more jobs, waits until those that it has are acknowledged, and closes the connections. With `force`, also
     * in a second call, it waits for nothing: its jobs lose an attempt, and are delivered again when their locks end.
     */
    close(force = false) {
        if (force)
            this.#exchange.stop();
        this.#closing ??= this.#close();
        return this.#closing;
    }
    async #start() {
        while (this.#phase === "starting") {
            try {
                await this.#api.ready();
                if (this.#phase !== "starting")
                    return;
                this.#phase = "running";
                this.#exchange.wake();
                this.#notify("ready");
            }
            catch (error) {
                this.#report(toError(error));
                await this.#api.cluster.pause(SET_UP_PAUSE_MS);
            }
        }
    }
    async #close() {
        this.#phase = "closing";
        await this.#exchange.idle();
        this.#phase = "closed";
        this.#api.cluster.close();
        this.#notify("closed");
        this.#endRun();
    }
    async #attempt(taken) {
        const job = jobOfRecord(this.#api, taken.id, taken);
        job.attemptsMade = taken.attempt - 1;
        job.opts.attempts = taken.attempts_max;
        this.#notify("active", job);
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
            this.#notify("completed", job, result);
        };
        try {
            return { verdict: { verdict: "accept", result: optional(JSON.stringify(result), toNote) }, onConfirmed };
        }
        catch (cause) {
            // The work is done, and must not be repeated for this.
            this.#report(new Error(`the result of job ${job.id} is not stored: ${toError(cause).message}`, { cause }));
            return { verdict: { verdict: "accept" }, onConfirmed };
        }
    }
    #failure(job, error) {
        const reason = String(error.message || error.name);
        const onConfirmed = () => {
            job.attemptsMade++;
            job.failedReason = reason;
            this.#notify("failed", job, error);
        };
        // The name also identifies the class of another copy of this package.
        const isFinal = error instanceof UnrecoverableError || error.name === "UnrecoverableError";
        return { verdict: { verdict: isFinal ? "reject" : "release", reason: toNote(reason) }, onConfirmed };
    }
    /** Emits an event. A listener that throws does not disturb the jobs. */
    #notify(event, ...values) {
        try {
            this.emit(event, ...values);
        }
        catch (thrown) {
            if (event === "error")
                this.#print(toError(thrown));
            else
                this.#report(toError(thrown));
        }
    }
    /** An `error` event without a listener would end the process, which a failover must not do. */
    #report(error) {
        if (this.#phase === "closed")
            return;
        if (this.listenerCount("error") > 0)
            this.#notify("error", error);
        else
            this.#print(error);
    }
    #print({ message }) {
        if (message !== this.#lastPrinted)
            console.error(`ottla: worker of ${this.name}: ${message}`);
        this.#lastPrinted = message;
    }
}
function encodeLimiter(limiter) {
    checkOptions("limiter", limiter, ["max", "duration"]);
    return {
        max: integer("limiter.max", limiter.max, 1, 2 ** 31 - 1),
        window_ms: integer("limiter.duration", limiter.duration, 1, 86_400_000),
    };
}
function toNote(text) {
    return wellFormed(text.slice(0, NOTE_LENGTH_MAX));
}
