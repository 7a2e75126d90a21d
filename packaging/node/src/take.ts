// The one request of a worker: it acknowledges or renews jobs, and then takes others.

import type { Endpoint } from "./endpoint.js";
import { type RequestError, rejection } from "./errors.js";
import type { QueueApi } from "./queue-api.js";
import type * as wire from "./wire.js";

/** The most jobs that a node hands out with one take. */
export const JOBS_MAX = 100;

export interface Take {
  acknowledge: wire.Acknowledgement[];
  /** The most jobs to take; 0 for none. */
  max: number;
  /** The time to wait for a job. A request with acknowledgements does not wait. */
  waitMs?: number;
}

export interface Taken {
  jobs: wire.TakenJob[];
  /** For each acknowledgement its error, or `undefined` if it is confirmed. */
  errors: (RequestError | undefined)[];
  /** Present if the acknowledgements were applied, and the take itself has failed. */
  failure: RequestError | undefined;
}

/** Sends the request once, to `endpoint`: receipts are valid only at the node that has issued them. */
export async function take(api: QueueApi, endpoint: Endpoint, { acknowledge, max, waitMs }: Take): Promise<Taken> {
  const path = api.path("/take", { max, wait: waitMs ? waitMs / 1000 : undefined });
  const body = acknowledge.length > 0 ? JSON.stringify({ acknowledge }) : undefined;
  const response = await endpoint.send<wire.Take>({ method: "POST", path, body, waitMs });
  return {
    jobs: response.jobs,
    errors: acknowledge.map((_, index) => errorOf(response.acknowledged?.[index] ?? { status: 502 })),
    failure: errorOf(response.take_failure ?? { status: 200 }),
  };
}

/** True if a request with receipts should be repeated. A node that does not listen has exited, and lost them. */
export function isWorthRepeating(error: RequestError): boolean {
  return error.retriable && error.code !== "ECONNREFUSED";
}

function errorOf({ status, error }: wire.Status): RequestError | undefined {
  return status === 200 ? undefined : rejection(status, error?.message ?? `status ${status}`);
}
