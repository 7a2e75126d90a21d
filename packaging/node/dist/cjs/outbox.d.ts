import type { RequestError } from "./errors.js";
import type * as wire from "./wire.js";
export interface Entry {
    acknowledgement: wire.Acknowledgement;
    /** The end of the job's lock by `performance.now()`. A retry is useless after it. */
    until: number;
    /** Called once: without an error if the node has confirmed the acknowledgement. */
    settle(error?: RequestError): void;
}
export declare class Outbox {
    #private;
    /** The requests in a row that have left acknowledgements in doubt. */
    failures: number;
    /** True during a request with its entries, and during the pause after a failed one. */
    isBusy: boolean;
    /** The acknowledgements that are not settled, also those in flight. */
    get size(): number;
    push(entry: Entry): void;
    /** The entries for a request that begins now. There are none while the outbox is busy. */
    next(): Entry[];
    /** Settles the entries of `next` by their `errors`, and keeps those to retry. */
    settle(errors: (RequestError | undefined)[]): void;
}
