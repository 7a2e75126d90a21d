// The one request of a worker: it acknowledges or renews jobs, and then takes others.

import type { Cluster } from "./cluster.js";
import type { Endpoint } from "./endpoint.js";
import { type RequestError, rejection } from "./errors.js";
import type { QueueApi } from "./queue-api.js";
import type * as wire from "./wire.js";

/** The most jobs that a node hands out with one take. */
export const JOBS_MAX = 100;

/** The longest wait of a long poll. */
const POLL_MS = 15_000;

export interface Take {
  acknowledge: wire.Acknowledgement[];
  /** The most jobs to take; 0 for none. */
  max: number;
  /** A take with the same id returns the jobs that this one has got. */
  id?: string;
  /** Present to wait for a job. The signal hangs up. */
  wait?: { ms: number; signal: AbortSignal };
}

export interface Taken {
  jobs: wire.TakenJob[];
  /** For each acknowledgement its error, or `undefined` if it is confirmed. */
  errors: (RequestError | undefined)[];
  /** Present if the acknowledgements were applied, and the take itself has failed. */
  failure: RequestError | undefined;
}

export class Taker {
  readonly cluster: Cluster;
  readonly #api: QueueApi;
  readonly #name: string;

  constructor(api: QueueApi, name: string) {
    this.cluster = api.cluster;
    this.#api = api;
    this.#name = name;
  }

  /** Sends the request to `endpoint` once. */
  async take(endpoint: Endpoint, { acknowledge, max, id, wait }: Take): Promise<Taken> {
    // Destroyed agents would still open connections.
    if (this.cluster.isClosed) throw rejection(410, "the worker is closed");
    const waitMs = wait && Math.min(wait.ms, POLL_MS);
    const query = { max, wait: waitMs && waitMs / 1000, id, worker: this.#name };
    const response = await endpoint.send<wire.Take>({
      method: "POST",
      path: this.#api.path("/take", query),
      body: acknowledge.length > 0 ? JSON.stringify({ acknowledge }) : undefined,
      waitMs,
      signal: wait?.signal,
    });
    return {
      jobs: response.jobs,
      errors: acknowledge.map((_, index) => errorOf(response.acknowledged?.[index] ?? { status: 502 })),
      failure: errorOf(response.take_failure ?? { status: 200 }),
    };
  }

  /** Sends acknowledgements by themselves. Resolves with the error of each. */
  async acknowledge(acknowledge: wire.Acknowledgement[]): Promise<Taken["errors"]> {
    const endpoint = this.cluster.current;
    const errors = await this.take(endpoint, { acknowledge, max: 0 }).then(
      (taken) => taken.errors,
      (error: RequestError) => acknowledge.map(() => error),
    );
    if (errors.some((error) => error?.retriable)) this.cluster.leave(endpoint);
    return errors;
  }
}

function errorOf({ status, error }: wire.Status): RequestError | undefined {
  return status === 200 ? undefined : rejection(status, error?.message ?? `status ${status}`);
}
