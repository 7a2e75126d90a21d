"use strict";
// The errors of the package.
Object.defineProperty(exports, "__esModule", { value: true });
exports.RequestError = void 0;
exports.rejection = rejection;
exports.isRetriable = isRetriable;
exports.hasStatus = hasStatus;
exports.unless = unless;
exports.toError = toError;
const node_util_1 = require("node:util");
/** A request that a node has rejected, or that got no response. */
class RequestError extends Error {
    name = "RequestError";
    /** The HTTP status, if there was a response: for example 403 without an ACL, or 429 for a full queue. */
    status;
    /** Node's code for a request without a response, such as `ECONNREFUSED`. */
    code;
    /** True if the request may succeed later or at another node. It may also have taken effect already. */
    retriable;
    constructor(message, { status, code, retriable, cause }) {
        super(message, cause === undefined ? {} : { cause });
        this.status = status;
        this.code = code;
        this.retriable = retriable;
    }
}
exports.RequestError = RequestError;
/** The error for a response with this status. */
function rejection(status, message) {
    return new RequestError(message, { status, retriable: [408, 502, 503, 504].includes(status) });
}
function isRetriable(error) {
    return error instanceof RequestError && error.retriable;
}
function hasStatus(error, ...statuses) {
    return error instanceof RequestError && error.status !== undefined && statuses.includes(error.status);
}
/** Resolves with `undefined` if `request` is rejected with one of `statuses`. */
async function unless(statuses, request) {
    try {
        return await request;
    }
    catch (error) {
        if (hasStatus(error, ...statuses))
            return undefined;
        throw error;
    }
}
/** JavaScript can throw any value. */
function toError(thrown) {
    // Under Jest, the errors of Node itself have another `Error`.
    if (thrown instanceof Error || Error.isError(thrown))
        return thrown;
    return new Error(typeof thrown === "string" ? thrown : (0, node_util_1.inspect)(thrown), { cause: thrown });
}
