"use strict";
// The headers of a record that a node obeys, and that other producers give their jobs.
Object.defineProperty(exports, "__esModule", { value: true });
exports.headerValue = headerValue;
exports.headersWithRetries = headersWithRetries;
exports.foreignOptions = foreignOptions;
const check_js_1 = require("../check.js");
function headerValue(headers, name) {
    return headers.findLast((header) => header.key === name)?.value ?? undefined;
}
/** The headers of `job` together with those for its retries. A schedule has no other place for them. */
function headersWithRetries(job) {
    const retries = Object.entries({
        "ottla-attempts": job.attempts,
        "ottla-backoff-ms": job.backoff_ms,
        "ottla-backoff-type": job.backoff_type,
    });
    const given = retries.filter(([, value]) => value !== undefined);
    return [...job.headers, ...given.map(([key, value]) => ({ key, value: String(value) }))];
}
/** The options of another kind of producer's job or schedule. */
function foreignOptions(headers, key) {
    const number = (name) => (0, check_js_1.optional)(headerValue(headers, name), Number);
    const type = headerValue(headers, "ottla-backoff-type") ?? "exponential";
    const options = {
        attempts: number("ottla-attempts"),
        backoff: (0, check_js_1.optional)(number("ottla-backoff-ms"), (delay) => ({ type, delay })),
        delay: number("ottla-delay-ms"),
        priority: number("ottla-priority"),
        group: (0, check_js_1.optional)(key ?? undefined, (id) => ({ id })),
    };
    return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));
}
