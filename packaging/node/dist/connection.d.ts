import type { ConnectionOptions as TlsOptions } from "node:tls";
export declare const PORT_HINT = "the package needs the port of Ottla's HTTP API, which is 9644 by default";
/** A URL such as `https://ottla-1:9644`, which may end in the console's path prefix, or a host and a port. */
export type NodeAddress = string | {
    host?: string;
    port?: number;
};
export interface ConnectionOptions {
    /** `localhost` by default. */
    host?: string;
    /** The port of the HTTP API, 9644 by default. */
    port?: number;
    /** In place of `host` and `port`. */
    url?: string;
    /** In place of `host` and `port`: the nodes of a cluster. The first is used until it fails, and then the next. */
    nodes?: readonly NodeAddress[];
    username?: string;
    password?: string;
    /** Turns on HTTPS, with options of `tls.connect` such as `ca`. */
    tls?: TlsOptions;
    /** The milliseconds after which a silent node is left for another, 4,000 by default. */
    silenceTimeout?: number;
    /** The milliseconds for which a call of a `Queue` is retried, 60,000 by default. */
    retryTimeout?: number;
    /** Has no effect. BullMQ requires it of ioredis. */
    maxRetriesPerRequest?: number | null;
    /** Has no effect. */
    enableReadyCheck?: boolean;
}
/** `ConnectionOptions` that are checked, with their defaults. */
export interface Connection {
    urls: URL[];
    authorization: string | undefined;
    tls: TlsOptions | undefined;
    silenceMs: number;
    retryMs: number;
}
export declare const CONNECTION_OPTIONS: string[];
export declare function parseConnection(options?: ConnectionOptions): Connection;
