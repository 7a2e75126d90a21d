"use strict";
// Makes finished jobs wait again.
//
// A redrive would restart a job's attempts, and BullMQ counts them on. So a new record replaces the job, under the same id.
// It is added before the old job is removed, so that a failure loses none. Of several such records only the first runs.
Object.defineProperty(exports, "__esModule", { value: true });
exports.retry = retry;
exports.pastAfterRetry = pastAfterRetry;
const errors_js_1 = require("../errors.js");
const job_js_1 = require("./job.js");
const notes_js_1 = require("./notes.js");
const options_js_1 = require("./options.js");
const store_js_1 = require("./store.js");
const unsupported_js_1 = require("./unsupported.js");
/** A node skips a job with this header if a record from that offset on has its id. */
const ID_UNUSED_FROM = "ottla-id-unused-from";
/** Each of `jobs` runs once more, however many calls retry it at the same time, or after one that was interrupted. */
async function retry(store, jobs, resets = {}) {
    const isOwn = (job) => (0, options_js_1.labelOf)(job.record?.headers) !== undefined;
    for (const job of jobs)
        if (!isOwn(job))
            await redrive(store, job);
    const own = jobs.filter(isOwn);
    const successors = await (0, store_js_1.inBatches)(own, (job) => successorOf(store, job, resets));
    await store.adder.add(successors.filter((successor) => successor !== undefined));
    await store.removeAll(own);
}
/** The counts with which a retried job begins. */
function pastAfterRetry(status, { resetAttemptsMade, resetAttemptsStarted }) {
    const { attemptsMade, attemptsStarted, stalledCounter, stacktrace } = (0, notes_js_1.endingOf)(status);
    return {
        attemptsMade: resetAttemptsMade ? 0 : attemptsMade,
        attemptsStarted: resetAttemptsStarted ? 0 : attemptsStarted,
        stacktrace,
        stalledCounter,
        delivery: 0,
    };
}
/** Resolves with nothing if a record has replaced the job already. */
async function successorOf(store, status, resets) {
    const { id, name, data, opts, timestamp, progress } = (0, job_js_1.jobOfStatus)(store, status);
    const latest = await store.search(id);
    // A job keeps its timestamp, which tells it from a later one with its id.
    const label = (0, options_js_1.labelOf)(latest?.record?.headers);
    if (latest?.id !== status.id && label?.past && label.timestamp === timestamp)
        return undefined;
    const [past, repeat] = [pastAfterRetry(status, resets), (0, options_js_1.labelOf)(status.record?.headers)?.repeat];
    const job = (0, options_js_1.encodeJob)(name, data, { opts: { ...opts, delay: undefined }, timestamp, id, past, progress, repeat });
    const condition = { key: ID_UNUSED_FROM, value: String(latest ? latest.offset + 1 : 0) };
    return { ...job, headers: [...job.headers, condition], unique_until: undefined };
}
/** The job of another kind of producer has the queue's attempts, which begin again. */
async function redrive(store, { letter }) {
    if (!letter)
        throw (0, unsupported_js_1.unsupported)("retry of another producer's job", "use `ottla queue redrive`, or add another");
    await (0, errors_js_1.unless)([404], store.api.call("POST", "/redrive", JSON.stringify(letter)));
}
