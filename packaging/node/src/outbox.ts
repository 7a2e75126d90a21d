// Acknowledgements that can share a request. One is in flight at a time, and the others gather for the next.

import type { RequestError } from "./errors.js";
import { JOBS_MAX } from "./take.js";
import type * as wire from "./wire.js";

/** The characters of reasons and results in a request. JSON takes up to six bytes for each, and a body has 256 KiB. */
const NOTES_LENGTH_MAX = 32 * 1024;

export interface Entry {
  acknowledgement: wire.Acknowledgement;
  /** The end of the job's lock by `performance.now()`. A retry is useless after it. */
  until: number;
  /** Called once: without an error if the node has confirmed the acknowledgement. */
  settle(error?: RequestError): void;
}

export class Outbox {
  /** The requests in a row that have left acknowledgements in doubt. */
  failures = 0;
  /** True during a request with its entries, and during the pause after a failed one. */
  isBusy = false;
  readonly #entries: Entry[] = [];

  /** The acknowledgements that are not settled, also those in flight. */
  get size(): number {
    return this.#entries.length;
  }

  push(entry: Entry): void {
    this.#entries.push(entry);
  }

  /** The entries for a request that begins now. There are none while the outbox is busy. */
  next(): Entry[] {
    if (this.isBusy) return [];
    let length = 0;
    return this.#entries.slice(0, JOBS_MAX).filter(({ acknowledgement: { reason, result } }) => {
      length += (reason ?? result ?? "").length;
      return length <= NOTES_LENGTH_MAX;
    });
  }

  /** Settles the entries of `next` by their `errors`, and keeps those to retry. */
  settle(errors: (RequestError | undefined)[]): void {
    const now = performance.now();
    const inDoubt: Entry[] = [];
    for (const [index, entry] of this.#entries.splice(0, errors.length).entries()) {
      const error = errors[index];
      if (error?.retriable && now < entry.until) inDoubt.push(entry);
      else entry.settle(error);
    }
    this.#entries.push(...inDoubt);
    this.failures = inDoubt.length > 0 ? this.failures + 1 : 0;
  }
}
