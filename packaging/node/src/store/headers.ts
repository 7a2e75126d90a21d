// The headers of a record that a node obeys, and that other producers give their jobs.

import type { JobsOptions } from "bullmq";

import { optional } from "../check.js";
import type * as wire from "../wire.js";

export function headerValue(headers: wire.Header[], name: string): string | undefined {
  return headers.findLast((header) => header.key === name)?.value ?? undefined;
}

/** The headers of `job` together with those for its retries. A schedule has no other place for them. */
export function headersWithRetries(job: wire.NewJob): wire.Header[] {
  const retries = Object.entries({
    "ottla-attempts": job.attempts,
    "ottla-backoff-ms": job.backoff_ms,
    "ottla-backoff-type": job.backoff_type,
  });
  const given = retries.filter(([, value]) => value !== undefined);
  return [...job.headers, ...given.map(([key, value]) => ({ key, value: String(value) }))];
}

/** The options of another kind of producer's job or schedule. */
export function foreignOptions(headers: wire.Header[], key?: string | null): JobsOptions {
  const number = (name: string) => optional(headerValue(headers, name), Number);
  const type = headerValue(headers, "ottla-backoff-type") ?? "exponential";
  const options = {
    attempts: number("ottla-attempts"),
    backoff: optional(number("ottla-backoff-ms"), (delay) => ({ type, delay })),
    delay: number("ottla-delay-ms"),
    priority: number("ottla-priority"),
    group: optional(key ?? undefined, (id) => ({ id })),
  };
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));
}
