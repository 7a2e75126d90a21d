import type { Endpoint } from "./endpoint.js";
import { type Taker } from "./take.js";
import type * as wire from "./wire.js";
export declare class Hold {
    #private;
    /** `jobs` is not empty, and has just come. `issuer` is their node, if no other knows their receipts. */
    constructor(taker: Taker, issuer: Endpoint | undefined, jobs: wire.TakenJob[], report: (error: Error) => void);
    has(job: wire.TakenJob): boolean;
    /** Stops renewing the lock on `job`. Returns the end of that lock, or 0 if it is lost. */
    end(job: wire.TakenJob): number;
}
