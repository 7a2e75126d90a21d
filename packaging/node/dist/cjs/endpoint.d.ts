import { type Connection } from "./connection.js";
export interface Request {
    method: "GET" | "PUT" | "POST" | "DELETE";
    path: string;
    /** JSON. */
    body?: string;
    /** The time for which the node may hold the request on purpose. */
    waitMs?: number;
    /** Hangs up. */
    signal?: AbortSignal;
}
export declare class Endpoint {
    #private;
    constructor(url: URL, { urls, authorization, tls, silenceMs }: Connection);
    /** True if the address has ever led to a server. */
    get hasResponded(): boolean;
    /** Sends `request` once, and resolves with the response's JSON. Rejects with a `RequestError`. */
    send<T>(request: Request): Promise<T>;
    /** Fails the requests in flight, and closes all connections. */
    close(): void;
}
