import { type EventEmitter } from "node:events";
import { type Runner } from "./exchange.js";
import type { QueueApi } from "./queue-api.js";
import type * as wire from "./wire.js";
export declare const SET_UP_PAUSE_MS = 1000;
export interface Work extends Pick<Runner, "run"> {
    /** The name under which the queue lists the worker. By default it is made of the host's and the process's. */
    name?: string;
    /** True to create the queue again after its deletion, which otherwise is an error. */
    recreates?: boolean;
}
export declare class WorkLoop {
    #private;
    constructor(api: QueueApi, worker: EventEmitter, { run, name, recreates }: Work);
    get concurrency(): number;
    set concurrency(concurrency: number);
    get isRunning(): boolean;
    get isPaused(): boolean;
    /** Resolves when the worker is closed. */
    run(): Promise<void>;
    pause(doNotWaitActive: boolean): Promise<void>;
    resume(): void;
    close(force: boolean): Promise<void>;
    notify(event: string, ...values: unknown[]): void;
    report(error: Error): void;
}
export declare function encodeLimiter(limiter: {
    max: number;
    duration: number;
}): wire.Rate;
