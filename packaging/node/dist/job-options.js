// The options of a job, and their form in a request and in a record's headers.
import { checkOptions, integer, optional, text } from "./check.js";
const ATTEMPTS_MAX = 1000;
const BACKOFF_MS_MAX = 30 * 24 * 3600 * 1000;
/** The header with the job's name. */
const NAME = "name";
export const IGNORED_OPTIONS = ["removeOnComplete", "removeOnFail"];
const KNOWN = ["attempts", "backoff", "delay", "jobId", "deduplication", "group", ...IGNORED_OPTIONS];
/** Checks a job, and returns it as a request has it. */
export function encodeJob(name, data, options) {
    checkOptions("job", options, KNOWN);
    if (typeof name !== "string")
        throw new TypeError("a job's name must be a string");
    return {
        value: JSON.stringify(data) ?? "{}",
        headers: [{ key: NAME, value: name.toWellFormed() }],
        key: optional(options.group, (group) => idOf("group", group)),
        unique: uniqueId(options),
        delay_ms: optional(options.delay, delayMs) || undefined,
        attempts: optional(options.attempts, (attempts) => integer("attempts", attempts, 1, ATTEMPTS_MAX)),
        ...optional(options.backoff, encodeBackoff),
    };
}
/** The options that are given, over the `defaults`. */
export function withDefaults(defaults, options) {
    checkOptions("job", options, KNOWN);
    return { ...defaults, ...Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined)) };
}
/** The headers of `job` together with those for its retries. A schedule has no other place for them. */
export function headersWithRetries(job) {
    const retries = Object.entries({
        "ottla-attempts": job.attempts,
        "ottla-backoff-ms": job.backoff_ms,
        "ottla-backoff-type": job.backoff_type,
    });
    const given = retries.filter(([, value]) => value !== undefined);
    return [...job.headers, ...given.map(([key, value]) => ({ key, value: String(value) }))];
}
/** The name and the options of a job. Another producer may have added it without them. */
export function decodeHeaders(headers, key) {
    const header = (name) => headerValue(headers, name);
    const type = header("ottla-backoff-type") === "fixed" ? "fixed" : "exponential";
    const all = {
        attempts: optional(header("ottla-attempts"), Number),
        backoff: optional(header("ottla-backoff-ms"), (delay) => ({ type, delay: Number(delay) })),
        delay: optional(header("ottla-delay-ms"), Number),
        jobId: header("ottla-unique"),
        group: optional(key ?? undefined, (id) => ({ id })),
    };
    return { name: header(NAME) ?? header("ottla-schedule") ?? "", opts: withDefaults({}, all) };
}
export function headerValue(headers, name) {
    return headers.findLast((header) => header.key === name)?.value ?? undefined;
}
/** A delay is often computed from a date, so it may have a fraction or be in the past. */
export function delayMs(delay) {
    return integer("delay", typeof delay === "number" ? Math.max(0, Math.ceil(delay)) : delay, 0);
}
function encodeBackoff(backoff) {
    if (typeof backoff === "number")
        return encodeBackoff({ type: "fixed", delay: backoff });
    checkOptions("backoff", backoff, ["type", "delay"]);
    if (backoff.type !== "fixed" && backoff.type !== "exponential") {
        throw new TypeError(`ottla does not support the backoff type "${backoff.type}": use "fixed" or "exponential"`);
    }
    return { backoff_ms: integer("backoff.delay", backoff.delay, 0, BACKOFF_MS_MAX), backoff_type: backoff.type };
}
function uniqueId({ jobId, deduplication }) {
    if (deduplication === undefined)
        return optional(jobId, (id) => text("jobId", id));
    if (jobId !== undefined)
        throw new TypeError("a job has either jobId or deduplication");
    return idOf("deduplication", deduplication);
}
function idOf(option, value) {
    checkOptions(option, value, ["id"]);
    return text(`${option}.id`, typeof value.id === "number" ? String(value.id) : value.id);
}
