// The errors of the package.

import { inspect } from "node:util";

interface Failure {
  status?: number;
  code?: string;
  retriable: boolean;
  cause?: unknown;
}

/** A request that a node has rejected, or that got no response. */
export class RequestError extends Error {
  override name = "RequestError";
  /** The HTTP status, if there was a response: for example 403 without an ACL, or 429 for a full queue. */
  readonly status: number | undefined;
  /** Node's code for a request without a response, such as `ECONNREFUSED`. */
  readonly code: string | undefined;
  /** True if the request may succeed later or at another node. It may also have taken effect already. */
  readonly retriable: boolean;

  constructor(message: string, { status, code, retriable, cause }: Failure) {
    super(message, cause === undefined ? {} : { cause });
    this.status = status;
    this.code = code;
    this.retriable = retriable;
  }
}

/** The error for a response with this status. */
export function rejection(status: number, message: string): RequestError {
  return new RequestError(message, { status, retriable: [408, 502, 503, 504].includes(status) });
}

export function isRetriable(error: unknown): error is RequestError {
  return error instanceof RequestError && error.retriable;
}

export function hasStatus(error: unknown, ...statuses: number[]): error is RequestError {
  return error instanceof RequestError && error.status !== undefined && statuses.includes(error.status);
}

/** Resolves with `undefined` if `request` is rejected with one of `statuses`. */
export async function unless<T>(statuses: number[], request: Promise<T>): Promise<T | undefined> {
  try {
    return await request;
  } catch (error) {
    if (hasStatus(error, ...statuses)) return undefined;
    throw error;
  }
}

/** JavaScript can throw any value. */
export function toError(thrown: unknown): Error {
  // Under Jest, the errors of Node itself have another `Error`.
  if (thrown instanceof Error || Error.isError(thrown)) return thrown;
  return new Error(typeof thrown === "string" ? thrown : inspect(thrown), { cause: thrown });
}
