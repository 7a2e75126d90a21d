// The one request of a worker: it acknowledges or renews jobs, and then takes others.
import { rejection } from "./errors.js";
/** The most jobs that a node hands out with one take. */
export const JOBS_MAX = 100;
/** Sends the request once, to `endpoint`: receipts are valid only at the node that has issued them. */
export async function take(api, endpoint, { acknowledge, max, waitMs }) {
    const path = api.path("/take", { max, wait: waitMs ? waitMs / 1000 : undefined });
    const body = acknowledge.length > 0 ? JSON.stringify({ acknowledge }) : undefined;
    const response = await endpoint.send({ method: "POST", path, body, waitMs });
    return {
        jobs: response.jobs,
        errors: acknowledge.map((_, index) => errorOf(response.acknowledged?.[index] ?? { status: 502 })),
        failure: errorOf(response.take_failure ?? { status: 200 }),
    };
}
/** True if a request with receipts should be repeated. A node that does not listen has exited, and lost them. */
export function isWorthRepeating(error) {
    return error.retriable && error.code !== "ECONNREFUSED";
}
function errorOf({ status, error }) {
    return status === 200 ? undefined : rejection(status, error?.message ?? `status ${status}`);
}
