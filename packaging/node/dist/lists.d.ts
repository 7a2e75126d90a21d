import type { Query, QueueApi } from "./queue-api.js";
import type * as wire from "./wire.js";
/** Throws if a list or a count lacks the jobs of some partitions. */
export declare function checkAvailable(unavailable?: number[]): void;
export declare function pages<Page extends wire.Page<unknown>>(api: QueueApi, route: string, query?: Query): AsyncGenerator<Page, void, unknown>;
/** The records of a page share its size, so a large one is truncated there. */
export declare function whole(api: QueueApi, topic: string, record: wire.Record): Promise<wire.Record>;
