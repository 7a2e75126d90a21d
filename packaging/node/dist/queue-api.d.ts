import { Cluster } from "./cluster.js";
import type { ConnectionOptions } from "./connection.js";
import type { Request } from "./endpoint.js";
import type * as wire from "./wire.js";
/** The options of a backend, which apply to each of its queues. */
export interface BackendOptions {
    connection?: ConnectionOptions;
    shareGroup?: string;
    orderByKey?: boolean;
}
export type Query = Record<string, string | number | undefined>;
/** The settings that a worker's options stand for. */
export interface SetUp {
    rate?: wire.Rate;
    lock_ms?: number;
}
export declare class QueueApi {
    #private;
    readonly topic: string;
    readonly cluster: Cluster;
    /** Missing for the group that has the topic's name. */
    readonly shareGroup: string | undefined;
    constructor(name: string, { connection, shareGroup, orderByKey }: BackendOptions, setUp?: SetUp);
    /** Resolves once the queue is set up. After a failure, the next call begins again. */
    ready(): Promise<void>;
    /** Makes the next call look for the queue again. */
    forget(): void;
    /** The path of a `route` below that of the queue. */
    path(route: string, query?: Query): string;
    call<T>(method: Request["method"], route: string, body?: string, query?: Query): Promise<T>;
    /** Changes the queue's settings. */
    configure(settings: wire.Settings): Promise<void>;
}
