"use strict";
// Renews the locks on the jobs of one take while they run.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Hold = void 0;
class Hold {
    #taker;
    #lockMs;
    #report;
    /** The running jobs, each with the end of its lock by `performance.now()`. */
    #locks;
    #timer;
    /** `jobs` is not empty, and has just come. */
    constructor(taker, jobs, report) {
        this.#taker = taker;
        this.#lockMs = Math.min(...jobs.map((job) => job.lock_ms));
        this.#report = report;
        const until = performance.now() + this.#lockMs;
        this.#locks = new Map(jobs.map((job) => [job, until]));
        this.#renewAfter(this.#lockMs / 3);
    }
    has(job) {
        return this.#locks.has(job);
    }
    /** Stops renewing the lock on `job`. Returns the end of that lock, or 0 if it is lost. */
    end(job) {
        const until = this.#locks.get(job) ?? 0;
        this.#locks.delete(job);
        if (this.#locks.size === 0)
            clearTimeout(this.#timer);
        return until;
    }
    #renewAfter(ms) {
        if (this.#locks.size > 0)
            this.#timer = setTimeout(() => this.#renew(), ms);
    }
    async #renew() {
        const jobs = [...this.#locks.keys()];
        const acknowledge = jobs.map(({ receipt }) => ({ receipt, verdict: "renew" }));
        const errors = await this.#taker.acknowledge(acknowledge);
        for (const [index, job] of jobs.entries())
            this.#onRenewal(job, errors[index]);
        this.#renewAfter(this.#lockMs / (errors.some(Boolean) ? 30 : 3));
    }
    #onRenewal(job, error) {
        const until = this.#locks.get(job);
        if (until === undefined)
            return;
        if (!error) {
            this.#locks.set(job, performance.now() + this.#lockMs);
        }
        else if (!error.retriable || performance.now() > until) {
            this.end(job);
            this.#report(new Error(`the lock on job ${job.id} was not renewed: ${error.message}`, { cause: error }));
        }
    }
}
exports.Hold = Hold;
