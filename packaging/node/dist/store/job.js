"use strict";
// One job as its record and its notes describe it.
Object.defineProperty(exports, "__esModule", { value: true });
exports.stateOf = stateOf;
exports.priorityOf = priorityOf;
exports.jobOfRecord = jobOfRecord;
exports.dataOf = dataOf;
exports.jobOfStatus = jobOfStatus;
exports.restore = restore;
const changes_js_1 = require("./changes.js");
const finished_js_1 = require("./finished.js");
const headers_js_1 = require("./headers.js");
const notes_js_1 = require("./notes.js");
const options_js_1 = require("./options.js");
const store_js_1 = require("./store.js");
function stateOf(status) {
    switch (status?.state) {
        case "waiting":
            return priorityOf(status) > 0 ? "prioritized" : "waiting";
        case "delayed":
        case "retrying":
            return "delayed";
        case "active":
            return "active";
        case "cancelled":
            return "unknown";
        default:
            return (status && (0, finished_js_1.finishedState)(status)) ?? "unknown";
    }
}
function priorityOf({ record }) {
    return Number((0, headers_js_1.headerValue)(record?.headers ?? [], "ottla-priority") ?? 0);
}
/** The job in `record`. Without one, because retention has deleted it, the job has neither name nor data. */
function jobOfRecord(place, record) {
    const headers = record?.headers ?? [];
    const label = (0, options_js_1.labelOf)(headers) ?? { opts: (0, headers_js_1.foreignOptions)(headers, record?.key) };
    return {
        id: label.id ?? (0, store_js_1.idOf)(place, record),
        name: (0, headers_js_1.headerValue)(headers, "name") ?? (0, headers_js_1.headerValue)(headers, "ottla-schedule") ?? "",
        data: dataOf(record),
        opts: label.opts,
        timestamp: label.timestamp ?? record?.timestamp ?? 0,
        delay: label.opts.delay ?? 0,
        priority: label.opts.priority ?? 0,
        progress: (label.progress ?? 0),
        attemptsMade: 0,
        attemptsStarted: 0,
        stalledCounter: 0,
        stacktrace: [],
        repeat: label.repeat,
    };
}
function dataOf(record) {
    return record?.value_base64 ? Buffer.from(record.value_base64, "base64") : (0, notes_js_1.parseOrKeep)(record?.value);
}
function jobOfStatus(status) {
    const job = jobOfRecord(status, status.record);
    const [past, interim] = [pastOf(status), (0, notes_js_1.interimOf)(status)];
    restore(job, past, interim);
    const latest = (interim.attemptsStarted ?? 0) > past.attemptsStarted ? interim : past;
    if (stateOf(status) === "delayed")
        job.delay = latest.delay ?? job.delay;
    job.finishedOn ??= status.diedOn;
    if (status.state === "active")
        job.attemptsStarted = Math.max(job.attemptsStarted, job.attemptsMade + 1);
    return job;
}
/** Gives `job` what its workers have stored. */
function restore(job, ending, interim) {
    const { attemptsMade, stalledCounter, failedReason, stacktrace = [], processedOn, processedBy, finishedOn } = ending;
    Object.assign(job, { attemptsMade, stalledCounter, failedReason, stacktrace, processedOn, processedBy, finishedOn });
    job.attemptsStarted = Math.max(ending.attemptsStarted, interim.attemptsStarted ?? 0);
    job.progress = (interim.progress ?? job.progress);
    if (interim.changes)
        job.data = (0, changes_js_1.applyChanges)(job.data, interim.changes);
    if (job.attemptsStarted > 0)
        job.delay = 0;
    job.returnvalue = ending.returnvalue;
    job.isTooLong = ending.isTooLong;
}
/** The latest ending of a job, which may be that of the record which it replaces. */
function pastOf(status) {
    const past = (0, options_js_1.labelOf)(status.record?.headers)?.past;
    return past && !status.reason && !status.result && !(0, finished_js_1.finishedState)(status) ? past : (0, notes_js_1.endingOf)(status);
}
