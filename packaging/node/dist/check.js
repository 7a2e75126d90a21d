"use strict";
// Checks of what callers pass. An option that the package lacks is an error, so that none seems to be obeyed.
Object.defineProperty(exports, "__esModule", { value: true });
exports.checkOptions = checkOptions;
exports.integer = integer;
exports.text = text;
exports.optional = optional;
const node_util_1 = require("node:util");
/** Options of ioredis, and what replaces them. */
const HINTS = new Map([
    ["keyPrefix", "give the queue a `prefix`"],
    ["db", "there are no numbered databases; give the queue a `prefix`"],
    ["sentinels", "list the cluster's nodes in `nodes`"],
    ["retryStrategy", "`retryTimeout` limits the retries"],
]);
/** Throws unless `options` is an object with only `known` options. One that is `undefined` counts as absent. */
function checkOptions(what, options, known) {
    if (typeof options !== "object" || options === null || Array.isArray(options)) {
        throw new TypeError(`the ${what} options must be an object`);
    }
    for (const [name, value] of Object.entries(options)) {
        if (value === undefined || known.includes(name))
            continue;
        const hint = HINTS.get(name) ?? `the options are ${known.join(", ")}`;
        throw new TypeError(`ottla does not support the ${what} option "${name}": ${hint}`);
    }
}
function integer(name, value, min, max = Number.MAX_SAFE_INTEGER) {
    if (typeof value === "number" && Number.isInteger(value) && value >= min && value <= max)
        return value;
    const range = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`;
    throw new RangeError(`${name} must be an integer ${range}, not ${(0, node_util_1.inspect)(value)}`);
}
/** Replaces halves of surrogate pairs. They are not UTF-8, so a node would reject the whole request. */
function text(name, value) {
    if (typeof value === "string" && value !== "")
        return value.toWellFormed();
    throw new TypeError(`${name} must be a string that is not empty, not ${(0, node_util_1.inspect)(value)}`);
}
/** Applies `check` to a value that is given. */
function optional(value, check) {
    return value === undefined ? undefined : check(value);
}
