import { EventEmitter } from "node:events";
import { type Job, type Untyped } from "./job.js";
import { type QueueBaseOptions } from "./queue-api.js";
export interface WorkerOptions extends QueueBaseOptions {
    /** The most jobs that run at a time, 1 by default. */
    concurrency?: number;
    /** False to begin only with `run()`. */
    autorun?: boolean;
    /** At most `max` jobs in `duration` milliseconds, over all workers. It is stored as a setting of the queue. */
    limiter?: {
        max: number;
        duration: number;
    };
    /** Has no effect, as for a job. */
    removeOnComplete?: unknown;
    /** Has no effect, as for a job. */
    removeOnFail?: unknown;
}
/** Completes the job by returning, and fails the attempt by throwing. */
export type Processor<Data = Untyped, Result = Untyped, Name extends string = string> = (job: Job<Data, Result, Name>) => Result | Promise<Result>;
export interface WorkerEvents<Data = Untyped, Result = Untyped, Name extends string = string> {
    /** The queue exists, and the worker begins to take jobs. */
    ready: [];
    active: [job: Job<Data, Result, Name>];
    /** The job's completion is on disk. */
    completed: [job: Job<Data, Result, Name>, result: Result];
    /** The failure of an attempt is on disk. It was the last if `job.attemptsMade` has reached `job.opts.attempts`. */
    failed: [job: Job<Data, Result, Name>, error: Error];
    /** A take has found no job, for the first time since one that did. */
    drained: [];
    /** A request or a listener has failed. The worker continues. Without a listener, the message is printed. */
    error: [error: Error];
    closed: [];
}
export declare class Worker<Data = Untyped, Result = Untyped, Name extends string = string> extends EventEmitter<WorkerEvents<Data, Result, Name>> {
    #private;
    readonly name: string;
    constructor(name: string, processor: Processor<Data, Result, Name>, options?: WorkerOptions);
    /** Node's own declaration accepts any name, so a wrong one would compile. */
    on<Event extends string | symbol>(event: Event & keyof WorkerEvents, listener: (...values: Event extends keyof WorkerEvents ? WorkerEvents<Data, Result, Name>[Event] : Untyped) => void): this;
    get concurrency(): number;
    set concurrency(concurrency: number);
    /** Resolves once the queue exists. */
    waitUntilReady(): Promise<void>;
    /** Starts a worker that has `autorun: false`. Resolves when it is closed. */
    run(): Promise<void>;
    isRunning(): boolean;
    /** Takes no more jobs, and waits for those that it has, unless `doNotWaitActive`. Other workers continue. */
    pause(doNotWaitActive?: boolean): Promise<void>;
    resume(): void;
    isPaused(): boolean;
    /**
     * Takes no more jobs, waits until those that it has are acknowledged, and closes the connections. With `force`, also
     * in a second call, it waits for nothing: its jobs lose an attempt, and are delivered again when their locks end.
     */
    close(force?: boolean): Promise<void>;
}
