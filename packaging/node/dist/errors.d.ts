interface Failure {
    status?: number;
    code?: string;
    retriable: boolean;
    cause?: unknown;
}
/** A request that a node has rejected, or that got no response. */
export declare class RequestError extends Error {
    name: string;
    /** The HTTP status, if there was a response: for example 403 without an ACL, or 429 for a full queue. */
    readonly status: number | undefined;
    /** Node's code for a request without a response, such as `ECONNREFUSED`. */
    readonly code: string | undefined;
    /** True if the request may succeed later or at another node. It may also have taken effect already. */
    readonly retriable: boolean;
    constructor(message: string, { status, code, retriable, cause }: Failure);
}
/** The error for a response with this status. */
export declare function rejection(status: number, message: string): RequestError;
export declare function isRetriable(error: unknown): error is RequestError;
export declare function hasStatus(error: unknown, ...statuses: number[]): error is RequestError;
/** Resolves with `undefined` if `request` is rejected with one of `statuses`. */
export declare function unless<T>(statuses: number[], request: Promise<T>): Promise<T | undefined>;
/** JavaScript can throw any value. */
export declare function toError(thrown: unknown): Error;
export {};
