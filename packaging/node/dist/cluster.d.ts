import { type ConnectionOptions } from "./connection.js";
import { Endpoint, type Request } from "./endpoint.js";
/** The pause after so many failures in a row. Its random part spreads the clients of a failed node. */
export declare function pauseMs(failures: number): number;
export declare class Cluster {
    #private;
    constructor(options: ConnectionOptions | undefined);
    /** The node for the next request. */
    get current(): Endpoint;
    get size(): number;
    get isClosed(): boolean;
    /** Turns to the next node, unless another failed request has done so already. */
    leave(failed: Endpoint): void;
    /** Sends `request` to one node after the other, until one accepts or rejects it, or `retryTimeout` is over. */
    send<T>(request: Request): Promise<T>;
    /** Waits for so long, or until `close`. */
    pause(ms: number): Promise<void>;
    /** Fails all requests, also later ones. */
    close(): void;
}
