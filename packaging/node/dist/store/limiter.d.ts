import type * as wire from "../wire.js";
export declare function encodeLimiter({ max, duration }: {
    max: number;
    duration: number;
}): wire.Rate;
export declare function nameWithLimiter(name: string, rate: wire.Rate | undefined): string;
/** Of the listed workers that have a limiter, that of the last to make a request. The others may have closed. */
export declare function listedLimiter({ http_workers }: wire.Queue): wire.Rate | undefined;
