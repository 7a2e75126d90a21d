import { EventEmitter } from "node:events";
import type { QueueEventsOptions, QueueOptions, WorkerOptions } from "bullmq";
import type { BackendOptions } from "../queue-api.js";
import { type Status, Store } from "../store/store.js";
import { Events } from "./events.js";
import { Intake } from "./intake.js";
import type { Local } from "./local.js";
import { type WorkerSettings } from "./options.js";
/** The queue, worker or `QueueEvents` that a backend serves. */
export interface Owner {
    name: string;
    options: Partial<WorkerOptions> & Partial<Omit<QueueOptions & QueueEventsOptions, "settings">>;
    role: "queue" | "worker" | "events";
    /** The object of BullMQ itself, if it has shown itself to the factory. */
    emitter: EventEmitter | undefined;
    backendOptions: BackendOptions;
    local: Local;
}
export declare abstract class Base extends EventEmitter {
    #private;
    readonly qualifiedName: string;
    /** There are no keys to address. */
    readonly keys: {};
    readonly minimumBlockTimeout = 0.001;
    closing: Promise<void> | undefined;
    protected readonly owner: Owner;
    protected readonly store: Store;
    /** Present for a worker. */
    protected readonly worker: {
        settings: WorkerSettings;
        intake: Intake;
    } | undefined;
    /** Present for `QueueEvents`. */
    protected readonly events: Events | undefined;
    constructor(owner: Owner);
    waitUntilReady(): Promise<void>;
    close(force?: boolean): Promise<void>;
    disconnect(): Promise<void>;
    /** `QueueEvents` calls it as it begins to run. */
    setName(): Promise<void>;
    toKey(type: string): string;
    clientName(suffix?: string): string;
    /** The job with this id, after any move that its processor in this process has asked for. */
    protected find(jobId: string): Promise<Status | undefined>;
    protected existing(jobId: string, command: string): Promise<Status>;
}
