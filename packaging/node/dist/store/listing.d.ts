import type { JobType } from "bullmq";
import type * as wire from "../wire.js";
import { Finished } from "./finished.js";
import { type Status, type Store } from "./store.js";
/** A job in a list, which may yet have to be read. */
export interface Item extends wire.Place {
    /** The time by which `clean` judges a finished job. */
    finishedOn?: number;
    /** The end of a delay. */
    until?: number | null;
    read(): Promise<Status | undefined>;
}
/** One look at a queue. It reads each source at most once. */
export declare class Listing {
    #private;
    constructor(store: Store);
    queue(): Promise<wire.Queue>;
    settings(): Promise<NonNullable<wire.Queue["settings"]>>;
    isPaused(): Promise<boolean>;
    finished(): Promise<Finished>;
    count(type: JobType): Promise<number>;
    countPerPriority(priorities: number[]): Promise<number[]>;
    /** The priority of each waiting job that has one. */
    priorities(): Promise<number[]>;
    /** The jobs of a `type`, from the oldest, or from the one that goes first. */
    all(type: JobType): Promise<Item[]>;
    /** The items from the index `start` to `end`, which is included. Negative ones count from the last. */
    range(type: JobType, start: number, end: number, isAscending: boolean): Promise<Item[]>;
    /** The waiting jobs, with and without a priority. */
    backlog(state: "waiting" | "delayed"): AsyncGenerator<wire.Job & Item>;
}
/** Reads `items`, and leaves out those that are gone by now. */
export declare function readAll(items: Item[]): Promise<Status[]>;
