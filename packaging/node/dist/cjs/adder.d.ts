import type { QueueApi } from "./queue-api.js";
import type * as wire from "./wire.js";
export declare class Adder {
    #private;
    constructor(api: QueueApi);
    /** Resolves once all `jobs` are on disk. */
    add(jobs: wire.NewJob[]): Promise<wire.AddedJob[]>;
    /** Resolves once every call so far has ended. */
    flush(): Promise<void>;
}
