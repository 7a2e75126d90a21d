import { type Ending } from "./notes.js";
import { type Store } from "./store.js";
/** A queue keeps no trace of these. */
export declare const MISSING_EVENTS: string[];
export interface JobEvent {
    name: "progress" | "completed" | "failed" | "retries-exhausted";
    /** Without the `returnvalue`, which `ending` has unless it was too long. */
    fields: {
        jobId: string;
        [field: string]: unknown;
    };
    ending: Ending;
}
export declare class Feed {
    #private;
    /** It begins at the present, or with `replays` at the oldest change that the queue remembers. */
    constructor(store: Store, replays?: boolean);
    /** Resolves once it would miss no later event. */
    start(): Promise<string>;
    /** The next events, after waiting up to `wait` seconds for a change. A failure loses none. */
    next(wait: number): Promise<JobEvent[]>;
}
