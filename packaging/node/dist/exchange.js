"use strict";
// Decides which requests a worker sends: it trades finished jobs for new ones.
//
// One take is in flight at a time, for no more jobs than there are free slots. It carries the acknowledgements, so a busy
// worker needs one request for a whole round of jobs. Those that cannot travel with a take, because a long poll is
// waiting, go by themselves.
//
// A take without a response may hold jobs. The next one repeats its id, and so gets them. A worker that wants no more
// jobs repeats it too, and gives them back.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Exchange = exports.GIVEN_BACK = void 0;
const node_crypto_1 = require("node:crypto");
const cluster_js_1 = require("./cluster.js");
const hold_js_1 = require("./hold.js");
const outbox_js_1 = require("./outbox.js");
const take_js_1 = require("./take.js");
/** The tries at each node to learn the jobs of a lost take, before a worker pauses or closes without them. */
const RECALLS_MAX = 3;
exports.GIVEN_BACK = { verdict: { verdict: "defer" }, onConfirmed() { } };
class Exchange {
    #taker;
    #runner;
    #running = new Map();
    #outbox = new outbox_js_1.Outbox();
    #idleWaiters = [];
    #intake = "ready";
    /** The take that is waiting for a job. */
    #poll;
    /** The take that may hold jobs which the worker has not seen. */
    #lost;
    #failedTakes = 0;
    #isAwake = false;
    #isStopped = false;
    constructor(taker, runner) {
        this.#taker = taker;
        this.#runner = runner;
    }
    /** Sends what is due in the next turn of the event loop. The jobs that end until then share a request. */
    wake() {
        if (this.#isAwake)
            return;
        this.#isAwake = true;
        setImmediate(() => this.#step());
    }
    /** Resolves once no job is being taken, run or acknowledged. The runner must have no slots. */
    idle() {
        this.wake();
        return new Promise((resolve) => this.#idleWaiters.push(resolve));
    }
    /** False once the lock on a running job is lost. */
    holds(job) {
        return this.#running.get(job)?.has(job) ?? false;
    }
    /** Abandons all jobs. They are delivered again when their locks end. */
    stop() {
        this.#isStopped = true;
        for (const [job, hold] of this.#running)
            hold.end(job);
        this.wake();
    }
    #step() {
        this.#isAwake = false;
        if (!this.#isStopped) {
            if (this.#poll && this.#poll.max > this.#runner.slots() - this.#running.size)
                this.#poll.hangUp.abort();
            if (this.#intake === "ready")
                this.#beginTake();
            this.#beginAcknowledgements();
        }
        if (this.#isStopped || this.#isIdle())
            for (const resolve of this.#idleWaiters.splice(0))
                resolve();
    }
    #isIdle() {
        return this.#intake !== "taking" && !this.#lost && this.#running.size === 0 && this.#outbox.size === 0;
    }
    #beginTake() {
        // If such a job crashes the process, it must not use up the attempts of others.
        for (const job of this.#running.keys())
            if (job.isolate)
                return;
        const entries = this.#outbox.next();
        // A job keeps its slot until its acknowledgement is sent.
        const free = this.#runner.slots() - this.#running.size - (this.#outbox.size - entries.length);
        if (free > 0)
            void this.#take(entries, Math.min(free, take_js_1.JOBS_MAX));
        else if (this.#lost && this.#runner.slots() <= this.#running.size)
            this.#recall(this.#lost);
    }
    #recall(lost) {
        if (lost.recalls++ >= RECALLS_MAX * this.#taker.cluster.size)
            this.#lost = undefined;
        else
            void this.#take([], 0);
    }
    #beginAcknowledgements() {
        const acknowledge = this.#outbox.next().map((entry) => entry.acknowledgement);
        if (acknowledge.length === 0)
            return;
        void this.#settle(this.#taker.acknowledge(acknowledge));
    }
    async #take(entries, max) {
        const endpoint = this.#taker.cluster.current;
        const id = this.#lost?.id ?? (0, node_crypto_1.randomUUID)();
        const waitMs = max > 0 ? this.#runner.onTaking(entries.length === 0) : 0;
        const hangUp = waitMs > 0 ? new AbortController() : undefined;
        this.#intake = "taking";
        this.#poll = hangUp && { max, hangUp };
        const acknowledge = entries.map((entry) => entry.acknowledgement);
        const request = { acknowledge, max, id, wait: hangUp && { ms: waitMs, signal: hangUp.signal } };
        const taking = this.#taker.take(endpoint, request).finally(() => {
            this.#poll = undefined;
        });
        if (entries.length > 0) {
            const errors = taking.then(({ errors }) => errors).catch((error) => entries.map(() => error));
            void this.#settle(errors);
        }
        try {
            const taken = await taking;
            if (taken.failure)
                throw taken.failure;
            this.#failedTakes = 0;
            this.#lost = undefined;
            if (!this.#isStopped)
                this.#onJobs(taken, max);
            if (!this.#isStopped && max > 0)
                this.#runner.onTaken(taken.jobs.length);
        }
        catch (thrown) {
            const error = thrown;
            if (error.retriable && error.code !== "ECONNREFUSED")
                this.#lost ??= { id, recalls: 0 };
            if (max > 0)
                this.#runner.onTaken(undefined);
            if (!hangUp?.signal.aborted)
                await this.#onFailure(endpoint, error);
        }
        this.#intake = "ready";
        this.wake();
    }
    async #onFailure(endpoint, error) {
        this.#intake = "pausing";
        this.#taker.cluster.leave(endpoint);
        this.#runner.onError(error);
        this.wake();
        await this.#taker.cluster.pause((0, cluster_js_1.pauseMs)(++this.#failedTakes));
    }
    async #settle(errors) {
        const outbox = this.#outbox;
        outbox.isBusy = true;
        outbox.settle(await errors);
        if (outbox.failures > 0)
            await this.#taker.cluster.pause((0, cluster_js_1.pauseMs)(outbox.failures));
        outbox.isBusy = false;
        this.wake();
    }
    #onJobs({ jobs }, max) {
        if (jobs.length === 0)
            return;
        const hold = new hold_js_1.Hold(this.#taker, jobs, (error) => this.#runner.onError(error));
        for (const job of jobs)
            this.#running.set(job, hold);
        // A repeat returns all jobs of its take, even if the worker has fewer slots by now.
        for (const [index, job] of jobs.entries()) {
            void this.#finish(job, index < max ? this.#runner.run(job) : exports.GIVEN_BACK, hold);
        }
    }
    async #finish(job, running, hold) {
        const outcome = await running;
        const until = hold.end(job);
        this.#running.delete(job);
        this.wake();
        if (!outcome)
            return;
        const { verdict, onConfirmed, onUnconfirmed = (error) => this.#runner.onError(error) } = outcome;
        const settle = (cause) => {
            if (!cause)
                return onConfirmed();
            onUnconfirmed(new Error(`the end of job ${job.id} is not confirmed, so it may run again: ${cause.message}`, { cause }));
        };
        this.#outbox.push({ acknowledgement: { receipt: job.receipt, ...verdict }, until, settle });
    }
}
exports.Exchange = Exchange;
