import type { Endpoint } from "./endpoint.js";
import { type RequestError } from "./errors.js";
import type { QueueApi } from "./queue-api.js";
import type * as wire from "./wire.js";
/** The most jobs that a node hands out with one take. */
export declare const JOBS_MAX = 100;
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
export declare function take(api: QueueApi, endpoint: Endpoint, { acknowledge, max, waitMs }: Take): Promise<Taken>;
/** True if a request with receipts should be repeated. A node that does not listen has exited, and lost them. */
export declare function isWorthRepeating(error: RequestError): boolean;
