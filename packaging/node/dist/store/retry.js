"use strict";
// Makes finished jobs wait again.
//
// A redrive would restart a job's attempts, and BullMQ counts them on. So a new record replaces the job, under the same id.
// It is added before the old job is removed, so that a failure loses none. Of several such records only the first runs.
//
// Ids belong to the topic, so only its own share group replaces jobs. The others redrive theirs.
Object.defineProperty(exports, "__esModule", { value: true });
exports.retry = retry;
const errors_js_1 = require("../errors.js");
const job_js_1 = require("./job.js");
const notes_js_1 = require("./notes.js");
const options_js_1 = require("./options.js");
const store_js_1 = require("./store.js");
const unsupported_js_1 = require("./unsupported.js");
/** A node skips a job with this header if a record from that offset on has its id. */
const ID_UNUSED_FROM = "ottla-id-unused-from";
/** The seconds for which a retry waits for the letter of a job that has just failed. */
const LETTER_WAIT = 15;
/** Each of `jobs` runs once more, however many calls retry it at the same time, or after one that was interrupted. */
async function retry(store, jobs, resets = {}) {
    const isOwn = (job) => !store.api.shareGroup && (0, options_js_1.labelOf)(job.record?.headers) !== undefined;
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
    const { id, name, data, opts, timestamp, progress, repeat } = (0, job_js_1.jobOfStatus)(status);
    const latest = await store.search(id);
    // A job keeps its timestamp, which tells it from a later one with its id.
    const label = (0, options_js_1.labelOf)(latest?.record?.headers);
    if (latest?.id !== status.id && label?.past && label.timestamp === timestamp)
        return undefined;
    const past = pastAfterRetry(status, resets);
    const first = (0, options_js_1.labelOf)(status.record?.headers)?.first ?? { partition: status.partition, offset: status.offset };
    const job = (0, options_js_1.encodeJob)(name, data, {
        opts: { ...opts, delay: undefined },
        timestamp,
        id,
        past,
        progress,
        first,
        repeat,
    });
    const conditions = [
        { key: ID_UNUSED_FROM, value: String(latest ? latest.offset + 1 : 0) },
        { key: "ottla-only-group", value: store.api.topic },
    ];
    return { ...job, headers: [...job.headers, ...conditions], unique_until: undefined };
}
/** The job's attempts begin again. */
async function redrive(store, status) {
    const { letter } = (status.state === "dying" && (await store.at(status, LETTER_WAIT))) || status;
    const what = store.api.shareGroup ? "this job with a shareGroup" : "another producer's job";
    if (!letter)
        throw (0, unsupported_js_1.unsupported)(`retry of ${what}`, "use `ottla queue redrive`, or add another");
    await (0, errors_js_1.unless)([404], store.api.call("POST", "/redrive", JSON.stringify(letter)));
}
