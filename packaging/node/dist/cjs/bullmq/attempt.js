"use strict";
// One delivery of a job: runs the processor, and decides the verdict as BullMQ would.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Attempt = void 0;
const errors_js_1 = require("../errors.js");
const held_job_js_1 = require("./held-job.js");
const job_js_1 = require("./job.js");
const notes_js_1 = require("./notes.js");
class Attempt {
    #context;
    #held;
    #job;
    #putOffUntil;
    constructor(context, taken) {
        this.#context = context;
        this.#held = new held_job_js_1.HeldJob(context.store, taken, context.report);
        this.#job = this.#held.job;
    }
    /** Never rejects. */
    async run() {
        const [job, context] = [this.#job, this.#context];
        const verdict = await this.#held.begin(context.name);
        if (verdict)
            return { verdict, onConfirmed() { } };
        if (this.#held.hasStalled)
            context.notify("stalled", job.id, "active");
        if (this.#held.hasStalledBeyond(context.maxStalledCount))
            return this.#fail(new Error(notes_js_1.STALLED), true);
        job_js_1.deliveries.set(job, this);
        context.notify("active", job, "waiting");
        try {
            const result = await this.#process();
            return this.#putOffUntil === undefined ? this.#complete(result) : await this.#putOff(this.#putOffUntil);
        }
        catch (thrown) {
            const error = (0, errors_js_1.toError)(thrown);
            // Names also identify the classes of another copy of this package.
            if (error.name === "RateLimitError")
                this.#putOffUntil ??= 0;
            if (this.#putOffUntil !== undefined)
                return this.#putOff(this.#putOffUntil);
            return this.#fail(error, error instanceof errors_js_1.UnrecoverableError || error.name === "UnrecoverableError");
        }
    }
    async updateProgress(progress) {
        await this.#held.updateProgress(progress);
        this.#context.notify("progress", this.#job, progress);
    }
    updateData(data) {
        return this.#held.updateData(data);
    }
    putOff(until) {
        this.#putOffUntil = (0, held_job_js_1.checkPutOff)(until);
    }
    async #process() {
        try {
            return await this.#context.process(this.#job, this.#held.taken.receipt);
        }
        finally {
            job_js_1.deliveries.delete(this.#job);
            await this.#held.noted();
        }
    }
    /** Throws if `result` is not fit for JSON. */
    #complete(result) {
        const { verdict, end } = this.#held.completion(result, this.#context.removeOnComplete);
        const onConfirmed = () => {
            Object.assign(this.#job, end);
            this.#context.notify("completed", this.#job, result, "active");
        };
        return { verdict, onConfirmed };
    }
    async #fail(error, isFinal) {
        const job = this.#job;
        const attemptsMade = job.attemptsMade + 1;
        const isLast = isFinal || attemptsMade >= (job.opts.attempts ?? 0) || this.#held.isLastDelivery;
        const pause = isLast ? -1 : await this.#backoff(attemptsMade, error);
        const traces = [...job.stacktrace, ...(error.stack ? [error.stack] : [])];
        const stacktrace = traces.slice(Math.max(0, traces.length - (job.opts.stackTraceLimit ?? Infinity)));
        const cause = { failedReason: String(error.message), stacktrace };
        const { verdict, end } = this.#held.failure(cause, pause, this.#context.removeOnFail);
        const onConfirmed = () => {
            Object.assign(job, end);
            this.#context.notify("failed", job, error, "active");
        };
        return { verdict, onConfirmed };
    }
    /** The pause before the next attempt, or -1 for no attempt. */
    async #backoff(attemptsMade, error) {
        const { type = "fixed", delay = 0, jitter = 0 } = (this.#job.opts.backoff ?? {});
        const { backoffStrategy } = this.#context;
        try {
            let pause = delay * (type === "exponential" ? 2 ** (attemptsMade - 1) : 1) * (1 - jitter * Math.random());
            if (type !== "fixed" && type !== "exponential") {
                if (!backoffStrategy)
                    throw new Error(`Unknown backoff strategy ${type}: give the worker settings.backoffStrategy`);
                pause = await backoffStrategy(attemptsMade, type, error, this.#job);
            }
            return pause === -1 ? -1 : Math.max(0, pause || 0);
        }
        catch (thrown) {
            this.#context.report((0, errors_js_1.toError)(thrown));
            return -1;
        }
    }
    async #putOff(until) {
        return { verdict: await this.#held.postponement(until), onConfirmed() { } };
    }
}
exports.Attempt = Attempt;
