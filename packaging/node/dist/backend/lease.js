"use strict";
// A job from its take until its verdict, and the lock on it as BullMQ sees it.
//
// The exchange renews the node's lock for as long as the lease lasts. BullMQ extends only the lease, which takes no request.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Lease = void 0;
/** The bounds of the time for which a job that its processor has delayed is still held. */
const LINGER_MS_MIN = 50;
const LINGER_MS_MAX = 1000;
class Lease {
    held;
    /** Resolves with false if the job must not run. The lease has ended then. */
    begun;
    /** Present once BullMQ has the job. */
    token;
    #lessor;
    #until = Infinity;
    #isOverdue = false;
    #postponed;
    #ending;
    constructor(held, workerName, lessor) {
        this.held = held;
        this.#lessor = lessor;
        this.begun = held.begin(workerName).then((verdict) => {
            if (verdict)
                this.end(verdict).catch(lessor.report);
            return !verdict;
        });
    }
    get jobId() {
        return this.held.job.id;
    }
    /** True until BullMQ has said what becomes of the job. */
    get isOpen() {
        return !this.#postponed && !this.#ending;
    }
    get takesNotes() {
        return !this.#ending;
    }
    /** Returns false if the job is no longer held. */
    extend(ms) {
        this.#until = performance.now() + ms;
        this.#isOverdue = false;
        return this.isOpen && this.#lessor.holds(this.held.taken);
    }
    /** Abandons the job if it is overdue at two checks in a row. After a blocked event loop, BullMQ may still extend it. */
    check() {
        if (this.#isOverdue && this.isOpen)
            this.abandon();
        this.#isOverdue = performance.now() > this.#until;
    }
    abandon() {
        if (this.#ending)
            return;
        this.#ending = Promise.resolve();
        this.#lessor.onEnd(undefined);
    }
    /** Resolves once the verdict is on disk. The first call decides. */
    end(verdict) {
        this.#ending ??= this.#acknowledge(verdict);
        return this.#ending;
    }
    /** Delays the job at the next `settle`, or soon. Until then its processor can update it, as BullMQ's guide does. */
    postpone(until) {
        const lingerMs = Math.min(Math.max(until - Date.now(), LINGER_MS_MIN), LINGER_MS_MAX);
        this.#postponed = { until, timer: setTimeout(() => this.settle(), lingerMs) };
    }
    /** Stores what `postpone` has put off, and resolves once no verdict is on its way. Never rejects. */
    async settle() {
        if (this.#postponed && !this.#ending) {
            clearTimeout(this.#postponed.timer);
            this.end(this.held.postponement(this.#postponed.until)).catch(this.#lessor.report);
        }
        await this.#ending?.catch(() => { });
    }
    async #acknowledge(pending) {
        const verdict = await pending;
        await this.held.noted();
        await new Promise((onConfirmed, onUnconfirmed) => this.#lessor.onEnd({ verdict, onConfirmed, onUnconfirmed }));
    }
}
exports.Lease = Lease;
