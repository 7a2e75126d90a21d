"use strict";
// What a worker stores with a job, in the three texts that a node keeps.
//
// Stored format: a result and a reason are an `Ending` as JSON, and the progress is an `Interim`.
Object.defineProperty(exports, "__esModule", { value: true });
exports.STALLED = void 0;
exports.encodeEnding = encodeEnding;
exports.encodeInterim = encodeInterim;
exports.endingOf = endingOf;
exports.interimOf = interimOf;
exports.parseOrKeep = parseOrKeep;
const unsupported_js_1 = require("./unsupported.js");
const NOTE_BYTES_MAX = 4096;
/** The reason of a job that is dead although no worker has failed it. */
exports.STALLED = "job stalled more than allowable limit";
/** Shortens what does not fit: stack traces first, from the oldest. A result is kept whole or not at all. */
function encodeEnding(whole) {
    const ending = { ...whole };
    for (;;) {
        const json = JSON.stringify(ending);
        if (Buffer.byteLength(json) <= NOTE_BYTES_MAX)
            return json;
        const { stacktrace = [], failedReason = "" } = ending;
        const longest = Math.max(0, ...stacktrace.map((trace) => trace.length));
        if (longest > 200)
            ending.stacktrace = stacktrace.map((trace) => trace.slice(0, longest * 0.75));
        else if (stacktrace.length > 0)
            ending.stacktrace = stacktrace.slice(1);
        else if (failedReason.length > 100)
            ending.failedReason = `${failedReason.slice(0, failedReason.length * 0.9)}…`;
        else if (ending.returnvalue !== undefined)
            Object.assign(ending, { returnvalue: undefined, isTooLong: true });
        else
            return json;
    }
}
function encodeInterim(interim, method) {
    const json = JSON.stringify(interim);
    if (Buffer.byteLength(json) <= NOTE_BYTES_MAX)
        return json;
    throw (0, unsupported_js_1.unsupported)(`${method} with this much`, `progress and the changes to the data share ${NOTE_BYTES_MAX} bytes`);
}
/** The ending of a job, also if another kind of worker has had it. */
function endingOf(status) {
    const note = parseOrKeep(status.result ?? status.reason);
    const isDead = status.state === "dead" || status.state === "dying";
    if (typeof note?.delivery === "number" && typeof note.jobId === "string") {
        return isDead && !note.finishedOn ? { ...note, failedReason: exports.STALLED } : note;
    }
    const attempts = status.attempts ?? 0;
    const ended = Math.max(0, attempts - (status.state === "active" ? 1 : 0));
    return {
        failedReason: status.reason ?? (isDead ? exports.STALLED : undefined),
        returnvalue: status.state === "completed" ? note : undefined,
        isTooLong: status.result_truncated,
        attemptsMade: ended,
        attemptsStarted: attempts,
        stalledCounter: 0,
        delivery: ended,
    };
}
function interimOf({ progress }) {
    const note = parseOrKeep(progress ?? undefined);
    return typeof note?.reports === "number" && typeof note.jobId === "string" ? note : { progress: note };
}
/** Other producers and workers write what they like, and a long result is truncated. */
function parseOrKeep(value) {
    try {
        return typeof value === "string" ? JSON.parse(value) : value;
    }
    catch {
        return value;
    }
}
