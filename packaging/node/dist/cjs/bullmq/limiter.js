"use strict";
// A worker's `limiter` in its name. A queue stores one rate, so `removeGlobalRateLimit` finds the limiter there.
Object.defineProperty(exports, "__esModule", { value: true });
exports.nameWithLimiter = nameWithLimiter;
exports.listedLimiter = listedLimiter;
const SUFFIX = / limiter=(\d+)\/(\d+)ms$/;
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
