import { EventEmitter } from "node:events";
import type { ConnectionOptions } from "../connection.js";
export interface QueueBaseOptions {
    connection?: ConnectionOptions;
    /** Queues of the same name are apart if their prefixes differ. The default is `bull`. */
    prefix?: string;
    /** Ottla's own: runs the jobs of one `group.id` one at a time and in order. It is stored as a setting of the queue. */
    orderByKey?: boolean;
}
/** The last three only tune BullMQ's use of Redis. */
export declare const BASE_OPTIONS: string[];
export declare const DEFAULT_PREFIX = "bull";
export declare abstract class QueueBase<Events extends Record<keyof Events, unknown[]>> extends EventEmitter<Events> {
    readonly name: string;
    /** `PREFIX:NAME`. */
    readonly qualifiedName: string;
    /** Present once `close` was called. */
    closing: Promise<void> | undefined;
    /** A listener for one of the `missing` events would wait for ever, so adding it throws. */
    protected constructor(name: string, { prefix }: QueueBaseOptions, missing: string[]);
    abstract close(): Promise<void>;
    disconnect(): Promise<void>;
}
