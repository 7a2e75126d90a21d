import { Cluster } from "./cluster.js";
import type { ConnectionOptions } from "./connection.js";
import type { Request } from "./endpoint.js";
import type * as wire from "./wire.js";
/** The options that `Queue` and `Worker` share. */
export interface QueueBaseOptions {
    connection?: ConnectionOptions;
    /** The share group. By default it has the queue's name. */
    shareGroup?: string;
    /** Runs the jobs of one `group.id` one at a time and in order. It is stored as a setting of the queue. */
    orderByKey?: boolean;
}
export declare const BASE_OPTIONS: string[];
export type Query = Record<string, string | number | undefined>;
/** The settings that a worker's options stand for. */
export interface SetUp {
    rate?: wire.Rate;
    lock_ms?: number;
    /** True to create the queue again after its deletion. */
    recreates?: boolean;
    /** True to keep a lower rate, which may be BullMQ's global rate limit. */
    keepsLowerRate?: boolean;
}
export declare class QueueApi {
    #private;
    readonly topic: string;
    readonly cluster: Cluster;
    constructor(name: string, options: QueueBaseOptions, setUp?: SetUp);
    /** Resolves once the queue is set up. After a failure, the next call begins again. */
    ready(): Promise<void>;
    /** Makes the next call look for the queue again. */
    forget(): void;
    /** The path of a `route` below that of the queue. */
    path(route: string, query?: Query): string;
    /** The route of the job with this `id`. */
    jobRoute(id: string | undefined): string;
    call<T>(method: Request["method"], route: string, body?: string, query?: Query): Promise<T>;
    /** Changes the queue's settings. */
    configure(settings: wire.Settings): Promise<void>;
}
