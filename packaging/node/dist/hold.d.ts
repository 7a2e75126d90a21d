import type { Endpoint } from "./endpoint.js";
import type { QueueApi } from "./queue-api.js";
import type * as wire from "./wire.js";
export declare class Hold {
    #private;
    /** `jobs` is not empty, and has just come from `endpoint`. */
    constructor(api: QueueApi, endpoint: Endpoint, jobs: wire.TakenJob[], report: (error: Error) => void);
    /** Stops renewing the lock on `job`. Returns the end of that lock, or 0 if it is lost. */
    end(job: wire.TakenJob): number;
}
