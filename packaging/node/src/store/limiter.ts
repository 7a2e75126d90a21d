// A worker's `limiter`. A queue stores one rate, so `removeGlobalRateLimit` finds the limiter in the worker's name.

import { integer } from "../check.js";
import type * as wire from "../wire.js";

const SUFFIX = / limiter=(\d+)\/(\d+)ms$/;

export function encodeLimiter({ max, duration }: { max: number; duration: number }): wire.Rate {
  return {
    max: integer("limiter.max", max, 1, 2 ** 31 - 1),
    window_ms: integer("limiter.duration", duration, 1, 86_400_000),
  };
}

export function nameWithLimiter(name: string, rate: wire.Rate | undefined): string {
  return rate ? `${name} limiter=${rate.max}/${rate.window_ms}ms` : name;
}

/** Of the listed workers that have a limiter, that of the last to make a request. The others may have closed. */
export function listedLimiter({ http_workers = [] }: wire.Queue): wire.Rate | undefined {
  for (const { name } of [...http_workers].sort((one, other) => other.seen_at - one.seen_at)) {
    const [, max, window_ms] = SUFFIX.exec(name ?? "") ?? [];
    if (max) return { max: Number(max), window_ms: Number(window_ms) };
  }
  return undefined;
}
