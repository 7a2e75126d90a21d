// A worker's `limiter` in its name. A queue stores one rate, so `removeGlobalRateLimit` finds the limiter there.

import type * as wire from "../wire.js";

const SUFFIX = / limiter=(\d+)\/(\d+)ms$/;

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
