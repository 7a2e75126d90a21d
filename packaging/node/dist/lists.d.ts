import { type Job, type Untyped } from "./job.js";
import type { Query, QueueApi } from "./queue-api.js";
import { type JobScheduler } from "./scheduler.js";
import type * as wire from "./wire.js";
type Jobs = AsyncGenerator<Job<Untyped, Untyped, Untyped>>;
export declare function listJobs(api: QueueApi, state: "waiting" | "delayed"): Jobs;
export declare function listDeadJobs(api: QueueApi): Jobs;
export declare function listSchedulers(api: QueueApi): AsyncGenerator<JobScheduler>;
/** The items from the index `start` to `end`, which is included. -1 means the last. */
export declare function slice<Item>(items: AsyncIterable<Item>, start: number, end: number): Promise<Item[]>;
/** Throws if a list or a count lacks the jobs of some partitions. */
export declare function checkAvailable(unavailable?: number[]): void;
export declare function pages<Page extends wire.Page<unknown>>(api: QueueApi, route: string, query?: Query): AsyncGenerator<Page, void, unknown>;
/** The records of a page share its size, so a large one is truncated there. */
export declare function whole(api: QueueApi, topic: string, record: wire.Record): Promise<wire.Record>;
export {};
