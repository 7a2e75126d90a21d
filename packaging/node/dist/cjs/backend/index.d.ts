import type { BackendFactory } from "bullmq";
import { type ConnectionOptions } from "../connection.js";
export type { ConnectionOptions, NodeAddress } from "../connection.js";
/**
 * The backend for BullMQ's `setDefaultBackendFactory`, or for one of its constructors.
 * Its queues and workers use `connection`, and leave their own option of that name unused.
 */
export declare function ottlaBackend(connection?: ConnectionOptions): BackendFactory;
