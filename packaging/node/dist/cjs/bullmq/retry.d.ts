import { type Ending } from "./notes.js";
import { type Status, type Store } from "./store.js";
export interface Resets {
    resetAttemptsMade?: boolean;
    resetAttemptsStarted?: boolean;
}
/** Each of `jobs` runs once more, however many calls retry it at the same time, or after one that was interrupted. */
export declare function retry(store: Store, jobs: Status[], resets?: Resets): Promise<void>;
/** The counts with which a retried job begins. */
export declare function pastAfterRetry(status: Status, { resetAttemptsMade, resetAttemptsStarted }: Resets): Ending;
