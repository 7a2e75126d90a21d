import type { QueueApi } from "../queue-api.js";
import type * as wire from "../wire.js";
export type FinishedState = "completed" | "failed";
export interface Entry extends wire.Place {
    finishedOn: number;
}
/** A job that `removeOnFail` has removed as it failed is cancelled for a node, but has its failure to report. */
export declare function finishedState(status: wire.Job): FinishedState | undefined;
export declare class Finished {
    #private;
    /** By the node's id of each job, from the one that has ended first. */
    readonly kept: {
        completed: Map<string, Entry>;
        failed: Map<string, Entry>;
    };
    /** Those that a rule has dropped. A node still has them. */
    readonly dropped: {
        completed: Map<string, Entry>;
        failed: Map<string, Entry>;
    };
    constructor(api: QueueApi);
    /** Reads the changes since the last call. */
    update(): Promise<this>;
}
