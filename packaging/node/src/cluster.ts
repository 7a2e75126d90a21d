// The choice of a node, and retries at the others.

import { setMaxListeners } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

import { type ConnectionOptions, parseConnection } from "./connection.js";
import { Endpoint, type Request } from "./endpoint.js";
import { isRetriable } from "./errors.js";

/** The time for retries while no node has ever responded. The address is probably wrong then. */
const FIRST_CONTACT_MS = 5000;

const PAUSE_MS_MIN = 25;
const PAUSE_MS_MAX = 2000;

/** The pause after so many failures in a row. Its random part spreads the clients of a failed node. */
export function pauseMs(failures: number): number {
  return Math.min(PAUSE_MS_MIN * 2 ** failures, PAUSE_MS_MAX) * (1 - Math.random() / 2);
}

export class Cluster {
  readonly #endpoints: Endpoint[];
  readonly #retryMs: number;
  readonly #closed = new AbortController();
  #turn = 0;

  constructor(options: ConnectionOptions | undefined) {
    const connection = parseConnection(options);
    this.#endpoints = connection.urls.map((url) => new Endpoint(url, connection));
    this.#retryMs = connection.retryMs;
    // Any number of calls may pause at once.
    setMaxListeners(0, this.#closed.signal);
  }

  /** The node for the next request. */
  get current(): Endpoint {
    return this.#endpoints[this.#turn % this.#endpoints.length] as Endpoint;
  }

  get size(): number {
    return this.#endpoints.length;
  }

  get isClosed(): boolean {
    return this.#closed.signal.aborted;
  }

  /** Turns to the next node, unless another failed request has done so already. */
  leave(failed: Endpoint): void {
    if (failed === this.current) this.#turn++;
  }

  /** Sends `request` to one node after the other, until one accepts or rejects it, or `retryTimeout` is over. */
  async send<T>(request: Request): Promise<T> {
    const began = performance.now();
    for (let failures = 1; ; failures++) {
      this.#closed.signal.throwIfAborted();
      const endpoint = this.current;
      try {
        return await endpoint.send<T>(request);
      } catch (error) {
        if (!isRetriable(error)) throw error;
        this.leave(endpoint);
        if (failures >= this.#endpoints.length && performance.now() - began >= this.#patienceMs()) throw error;
      }
      await this.pause(pauseMs(failures));
    }
  }

  /** Waits for so long, or until `close`. */
  async pause(ms: number): Promise<void> {
    await sleep(ms, undefined, { signal: this.#closed.signal }).catch(() => {});
  }

  /** Fails all requests, also later ones. */
  close(): void {
    this.#closed.abort(new Error("the queue or worker is closed"));
    for (const endpoint of this.#endpoints) endpoint.close();
  }

  #patienceMs(): number {
    const isKnown = this.#endpoints.some((endpoint) => endpoint.hasResponded);
    return isKnown ? this.#retryMs : Math.min(this.#retryMs, FIRST_CONTACT_MS);
  }
}
