"use strict";
// Lets BullMQ's worker pull jobs from an `Exchange`, which batches the requests and outlasts failovers.
//
// BullMQ asks for one job at a time, and a take costs a write to disk. So a take asks for all free slots, and the jobs
// that BullMQ does not fetch at once are given back.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Intake = void 0;
const errors_js_1 = require("../errors.js");
const exchange_js_1 = require("../exchange.js");
const held_job_js_1 = require("../store/held-job.js");
const take_js_1 = require("../take.js");
const lease_js_1 = require("./lease.js");
/** The time after which a job that BullMQ has not fetched is given back. */
const UNFETCHED_MS = 100;
const CHECK_MS_MAX = 60_000;
const SET_UP_PAUSE_MS = 1000;
class Intake {
    #store;
    #local;
    #settings;
    #report;
    #exchange;
    #leases = new Set();
    #unfetched = [];
    #demands = new Set();
    #checker;
    /** BullMQ does not tell a backend of a new `concurrency`, so this follows what it fetches. */
    #concurrency;
    #phase = "new";
    #isPolling = false;
    #giveBackTimer;
    constructor(store, local, settings, report) {
        this.#store = store;
        this.#local = local;
        this.#settings = settings;
        this.#report = report;
        this.#concurrency = settings.concurrency;
        this.#checker = setInterval(() => this.#checkLeases(), Math.min(settings.lockDuration / 2, CHECK_MS_MAX)).unref();
        this.#exchange = new exchange_js_1.Exchange(new take_js_1.Taker(store.api, settings.listedName), {
            slots: () => this.#slots(),
            run: (taken) => this.#run(taken),
            onTaking: (mayWait) => this.#onTaking(mayWait),
            onTaken: (count) => this.#onTaken(count),
            onError: (error) => this.#onError(error),
        });
    }
    /** Resolves once a job can be fetched or a take has ended. With `waitMs`, an empty take ends it only after that time. */
    demand(waitMs) {
        if (this.#phase === "closed")
            return Promise.resolve("interrupted");
        if (this.#unfetched.length > 0)
            return Promise.resolve("some");
        if (waitMs === undefined && (this.#isPolling || this.#isIsolating()))
            return Promise.resolve("none");
        if (this.#phase === "new")
            void this.#start();
        this.#exchange.wake();
        const until = waitMs === undefined ? undefined : performance.now() + waitMs;
        return new Promise((resolve) => this.#demands.add({ until, isAsked: false, resolve }));
    }
    /** Hands the next job that was taken to the holder of `token`. */
    async fetch(token) {
        for (let lease = this.#unfetched.shift(); lease; lease = this.#unfetched.shift()) {
            lease.token = token;
            if ((await lease.begun) && lease.extend(this.#settings.lockDuration))
                return lease;
            lease.abandon();
        }
        return undefined;
    }
    /** The processor with this token has ended. */
    settle(token) {
        for (const lease of this.#leases)
            if (lease.token === token)
                void lease.settle();
    }
    /** Ends all demands, and hangs up on a waiting take. */
    interrupt() {
        for (const demand of this.#demands)
            this.#answer(demand, "interrupted");
        this.#exchange.wake();
    }
    /** Waits for the verdicts that are on their way, unless `force`. Jobs without one are left to their locks. */
    async close(force) {
        this.#phase = "closed";
        clearInterval(this.#checker);
        this.interrupt();
        this.#giveBack();
        for (const lease of this.#leases) {
            if (lease.isOpen)
                lease.abandon();
            else
                void lease.settle();
        }
        if (force)
            this.#exchange.stop();
        await this.#exchange.idle();
    }
    async #start() {
        this.#phase = "starting";
        while (this.#phase === "starting") {
            try {
                await this.#store.api.ready();
                if (this.#phase === "starting")
                    this.#phase = "running";
                this.#exchange.wake();
            }
            catch (error) {
                this.#report((0, errors_js_1.toError)(error));
                await this.#store.api.cluster.pause(SET_UP_PAUSE_MS);
            }
        }
    }
    #slots() {
        const held = this.#leases.size;
        if (this.#phase !== "running" || this.#demands.size === 0)
            return held;
        return Math.max(this.#concurrency, held + this.#demands.size);
    }
    #run(taken) {
        if (this.#phase === "closed")
            return Promise.resolve(exchange_js_1.GIVEN_BACK);
        const { topic } = this.#store.api;
        return new Promise((resolve) => {
            const lease = new lease_js_1.Lease(new held_job_js_1.HeldJob(this.#store, taken, this.#report), this.#settings.name, {
                holds: (job) => this.#exchange.holds(job),
                report: this.#report,
                onEnd: (outcome) => {
                    this.#leases.delete(lease);
                    this.#local.remove(topic, lease);
                    resolve(outcome);
                },
            });
            this.#leases.add(lease);
            this.#local.add(topic, lease);
            this.#unfetched.push(lease);
        });
    }
    #onTaking(mayWait) {
        let until = Infinity;
        for (const demand of this.#demands) {
            demand.isAsked = true;
            until = Math.min(until, demand.until ?? 0);
        }
        const waitMs = mayWait ? Math.max(0, Math.ceil(until - performance.now())) : 0;
        this.#isPolling = waitMs > 0;
        return waitMs;
    }
    #onTaken(count) {
        this.#isPolling = false;
        this.#concurrency = Math.max(this.#concurrency, this.#leases.size);
        for (const demand of this.#demands) {
            const isOver = demand.isAsked && (demand.until ?? 0) <= performance.now();
            if (count)
                this.#answer(demand, "some");
            else if (isOver)
                this.#answer(demand, count === 0 ? "none" : "unknown");
        }
        if (!count)
            return;
        clearTimeout(this.#giveBackTimer);
        this.#giveBackTimer = setTimeout(() => this.#giveBack(), UNFETCHED_MS);
    }
    #answer(demand, supply) {
        this.#demands.delete(demand);
        demand.resolve(supply);
    }
    #giveBack() {
        clearTimeout(this.#giveBackTimer);
        if (this.#unfetched.length > 0)
            this.#concurrency = this.#leases.size - this.#unfetched.length;
        for (const lease of this.#unfetched.splice(0))
            lease.end(exchange_js_1.GIVEN_BACK.verdict).catch(this.#report);
    }
    #checkLeases() {
        for (const lease of this.#leases)
            lease.check();
    }
    /** The exchange takes nothing beside a job that is suspected of crashing workers. */
    #isIsolating() {
        for (const lease of this.#leases)
            if (lease.held.taken.isolate)
                return true;
        return false;
    }
    /** A queue that was obliterated is created again. */
    #onError(error) {
        if (!(0, errors_js_1.hasStatus)(error, 404))
            this.#report(error);
        else if (this.#phase === "running") {
            this.#store.api.forget();
            void this.#start();
        }
    }
}
exports.Intake = Intake;
