// Checks of what callers pass. An option that the package lacks is an error, so that none seems to be obeyed.

import { inspect } from "node:util";

/** Options of ioredis, and what replaces them. */
const HINTS = new Map([
  ["keyPrefix", "give the queue a `prefix`"],
  ["db", "there are no numbered databases; give the queue a `prefix`"],
  ["sentinels", "list the cluster's nodes in `nodes`"],
  ["retryStrategy", "`retryTimeout` limits the retries"],
]);

/** Throws unless `options` is an object with only `known` options. One that is `undefined` counts as absent. */
export function checkOptions(what: string, options: unknown, known: readonly string[]): void {
  if (typeof options !== "object" || options === null || Array.isArray(options)) {
    throw new TypeError(`the ${what} options must be an object`);
  }
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || known.includes(name)) continue;
    const hint = HINTS.get(name) ?? `the options are ${known.join(", ")}`;
    throw new TypeError(`ottla does not support the ${what} option "${name}": ${hint}`);
  }
}

export function integer(name: string, value: unknown, min: number, max = Number.MAX_SAFE_INTEGER): number {
  if (typeof value === "number" && Number.isInteger(value) && value >= min && value <= max) return value;
  const range = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`;
  throw new RangeError(`${name} must be an integer ${range}, not ${inspect(value)}`);
}

/** Replaces halves of surrogate pairs. They are not UTF-8, so a node would reject the whole request. */
export function text(name: string, value: unknown): string {
  if (typeof value === "string" && value !== "") return value.toWellFormed();
  throw new TypeError(`${name} must be a string that is not empty, not ${inspect(value)}`);
}

/** Applies `check` to a value that is given. */
export function optional<T, U>(value: T | undefined, check: (value: T) => U): U | undefined {
  return value === undefined ? undefined : check(value);
}
