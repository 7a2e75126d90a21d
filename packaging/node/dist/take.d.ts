import type { Cluster } from "./cluster.js";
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
    /** A take with the same id returns the jobs that this one has got. */
    id?: string;
    /** Present to wait for a job. The signal hangs up. */
    wait?: {
        ms: number;
        signal: AbortSignal;
    };
}
export interface Taken {
    jobs: wire.TakenJob[];
    /** For each acknowledgement its error, or `undefined` if it is confirmed. */
    errors: (RequestError | undefined)[];
    /** Present if the acknowledgements were applied, and the take itself has failed. */
    failure: RequestError | undefined;
}
export declare class Taker {
    #private;
    readonly cluster: Cluster;
    constructor(api: QueueApi, name: string);
    /** Sends the request to `endpoint` once. */
    take(endpoint: Endpoint, { acknowledge, max, id, wait }: Take): Promise<Taken>;
    /** Sends acknowledgements by themselves. Resolves with the error of each. */
    acknowledge(acknowledge: wire.Acknowledgement[]): Promise<Taken["errors"]>;
}
