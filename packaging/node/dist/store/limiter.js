"use strict";
// A worker's `limiter`. A queue stores one rate, so `removeGlobalRateLimit` finds the limiter in the worker's name.
Object.defineProperty(exports, "__esModule", { value: true });
exports.encodeLimiter = encodeLimiter;
exports.nameWithLimiter = nameWithLimiter;
exports.listedLimiter = listedLimiter;
const check_js_1 = require("../check.js");
const SUFFIX = / limiter=(\d+)\/(\d+)ms$/;
function encodeLimiter({ max, duration }) {
    return {
        max: (0, check_js_1.integer)("limiter.max", max, 1, 2 ** 31 - 1),
        window_ms: (0, check_js_1.integer)("limiter.duration", duration, 1, 86_400_000),
    };
}
function nameWithLimiter(name, rate) {
    return rate ? `${name} limiter=${rate.max}/${rate.window_ms}ms` : name;
}
/** Of the listed workers that have a limiter, that of the last to make a request. The others may have closed. */
function listedLimiter({ http_workers = [] }) {
    for (const { name } of [...http_workers].sort((one, other) => other.seen_at - one.seen_at)) {
        const [, max, window_ms] = SUFFIX.exec(name ?? "") ?? [];
        if (max)
            return { max: Number(max), window_ms: Number(window_ms) };
    }
    return undefined;
}
