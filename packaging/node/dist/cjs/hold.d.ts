import type { Taker } from "./take.js";
import type * as wire from "./wire.js";
export declare class Hold {
    #private;
    /** `jobs` is not empty, and has just come. */
    constructor(taker: Taker, jobs: wire.TakenJob[], report: (error: Error) => void);
    has(job: wire.TakenJob): boolean;
    /** Stops renewing the lock on `job`. Returns the end of that lock, or 0 if it is lost. */
    end(job: wire.TakenJob): number;
}
