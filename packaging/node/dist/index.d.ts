import type { BackendFactory } from "bullmq";
import { type ConnectionOptions } from "./connection.js";
export type { ConnectionOptions, NodeAddress } from "./connection.js";
export { RequestError } from "./errors.js";
declare module "bullmq" {
    interface BaseJobOptions {
        /** The job's key on Ottla. With `orderByKey`, the jobs of one key run one at a time and in order. */
        group?: {
            id: string | number;
        };
    }
}
export interface OttlaOptions extends ConnectionOptions {
    /** Runs the jobs of one `group.id` one at a time and in order. It is stored as a setting of each queue. */
    orderByKey?: boolean;
    /** By default each queue has a share group of its own name. Another group gets every job again. */
    shareGroup?: string;
}
/**
 * The backend for BullMQ's `setDefaultBackendFactory`, or for one of its constructors.
 * Its queues and workers use these `options`, and leave their own `connection` unused.
 */
export declare function ottlaBackend(options?: OttlaOptions): BackendFactory;
