"use strict";
// The lists of a queue, whose pages are fetched as they are needed.
Object.defineProperty(exports, "__esModule", { value: true });
exports.listJobs = listJobs;
exports.listDeadJobs = listDeadJobs;
exports.listSchedulers = listSchedulers;
exports.slice = slice;
exports.checkAvailable = checkAvailable;
exports.pages = pages;
exports.whole = whole;
const check_js_1 = require("./check.js");
const errors_js_1 = require("./errors.js");
const job_js_1 = require("./job.js");
const job_options_js_1 = require("./job-options.js");
const scheduler_js_1 = require("./scheduler.js");
async function* listJobs(api, state) {
    for await (const { items } of pages(api, "/jobs", { state })) {
        for (const job of items) {
            yield (0, job_js_1.jobOfStatus)(api, { ...job, record: job.record && (await whole(api, api.topic, job.record)) });
        }
    }
}
async function* listDeadJobs(api) {
    for await (const { items, dead_letter_topic } of pages(api, "/dead")) {
        for (const { record } of items) {
            const letter = await whole(api, dead_letter_topic, record);
            const fact = (name) => (0, job_options_js_1.headerValue)(letter.headers, `__dlq.errors.${name}`);
            // A group has one list for all its topics.
            if (fact("topic") !== api.topic)
                continue;
            const job = (0, job_js_1.jobOfRecord)(api, `${api.topic}:${fact("partition")}:${fact("offset")}`, letter);
            job.attemptsMade = Number(fact("delivery.count") ?? 0);
            job.failedReason = fact("reason") ?? fact("message");
            yield job;
        }
    }
}
async function* listSchedulers(api) {
    for await (const { items } of pages(api, "/schedules"))
        yield* items.map(scheduler_js_1.decodeSchedule);
}
/** The items from the index `start` to `end`, which is included. -1 means the last. */
async function slice(items, start, end) {
    (0, check_js_1.integer)("start", start, 0);
    (0, check_js_1.integer)("end", end, -1);
    const found = [];
    let index = 0;
    for await (const item of items) {
        if (index >= start)
            found.push(item);
        if (index++ === end)
            break;
    }
    return found;
}
/** Throws if a list or a count lacks the jobs of some partitions. */
function checkAvailable(unavailable = []) {
    if (unavailable.length === 0)
        return;
    throw (0, errors_js_1.rejection)(503, `the leaders of these partitions do not respond: ${unavailable.join(", ")}`);
}
async function* pages(api, route, query = {}) {
    let cursor;
    do {
        const page = await api.call("GET", route, undefined, { ...query, cursor });
        checkAvailable(page.unavailable_partitions);
        yield page;
        cursor = page.cursor ?? undefined;
    } while (cursor !== undefined);
}
/** The records of a page share its size, so a large one is truncated there. */
async function whole(api, topic, record) {
    if (!record.truncated)
        return record;
    const path = `/api/v1/topics/${topic}/partitions/${record.partition}/records/${record.offset}`;
    return api.cluster.send({ method: "GET", path });
}
