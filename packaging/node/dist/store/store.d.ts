import { Adder } from "../adder.js";
import { type BackendOptions, QueueApi, type SetUp } from "../queue-api.js";
import type * as wire from "../wire.js";
/** A job from the list of dead letters also has its letter's time. */
export type Status = wire.Job & {
    diedOn?: number;
};
export declare class Store {
    #private;
    readonly name: string;
    readonly prefix: string;
    readonly api: QueueApi;
    readonly adder: Adder;
    constructor(name: string, prefix?: string, options?: BackendOptions, setUp?: SetUp);
    /** The job at `place`, in any state, after waiting up to `wait` seconds for its end. */
    at(place: wire.Place, wait?: number): Promise<Status | undefined>;
    /** The latest job that a node knows by `id`, in any state. */
    search(id: string): Promise<Status | undefined>;
    /** The latest record of the job with BullMQ's `id`, in any state. */
    locate(id: string): Promise<Status | undefined>;
    /** The job with `id`, unless it is removed or forgotten. */
    find(id: string): Promise<Status | undefined>;
    /** Resolves with the id of each job, or with that of the job which it repeats. */
    add(jobs: wire.NewJob[]): Promise<string[]>;
    /** Resolves with false if the job has begun or ended meanwhile. */
    cancel(place: wire.Place): Promise<boolean>;
    promote(place: wire.Place): Promise<boolean>;
    /** Removes a job in any state. Resolves with false if it is active. */
    remove(status: Status): Promise<boolean>;
    schedules(): AsyncGenerator<wire.Schedule>;
    /** The id of the job that keeps others with this `deduplication.id` from being added. */
    deduplicating(id: string): Promise<string | null>;
    schedule(name: string): Promise<wire.Schedule | undefined>;
    /** The dead letters, from the newest. */
    letters(): AsyncGenerator<Status & {
        letter: wire.Place;
    }>;
    /** Limits the jobs that all workers together hold. 0 removes the limit. */
    setConcurrency(concurrency: number): Promise<void>;
    /** Removes jobs in any state, and resolves with false for each active one. */
    removeAll(jobs: Status[]): Promise<boolean[]>;
    /** Deletes the queue with its topics and groups. The next call creates it again. */
    delete({ settings, paused }: wire.Queue): Promise<void>;
    close(): Promise<void>;
}
/** BullMQ's id of the job at `place`. */
export declare function idOf({ partition, offset }: wire.Place, record: wire.Record | null): string;
/** Applies `change` to each item, a few at a time. */
export declare function inBatches<Item, Result>(items: Item[], change: (item: Item) => Promise<Result>): Promise<Result[]>;
