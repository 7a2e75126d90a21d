// The one request of a worker: it acknowledges or renews jobs, and then takes others.

import { randomBytes } from "node:crypto";
import { hostname } from "node:os";

import type { Cluster } from "./cluster.js";
import type { Endpoint } from "./endpoint.js";
import { hasStatus, lacksField, type RequestError, rejection } from "./errors.js";
import type { QueueApi } from "./queue-api.js";
import type * as wire from "./wire.js";

/** The most jobs that a node hands out with one take. */
export const JOBS_MAX = 100;

/** The longest wait of a long poll. */
export const POLL_MS = 15_000;

/** The same at an older node. It is short, because closing waits for it: jobs in a lost response lose an attempt. */
const OLDER_POLL_MS = 1000;

/** The message of an older node about the parameters that it lacks. */
const UNKNOWN_PARAMETER = /unknown field `(id|worker)`/;

const MISDIRECTED = 421;

export interface Take {
  acknowledge: wire.Acknowledgement[];
  /** The older node that has issued their receipts. */
  issuer?: Endpoint;
  /** The most jobs to take; 0 for none. */
  max: number;
  /** A take with the same id returns the jobs that this one has got. */
  id?: string;
  /** Present to wait for a job. The signal hangs up, unless the node is an older one. */
  wait?: { ms: number; signal: AbortSignal };
}

export interface Taken {
  jobs: wire.TakenJob[];
  /** The node, if no other knows the receipts of `jobs`. */
  issuer: Endpoint | undefined;
  /** For each acknowledgement its error, or `undefined` if it is confirmed. */
  errors: (RequestError | undefined)[];
  /** Present if the acknowledgements were applied, and the take itself has failed. */
  failure: RequestError | undefined;
}

export class Taker {
  readonly cluster: Cluster;
  readonly #api: QueueApi;
  readonly #name: string;

  constructor(api: QueueApi, name = defaultWorkerName()) {
    this.cluster = api.cluster;
    this.#api = api;
    this.#name = name;
  }

  /** Sends the request to `endpoint` once; or again, if that turns out to be an older node. */
  async take(endpoint: Endpoint, take: Take): Promise<Taken> {
    if (endpoint.isOlder) return this.#send(endpoint, take, true);
    try {
      return await this.#send(endpoint, take, false);
    } catch (error) {
      // Ottla 0.5 keeps all dead jobs. Readers hide those that a rule has dropped.
      if (lacksField(error, "keep") && take.acknowledge.some(({ keep }) => keep)) {
        return this.take(endpoint, { ...take, acknowledge: take.acknowledge.map(({ keep, ...rest }) => rest) });
      }
      if (!hasStatus(error, 400) || !UNKNOWN_PARAMETER.test(error.message)) throw error;
      endpoint.markAsOlder();
      if (take.acknowledge.length === 0 || take.issuer) return this.#send(endpoint, take, true);
      throw rejection(MISDIRECTED, "a node of an older release does not know the receipts of a newer one");
    }
  }

  /** Sends acknowledgements by themselves, after so many `failures` in a row. Resolves with the error of each. */
  async acknowledge(acknowledge: wire.Acknowledgement[], issuer: Endpoint | undefined, failures: number) {
    const endpoint = issuer ?? this.cluster.forReceipts(failures);
    const errors: Taken["errors"] = await this.take(endpoint, { acknowledge, issuer, max: 0 }).then(
      (taken) => taken.errors,
      (error: RequestError) => acknowledge.map(() => error),
    );
    if (errors.some((error) => error?.retriable)) this.cluster.leave(endpoint);
    return errors;
  }

  async #send(endpoint: Endpoint, { acknowledge, max, id, wait }: Take, isOlder: boolean): Promise<Taken> {
    // Destroyed agents would still open connections.
    if (this.cluster.isClosed) throw rejection(410, "the worker is closed");
    const waitMs = wait && Math.min(wait.ms, isOlder ? OLDER_POLL_MS : POLL_MS);
    const query = { max, wait: waitMs && waitMs / 1000, ...(!isOlder && { id, worker: this.#name }) };
    const response = await endpoint.send<wire.Take>({
      method: "POST",
      path: this.#api.path("/take", query),
      body: acknowledge.length > 0 ? JSON.stringify({ acknowledge }) : undefined,
      waitMs,
      signal: isOlder ? undefined : wait?.signal,
    });
    return {
      jobs: response.jobs,
      issuer: isOlder ? endpoint : undefined,
      errors: acknowledge.map((_, index) => errorOf(response.acknowledged?.[index] ?? { status: 502 })),
      failure: errorOf(response.take_failure ?? { status: 200 }),
    };
  }
}

export function defaultWorkerName(): string {
  return `${hostname()}-${process.pid}-${randomBytes(2).toString("hex")}`;
}

/** True if a request with receipts should be repeated. An `issuer` that does not listen has exited, and lost them. */
export function isWorthRepeating(error: RequestError, issuer: Endpoint | undefined): boolean {
  return error.status === MISDIRECTED || (error.retriable && !(issuer && error.code === "ECONNREFUSED"));
}

function errorOf({ status, error }: wire.Status): RequestError | undefined {
  return status === 200 ? undefined : rejection(status, error?.message ?? `status ${status}`);
}
